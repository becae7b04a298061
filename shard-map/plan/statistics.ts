/**
 * The planners' inputs besides the map: store and shard statistics, and settings. They come from heartbeats, a file or
 * a simulation. Per-store counts of replicas, leaders and operators are derived in `placement-index.ts`, so that they
 * always agree with the shards.
 */
import type { Key, ShardId, StoreId, StoreInfo } from '../types.ts'

export interface StoreStatistics {
  readonly id: StoreId
  readonly labels: Readonly<Record<string, string>>
  /** The administrative state. */
  readonly state: StoreInfo['state']
  /** Derived from heartbeats. A store becomes `down` when its replicas are due to be replaced. */
  readonly liveness: 'up' | 'suspect' | 'down'
  /** Relative share of replicas and leaders, normally 1. A store with weight 0 should have none. */
  readonly weight: number
  /** 0 if unknown, which disables the free-space checks. */
  readonly capacityBytes: number
  readonly availableBytes: number
  /** Below this free space the store rejects writes that add data. Defaults to 0. */
  readonly reserveBytes?: number
  /** True if these figures describe a separate disk for the Raft log, which is reported only while it is nearly full. */
  readonly isLogDisk?: boolean | undefined
  /** The size of its replicas on disk, after compression, if it reports that. */
  readonly storedBytes?: number | undefined
  /** The number of Raft snapshots that the store reports to be sending or receiving. */
  readonly snapshots: number
  /** The log write latency. Set only if the disk is so much slower than the others that its leaders should move. */
  readonly slowSyncMs?: number | undefined
  /** True if the store has announced its shutdown or a hung disk. Schedulers transfer no leaders to it. */
  readonly refusesLeaders?: boolean | undefined
}

/** A requested key and its number of occurrences in the shard's sample. */
export interface KeySample {
  readonly key: Key
  readonly hits: number
}

export interface ShardStatistics {
  /** Undefined if the shard has no leader, in which case no operator can be planned for it. */
  readonly leader: StoreId | undefined
  readonly bytes: number
  readonly keys: number
  readonly readsPerSecond: number
  readonly writesPerSecond: number
  /** Stores whose replica is corrupt or has not responded to the leader for too long. The store itself may be up. */
  readonly downReplicas: readonly StoreId[]
  /**
   * The subset of `downReplicas` that is confirmed lost: the store reported it, or stayed reachable for a long time
   * while the replica did not respond. Only these may be removed before they are replaced.
   */
  readonly lostReplicas: readonly StoreId[]
  /** Stores whose replica is far behind its leader. */
  readonly pendingReplicas: readonly StoreId[]
  /** Stores whose replica does not respond to its leader, including those that are not yet down. */
  readonly silentReplicas?: readonly StoreId[] | undefined
  /** Stores with a manually requested learner. Other learners are leftovers of failed operators. */
  readonly wantedLearners: readonly StoreId[]
  /** On the same clock as the round's `nowMs`. Undefined if no split is known. */
  readonly lastSplitMs: number | undefined
  readonly lastMergeMs: number | undefined
  /** The time of the last replica move, which starts a balancing cooldown. `lastTransferMs` is the same for leaders. */
  readonly lastMoveMs: number | undefined
  readonly lastTransferMs: number | undefined
  /**
   * The stores that the shard left in its last move, if that was for balance. Replica balancing then applies the
   * cooldown only to moves back to them.
   */
  readonly movedFrom?: readonly StoreId[] | undefined
  /** Whether that transfer came from leader balancing, as opposed to load balancing or a manual request. */
  readonly isLastTransferByCount?: boolean | undefined
  /** Unordered. Empty unless the shard is busy. */
  readonly keySamples: readonly KeySample[]
  /** The merge target, set once the shard has been frozen for so long that, without an operator, it is orphaned. */
  readonly stoppedFor?: ShardId | undefined
  /** Set if the leader is new or has not measured the shard yet, so size and load may be greatly underestimated. */
  readonly isTentative?: boolean | undefined
  /** Set while the replicas differ. Any of them may be the only right copy, so schedulers discard no working one. */
  readonly isInconsistent?: boolean | undefined
}

export const QUIET_SHARD: ShardStatistics = {
  leader: undefined,
  bytes: 0,
  keys: 0,
  readsPerSecond: 0,
  writesPerSecond: 0,
  downReplicas: [],
  lostReplicas: [],
  pendingReplicas: [],
  wantedLearners: [],
  lastSplitMs: undefined,
  lastMergeMs: undefined,
  lastMoveMs: undefined,
  lastTransferMs: undefined,
  keySamples: [],
}

export interface PlanSettings {
  /** The replication factor, in voters per shard. */
  readonly replicas: number
  /** Labels that define failure domains, most important first. */
  readonly isolationLabels: readonly string[]
  /** The `zone` label of the stores that should lead. */
  readonly leaderZone?: string | undefined
  readonly split: {
    readonly bytes: number
    readonly opsPerSecond: number
    /**
     * A busy shard is not split if its leader's store is not hot and the shard has at most this fraction of that
     * store's ideal load. Such shards are already small enough to balance, and more shards would reduce batching. Nor
     * is it split if no other store has room for `sideShareMin` of its load. A shard with four times the merge rate in
     * writes is split even below `opsPerSecond`, if they make a store hot and fit on another only in parts.
     * If omitted, exactly the shards that reach `opsPerSecond` are split for load.
     */
    readonly sparedStoreShare?: number
    /** The minimum fraction of requests that each side of a load split must receive. */
    readonly sideShareMin: number
    /** Cooldown after a split or merge, during which size and load are measured again. */
    readonly pauseMs: number
  }
  readonly merge: {
    /** The maximum size of each shard in a merge. 0 disables merging. */
    readonly bytes: number
    readonly opsPerSecond: number
    /** The minimum time since either shard was last split. */
    readonly afterSplitMs: number
    /** The boundaries from `first` to `last`, inclusive, are not merged before `untilMs` on the clock of `nowMs`. */
    readonly kept?: readonly { readonly first: Key; readonly last: Key; readonly untilMs: number }[]
    /** The minimum number of data shards, which keeps a new, empty cluster from shrinking to one. */
    readonly shardsMin: number
  }
  /** A store's tolerance around its ideal is the larger of `toleranceRatio` times the ideal and a fixed minimum. */
  readonly balance: {
    readonly toleranceRatio: number
    /** Must be at least 1, the size of the smallest move. */
    readonly replicasToleranceMin: number
    readonly leadersToleranceMin: number
    readonly bytesToleranceMin: number
    /** Cooldown before balancing may move a shard's replica or leader again. */
    readonly restMs: number
  }
  readonly hot: {
    /** A store is hot if it exceeds its share by this fraction. Targets may exceed theirs by half as much. */
    readonly ratio: number
    /** A store below this rate is never hot. */
    readonly opsPerSecondMin: number
  }
  readonly limits: {
    /** Concurrent operators that add or remove a replica on one store. */
    readonly operatorsPerStore: number
    /** Concurrent leadership transfers to one store. High, because a transfer is much cheaper than a round. */
    readonly transfersPerStore: number
    readonly snapshotsPerStore: number
    /** New operators per scheduler and round. More would only queue up and lengthen the round. */
    readonly operatorsPerRound: number
    /** The full map is sent in one message. If it exceeded that size, stores and routers could not be updated. */
    readonly mapBytesMax: number
  }
  /** The fraction of a disk that must stay free after adding a replica. Below half of it, leaders are moved away. */
  readonly freeRatioMin: number
}

const MiB = 1 << 20

export const PLAN_SETTINGS_DEFAULT: PlanSettings = {
  replicas: 3,
  isolationLabels: ['zone', 'host'],
  split: { bytes: 96 * MiB, opsPerSecond: 2000, sideShareMin: 0.2, pauseMs: 10_000 },
  merge: { bytes: 20 * MiB, opsPerSecond: 100, afterSplitMs: 3_600_000, shardsMin: 8 },
  balance: {
    toleranceRatio: 0.02,
    replicasToleranceMin: 1,
    leadersToleranceMin: 0.25,
    bytesToleranceMin: 64 * MiB,
    restMs: 60_000,
  },
  hot: { ratio: 0.3, opsPerSecondMin: 500 },
  limits: {
    operatorsPerStore: 4,
    transfersPerStore: 32,
    snapshotsPerStore: 4,
    operatorsPerRound: 64,
    mapBytesMax: 14 * MiB,
  },
  freeRatioMin: 0.1,
}

/**
 * Returns reads plus writes per second, the rate used for load balancing.
 *
 * @example
 * opsPerSecond({ readsPerSecond: 300, writesPerSecond: 100 }) // 400
 */
export function opsPerSecond(statistics: Pick<ShardStatistics, 'readsPerSecond' | 'writesPerSecond'>): number {
  return statistics.readsPerSecond + statistics.writesPerSecond
}
