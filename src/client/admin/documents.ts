/**
 * The responses of the admin API, as described in docs/reference/http-api.md. They are written out so that the public
 * types do not depend on zod; a test checks them against the gateway's schemas.
 */

/**
 * In operations: one for each request, written key, 12 read keys or 4 KiB. Null if the store is unreachable or the shard
 * has no leader.
 */
interface Load {
  readonly readsPerSecond: number | null
  readonly writesPerSecond: number | null
}

/** The estimated progress of a repair, decommission or rebalance. */
interface Movement {
  readonly kind: string
  readonly store?: string
  readonly replicasLeft: number
  readonly bytesLeft: number
  readonly running: number
  readonly bytesPerSecond: number | null
  readonly secondsLeft: number | null
  readonly limit: { readonly code: string; readonly message: string } | null
  /** Why it cannot be completed in the cluster's current state. */
  readonly obstacle: string | null
}

export interface ClusterStatus {
  /** A one-sentence summary. */
  readonly health: string
  readonly ok: boolean
  /** The recommended action, or null if the cluster is healthy. */
  readonly next: string | null
  readonly version: string
  readonly stores: { readonly total: number; readonly up: number; readonly missing: readonly string[] }
  readonly shards: {
    readonly total: number
    readonly leaderless: readonly number[]
    readonly underReplicated: readonly number[]
  }
  /** The number of shards that each store leads. */
  readonly leaders: Readonly<Record<string, number>>
  readonly operators: { readonly running: number | null }
  readonly placement: { readonly leader: string | null; readonly term: number | null }
  /** The repair, decommissions and rebalance in progress. */
  readonly movements?: readonly Movement[]
  /** The results of the replica comparisons. */
  readonly consistency?: {
    readonly intervalSeconds: number
    readonly oldestCheckAgeSeconds: number | null
    readonly uncheckedShards: number
    /** The shards whose replicas differ, with their stores grouped by equal data. */
    readonly findings: readonly {
      readonly shard: number
      readonly groups: readonly (readonly string[])[]
      readonly replaced: readonly string[]
      readonly foundAt: string
    }[]
  }
  /** The problems behind `health`. */
  readonly findings?: readonly {
    readonly code: string
    readonly severity: 'critical' | 'warning' | 'info'
    readonly subject: string
    readonly message: string
    readonly advice: string
  }[]
  /** The cluster format. A `pending` one is adopted once the stores in `waitsFor` are upgraded and running. */
  readonly format?: {
    readonly inUse: number
    readonly pending?: { readonly format: number; readonly waitsFor: readonly string[] }
  }
  /** How many stores, and whether any one zone, can fail now while every shard keeps its majority. */
  readonly tolerance?: { readonly stores: number; readonly zone: boolean; readonly summary: string }
  /** True if the responding process is cut off from the cluster. */
  readonly isolated?: boolean
  readonly network?: readonly {
    readonly store: string
    readonly broker: string | null
    readonly brokerRttMs: number | null
    readonly brokers: number
    readonly switches: number
    readonly peers: readonly { readonly store: string; readonly reachable: boolean; readonly rttMs: number | null }[]
  }[]
  readonly backups?: readonly {
    readonly location: string
    readonly key: string
    readonly intervalSeconds: number
    readonly ageSeconds: number
  }[]
  readonly feeds?: readonly {
    readonly name: string
    readonly error: { readonly code: string; readonly message: string } | null
    readonly lagSeconds: number
    readonly hasStream: boolean
    readonly resyncs: number
  }[]
}

export interface StoreStatus {
  readonly id: string
  /** Empty if the store has no HTTP port. */
  readonly address: string
  readonly labels: Readonly<Record<string, string>>
  readonly state: 'up' | 'suspect' | 'down' | 'draining' | 'decommissioning' | 'gone' | 'registered'
  /** Whether the store responded. If not, the fields that it reports are null. */
  readonly answers: boolean
  readonly replicas: number
  readonly leaders: number | null
  readonly bytes: number | null
  readonly load: Load
  readonly version: string
  readonly lag: Readonly<Record<string, number>>
  readonly uptimeSeconds: number | null
  readonly disk: {
    readonly capacityBytes: number
    readonly availableBytes: number
    readonly reserveBytes: number
    readonly state: 'ample' | 'filling' | 'full' | 'exhausted'
  } | null
  readonly lastKnown?: { readonly bytes: number; readonly ageSeconds: number } | null
  readonly notReady?: readonly string[]
}

export interface ShardStatus {
  readonly id: number
  readonly kind: 'placement' | 'data'
  /** Percent-encoded. Absent for the placement group. */
  readonly start?: string
  /** Percent-encoded, or null for the last shard. */
  readonly end?: string | null
  readonly epoch: { readonly membership: number; readonly range: number }
  /** Null if there is no leader, as are the fields that the leader reports. */
  readonly leader: string | null
  readonly term: number | null
  readonly commitIndex: number | null
  readonly appliedIndex: number | null
  readonly replicas: readonly {
    readonly store: string
    readonly role: 'voter' | 'learner'
    readonly matchIndex: number | null
    readonly state: 'probe' | 'replicate' | 'snapshot' | null
  }[]
  /** An estimate, like `keys`. */
  readonly bytes: number | null
  readonly keys: number | null
  readonly load: Load
  readonly lastKnown?: {
    readonly store: string
    readonly term: number
    readonly commitIndex: number
    readonly appliedIndex: number
    readonly bytes: number | null
    readonly keys: number | null
    readonly ageSeconds: number
  } | null
}

export interface OperatorStatus {
  /** Null for a dry run, or if no change was needed. */
  readonly id: string | null
  readonly kind: string
  /** 0 if the operator targets a store. */
  readonly shard: number
  readonly with?: number
  /** The shards that a finished split has created, in key order. */
  readonly newShards?: readonly number[]
  readonly store?: string
  readonly state: 'running' | 'finished' | 'failed' | 'cancelled'
  readonly reason: string
  readonly scheduler?: string
  readonly numbers?: Readonly<Record<string, number>>
  readonly steps: readonly {
    readonly what: string
    readonly state: 'waiting' | 'running' | 'done' | 'failed'
    readonly startedAt?: string
    readonly endedAt?: string
  }[]
  readonly createdAt: string
  readonly endedAt: string | null
  readonly error: string | null
  readonly endsAs?: 'failed' | 'cancelled'
  readonly waitsFor?: string
  /** The remaining work of a decommission, also in a dry run. */
  readonly movement?: Movement
}
