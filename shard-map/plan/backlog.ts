/**
 * Estimates the replica copies that the schedulers have yet to start, and what delays them. It uses the stores' totals
 * and samples of their shards, so its cost does not depend on the number of shards.
 */
import type { StoreId } from '../types.ts'
import {
  balancingLimit,
  consistencyProblem,
  isWithinLimits,
  leaderProblem,
  mayHost,
  sourceLimit,
  spareBytes,
} from './eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting, isLost } from './index-entries.ts'
import type { SchedulerName } from './operators/operator.ts'
import type { PlacementIndex } from './placement-index.ts'
import { Planning, SCANNED_MAX } from './planning.ts'
import type { PlanOptions } from './round.ts'
import { ReplicaBalance } from './schedulers/balance-replicas.ts'
import { repairPlan } from './schedulers/repair.ts'
import { promotableLearners, removableVoters, votersOf } from './voters.ts'

const NAMED_STORES_MAX = 5
const MiB = 1 << 20

export type BacklogSubject =
  { readonly kind: 'repair' | 'rebalance' } | { readonly kind: 'decommission' | 'drain'; readonly store: StoreId }

export interface Backlog {
  /** Excludes running operators. A drain copies no replicas. */
  readonly replicas: number
  readonly bytes: number
  /** Why the work cannot be completed in the cluster's current state. */
  readonly obstacle?: string | undefined
  /** Why no further copy starts for now. */
  readonly limit?: { readonly code: 'concurrency' | 'priority'; readonly message: string } | undefined
}

const NONE: Backlog = { replicas: 0, bytes: 0 }

/**
 * Estimates the remaining work. A decommission or drain need not have started.
 *
 * @example
 * const { bytes, obstacle } = backlogOf(index, { kind: 'decommission', store: 's4' }, { nowMs, round: 0 })
 */
export function backlogOf(index: PlacementIndex, subject: BacklogSubject, options: PlanOptions): Backlog {
  const planning = new Planning(index, options)
  const of = (scheduler: SchedulerName, backlog: Backlog, hasWork = backlog.replicas > 0): Backlog => {
    if (!hasWork) return NONE
    const pause = options.paused?.has(scheduler) ? `scheduler ${scheduler} is paused` : undefined
    return { ...backlog, obstacle: backlog.obstacle ?? pause, limit: backlog.limit ?? concurrencyLimit(index) }
  }
  if (!('store' in subject)) {
    if (subject.kind === 'repair') return of('repair', repairBacklog(planning))
    return of('balance-replicas', balanceBacklog(planning))
  }
  const store = index.store(subject.store)
  if (store === undefined) return NONE
  if (subject.kind === 'decommission') return of(isLost(store) ? 'repair' : 'drain', evacuation(planning, [store]))
  const obstacle = transferObstacle(store.led.some(SCANNED_MAX, options.round))
  return of('drain', { ...NONE, obstacle }, store.led.size > 0)
}

/** The work of moving every replica off the stores. */
function evacuation({ index, settings, round }: Planning, stores: readonly IndexedStore[]): Backlog {
  const sampleSize = Math.ceil(SCANNED_MAX / stores.length)
  const waiting: IndexedShard[] = []
  const copied: IndexedShard[] = []
  let replicas = 0
  let bytes = 0
  let diskBytes = 0
  for (const store of stores) {
    const sample = [...store.led.some(sampleSize, round), ...store.followed.some(sampleSize, round)].filter(
      ({ operator }) => operator === undefined || operator.kind === 'transfer-leader',
    )
    // Learners and surplus voters are dropped without a replacement.
    const needed = sample.filter((entry) => {
      const voters = votersOf(entry)
      return voters.includes(store) && (voters.length <= settings.replicas || !removableVoters(entry).includes(store))
    })
    const share = bytesOf(sample) === 0 ? 1 : bytesOf(needed) / bytesOf(sample)
    const storeBytes = Math.round(store.planned.bytes * share)
    waiting.push(...sample)
    copied.push(...needed)
    replicas += index.allPlannedReplicas(store)
    bytes += storeBytes
    // Compressed data needs no more space than it takes now.
    diskBytes += Math.min(storeBytes, storedBytesOf(store))
  }
  const held = stores.every(isLost) ? undefined : consistencyObstacle(waiting)
  return { replicas, bytes, obstacle: quorumObstacle(waiting) ?? held ?? copyObstacle(index, copied, diskBytes) }
}

/** Until a store knows the size of its replicas, this is the usage of its disk, which includes other files. */
function storedBytesOf({ statistics }: IndexedStore): number {
  const { storedBytes, capacityBytes, availableBytes, isLogDisk } = statistics
  return (
    storedBytes ??
    (capacityBytes === 0 || isLogDisk === true ? Number.POSITIVE_INFINITY : capacityBytes - availableBytes)
  )
}

/** Covers lost stores, unless they are being decommissioned, and voters that are missing or fail on a live store. */
function repairBacklog(planning: Planning): Backlog {
  const { index, settings, round } = planning
  const lost = [...index.stores()].filter(
    (store) => isLost(store) && store.statistics.state !== 'decommissioning' && index.allPlannedReplicas(store) > 0,
  )
  let { replicas, bytes, obstacle } = evacuation(planning, lost)
  const scale = Math.max(1, index.irregular.size / SCANNED_MAX)
  const short: IndexedShard[] = []
  for (const entry of index.irregular.some(SCANNED_MAX, round)) {
    const { operator, statistics } = entry
    if (operator !== undefined) continue
    const counted = votersOf(entry).filter((store) => isLost(store) || !statistics.downReplicas.includes(store.id))
    const missing = settings.replicas - counted.length
    if (missing <= 0) continue
    replicas += scale * missing
    bytes += scale * missing * statistics.bytes
    // Repair needs no other store if it can promote a learner or recreate the replica in place.
    if (obstacle === undefined && !repairPlan(planning, entry).ok) short.push(entry)
  }
  obstacle ??= quorumObstacle(short) ?? copyObstacle(index, short, 0)
  return { replicas: Math.round(replicas), bytes: Math.round(bytes), obstacle }
}

/** The sources' excess over their shares or disk watermarks. Balancing has a tolerance, so it may move less. */
function balanceBacklog(planning: Planning): Backlog {
  const balance = new ReplicaBalance(planning)
  const fractions = new Map<IndexedStore, number>()
  for (const store of planning.index.stores()) {
    const excess = planning.disks.excessBytes(store)
    if (excess > 0) fractions.set(store, excess / store.planned.bytes)
  }
  for (const amount of ['replicas', 'bytes'] as const) {
    for (const store of balance.sources(amount)) {
      const excess = balance.deviation(store, amount)
      if (excess > 0) fractions.set(store, Math.max(fractions.get(store) ?? 0, excess / store.planned[amount]))
    }
  }
  let replicas = 0
  let bytes = 0
  for (const [{ planned }, fraction] of fractions) {
    replicas += fraction * planned.replicas
    bytes += fraction * planned.bytes
  }
  const share = replicas === 0 ? 0 : Math.min(1, vacancies(planning) / replicas)
  const message = balancingLimit(planning.index)?.message
  const limit = message === undefined ? undefined : ({ code: 'priority', message } as const)
  return { replicas: Math.round(share * replicas), bytes: Math.round(share * bytes), limit }
}

/** The most replicas that balancing can place, because a store holds at most one replica of each shard. */
function vacancies({ index, targets, disks }: Planning): number {
  return targets
    .filter((store) => !disks.needsRelief(store))
    .reduce((sum, { planned }) => sum + Math.max(0, index.dataShardCount - planned.replicas), 0)
}

function concurrencyLimit(index: PlacementIndex): Backlog['limit'] {
  const { settings } = index
  const busy = [...index.stores()].find((store) => !isLost(store) && !isWithinLimits(store, settings))
  if (busy === undefined) return undefined
  const limit =
    sourceLimit(busy, settings) === undefined
      ? `its limit of ${settings.limits.snapshotsPerStore} concurrent Raft snapshots`
      : 'placement.limits.operatorsPerStore'
  return { code: 'concurrency', message: `store ${busy.id} has reached ${limit}` }
}

/**
 * Returns the reason why the shards cannot each get a new voter, if any. They may be a sample of `totalBytes`. Like the
 * other obstacles, it applies the schedulers' hard constraints and ignores their concurrency limits, so a busy store is
 * never an obstacle.
 */
function copyObstacle(index: PlacementIndex, shards: readonly IndexedShard[], totalBytes: number): string | undefined {
  const { settings } = index
  const stores = [...index.stores()].filter(({ statistics }) => statistics.state !== 'gone')
  const targets = stores.filter((store) => isAccepting(store) && spareBytes(store, settings) >= 0)
  const copied = shards.filter((entry) => promotableLearners(entry, settings).length === 0)
  for (const entry of copied) {
    if (targets.some((store) => mayHost(store, entry, settings))) continue
    const others = stores.filter((store) => !entry.stores.includes(store))
    const reason =
      others.length === 0 ? 'every store already has one' : listRejected(others, 'has too little disk space')
    return `no store can take a replica of shard ${entry.shard.id}: ${reason}`
  }
  const sampledBytes = bytesOf(shards)
  if (bytesOf(copied) === 0) return undefined
  const neededBytes = (bytesOf(copied) / sampledBytes) * totalBytes
  // An upper bound: each store takes as much as fits of the shards that it does not have yet.
  let room = 0
  for (const store of targets) {
    const share = bytesOf(copied.filter((entry) => mayHost(store, entry, settings))) / sampledBytes
    room += Math.min(spareBytes(store, settings), Math.ceil(share * totalBytes))
    if (room >= neededBytes) return undefined
  }
  return `the other stores have disk space for only ${Math.floor(room / MiB)} of ${Math.ceil(neededBytes / MiB)} MiB`
}

/** A decommission does not move a shard whose replicas differ. */
function consistencyObstacle(shards: readonly IndexedShard[]): string | undefined {
  return shards.map(consistencyProblem).find((problem) => problem !== undefined)?.message
}

/** Membership changes need a leader. */
function quorumObstacle(shards: readonly IndexedShard[]): string | undefined {
  const entry = shards.find(({ leader }) => leader === undefined || isLost(leader))
  return entry === undefined ? undefined : `shard ${entry.shard.id} has no leader`
}

/** Returns the reason why the shards cannot each get another leader, if any. */
function transferObstacle(shards: Iterable<IndexedShard>): string | undefined {
  for (const entry of shards) {
    const others = entry.stores.filter((store) => store !== entry.leader)
    if (others.some((store) => isAccepting(store) && leaderProblem(store, entry) === undefined)) continue
    const reason = others.length === 0 ? 'it has only one replica' : listRejected(others, 'has no up-to-date voter')
    return `no other store can lead shard ${entry.shard.id}: ${reason}`
  }
  return undefined
}

function bytesOf(shards: readonly IndexedShard[]): number {
  return shards.reduce((sum, { statistics }) => sum + statistics.bytes, 0)
}

/** `otherwise` is the reason for a store that is in service. */
function listRejected(stores: readonly IndexedStore[], otherwise: string): string {
  const named = stores
    .slice(0, NAMED_STORES_MAX)
    .map((store) => `${store.id} ${isAccepting(store) ? otherwise : unavailability(store)}`)
  return `${named.join(', ')}${stores.length > named.length ? `, and ${stores.length - named.length} more` : ''}`
}

function unavailability({ statistics: { state, liveness } }: IndexedStore): string {
  if (state !== 'up') return state === 'registered' ? 'has not joined' : `is ${state}`
  if (liveness !== 'up') return liveness === 'down' ? 'is down' : 'is unreachable'
  return 'has weight 0'
}
