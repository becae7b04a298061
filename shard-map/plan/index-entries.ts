/**
 * The shard and store entries of `PlacementIndex`, and predicates on them. Only `placement-index.ts` modifies entries.
 * Schedulers use the read-only interfaces `IndexedShard` and `IndexedStore`.
 */
import { PLACEMENT_SHARD, type Shard, type ShardId, type StoreId } from '../types.ts'
import { DiskObserver, type DiskTrend } from './disk-trend.ts'
import { IndexedSet } from './indexed-set.ts'
import { isJoint } from './operators/apply-step.ts'
import type { PlannedOperator } from './operators/operator.ts'
import { opsPerSecond, type PlanSettings, type ShardStatistics, type StoreStatistics } from './statistics.ts'

/**
 * The schedulers that must skip a shard during a cooldown. Repair is exempt after another scheduler's failure, because
 * the shard may be one failure away from losing its quorum.
 */
export type Hold = 'all' | 'all-but-repair'

export interface IndexedShard {
  readonly shard: Shard
  readonly statistics: ShardStatistics
  /** In the order of the shard's replicas. */
  readonly stores: readonly IndexedStore[]
  readonly leader: IndexedStore | undefined
  readonly operator: PlannedOperator | undefined
  /** A temporary cooldown set by the placement driver. */
  readonly hold: Hold | undefined
  /** Operations per second, quantised so that floating-point sums are exact. */
  readonly ops: number
  readonly writes: number
}

export class ShardEntry implements IndexedShard {
  shard: Shard
  statistics: ShardStatistics
  stores: readonly StoreLoad[] = []
  leader: StoreLoad | undefined
  operator: PlannedOperator | undefined
  hold: Hold | undefined
  ops = 0
  writes = 0
  /** The stores charged for this shard: those after its running operator, or else the current ones. */
  plannedStores: readonly StoreLoad[] = []
  plannedLeader: StoreLoad | undefined
  plannedBytes = 0
  plannedOps = 0
  plannedWrites = 0
  /** The shard's bucket by sharing score and replica count. Undefined if its replicas are fully isolated. */
  sharingClass: number | undefined

  constructor(shard: Shard, statistics: ShardStatistics) {
    this.shard = shard
    this.statistics = statistics
  }
}

/** Whether the shard has neither a running operator nor a cooldown. */
export function isIdle(entry: IndexedShard): boolean {
  return entry.operator === undefined && entry.hold === undefined
}

/** Like `isIdle`, but ignores cooldowns from which repair is exempt. */
export function mayBeRepaired(entry: IndexedShard): boolean {
  return entry.operator === undefined && entry.hold !== 'all'
}

/** Whether the shard has a leader and healthy members that are not known to differ, as optional moves require. */
export function isHealthy(entry: IndexedShard): boolean {
  if (entry.statistics.isInconsistent === true) return false
  return entry.leader !== undefined && !isIrregular(entry.shard, entry.statistics, undefined)
}

/** Whether balancing may move the shard: it is an idle, healthy data shard. */
export function isMovable(entry: IndexedShard): boolean {
  return isIdle(entry) && isHealthy(entry) && isDataShard(entry.shard.id)
}

/**
 * The cooldown of a transfer by leader count. Counts are exact, so it only paces the transfers to a store that keeps
 * losing its leaders. A rolling restart moves most leaders, and a long cooldown would leave none for the last store.
 */
const COUNT_TRANSFER_COOLDOWN_MS = 10_000

/** Whether the shard is in the cooldown that follows a replica move or leadership transfer. */
export function isInCooldown(
  { statistics }: IndexedShard,
  kind: 'replica' | 'leader',
  nowMs: number,
  { balance }: PlanSettings,
): boolean {
  const lastMs = kind === 'replica' ? statistics.lastMoveMs : statistics.lastTransferMs
  if (lastMs === undefined || nowMs - lastMs >= balance.restMs) return false
  return kind === 'replica' || statistics.isLastTransferByCount !== true || nowMs - lastMs < COUNT_TRANSFER_COOLDOWN_MS
}

/** Whether the cooldown lets replica balancing move one of the shard's replicas to the store. */
export function mayMoveTo(entry: IndexedShard, to: IndexedStore, nowMs: number, settings: PlanSettings): boolean {
  return !isInCooldown(entry, 'replica', nowMs, settings) || entry.statistics.movedFrom?.includes(to.id) === false
}

/**
 * Whether the shard needs repair regardless of store health. `wanted` is the required number of voters, or undefined to
 * accept any number.
 */
export function isIrregular(shard: Shard, statistics: ShardStatistics, wanted: number | undefined): boolean {
  if (statistics.downReplicas.length > 0 || statistics.stoppedFor !== undefined) return true
  let voters = 0
  for (const { role, store } of shard.replicas) {
    if (role === 'voter') voters++
    else if (role !== 'learner' || !statistics.wantedLearners.includes(store)) return true
  }
  return wanted !== undefined && voters !== wanted
}

export interface ShardClasses {
  readonly irregular: boolean
  readonly large: boolean
  readonly busy: boolean
  readonly small: boolean
}

export function classesOf(entry: IndexedShard, settings: PlanSettings): ShardClasses {
  const { shard, statistics } = entry
  const irregular = isIrregular(shard, statistics, settings.replicas)
  if (shard.id === PLACEMENT_SHARD) return { irregular, large: false, busy: false, small: false }
  const ops = opsPerSecond(statistics)
  return {
    irregular,
    large: statistics.bytes >= settings.split.bytes,
    busy: ops >= settings.split.opsPerSecond || mayNeedSpreading(statistics, settings),
    small: statistics.bytes <= settings.merge.bytes && ops <= settings.merge.opsPerSecond && settings.merge.bytes > 0,
  }
}

/**
 * Whether the shard has enough writes to be split for an idle store below the split rate. That takes twice as many as a
 * merge can bring together.
 */
export function mayNeedSpreading(
  { writesPerSecond }: Pick<ShardStatistics, 'writesPerSecond'>,
  { split, merge }: PlanSettings,
): boolean {
  return split.sparedStoreShare !== undefined && writesPerSecond > 4 * merge.opsPerSecond
}

export function isDataShard(id: ShardId): boolean {
  return id !== PLACEMENT_SHARD
}

/** Whether the shard has no learners and is not in a joint configuration. */
export function hasOnlyVoters(shard: Shard): boolean {
  return !isJoint(shard) && shard.replicas.every(({ role }) => role === 'voter')
}

/**
 * The balanced quantities. `ops` is the load of a store's leaders, and `writes` counts writes to all its replicas.
 * `replicas` omits the placement group, which balancing cannot move: data would move only to make up for it.
 */
export type Dimension = 'replicas' | 'bytes' | 'leaders' | 'ops' | 'writes'

export type Amounts = Readonly<Record<Dimension, number>>

export interface IndexedStore {
  readonly id: StoreId
  readonly statistics: StoreStatistics
  /** The totals after all running operators complete. */
  readonly planned: Amounts
  readonly led: IndexedSet<IndexedShard>
  /** Shards that have a replica here but not their leader. */
  readonly followed: IndexedSet<IndexedShard>
  readonly replicaOperators: number
  readonly transfers: number
  /** The number of replicas that running operators are adding here. */
  readonly receiving: number
  readonly receivingBytes: number
  /** The size of the replicas that running operators are moving away. */
  readonly leavingBytes: number
  /** Corrections to the measured free space, as of the last `observeDisks`. */
  readonly disk?: DiskTrend
  /** The interned value of each isolation label, or 0 if the store lacks the label. */
  readonly labelValues: readonly number[]
  /** True if another zone is preferred for leaders, and has a healthy store. */
  readonly isOutsideLeaderZone?: boolean
  /** The number of data shards shared with each other store, after all running operators complete. */
  readonly peers?: ReadonlyMap<StoreId, number>
}

/** Placeholder for a store that has replicas but has not reported yet. It is neither a target nor considered lost. */
function placeholderStatistics(id: StoreId): StoreStatistics {
  return {
    id,
    labels: {},
    state: 'up',
    liveness: 'suspect',
    weight: 0,
    capacityBytes: 0,
    availableBytes: 0,
    snapshots: 0,
  }
}

export class StoreLoad implements IndexedStore {
  readonly id: StoreId
  statistics: StoreStatistics
  readonly planned: Record<Dimension, number> = { replicas: 0, bytes: 0, leaders: 0, ops: 0, writes: 0 }
  readonly led = new IndexedSet<IndexedShard>()
  readonly followed = new IndexedSet<IndexedShard>()
  replicaOperators = 0
  transfers = 0
  receiving = 0
  receivingBytes = 0
  leavingBytes = 0
  readonly disk = new DiskObserver()
  labelValues: readonly number[] = []
  isOutsideLeaderZone = false
  readonly peers = new Map<StoreId, number>()

  constructor(id: StoreId) {
    this.id = id
    this.statistics = placeholderStatistics(id)
  }
}

/**
 * Whether the store's state, liveness and weight allow it to receive replicas and leaders.
 *
 * @example
 * const targets = [...index.stores()].filter(isAccepting)
 */
export function isAccepting(store: IndexedStore): boolean {
  const { state, liveness, weight } = store.statistics
  return state === 'up' && liveness === 'up' && weight > 0
}

/**
 * Whether the store is down or decommissioned, so that its replicas must be replaced.
 *
 * @example
 * const lost = [...index.stores()].filter(isLost)
 */
export function isLost(store: IndexedStore): boolean {
  return store.statistics.liveness === 'down' || store.statistics.state === 'gone'
}
