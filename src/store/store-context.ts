/**
 * The store's options, and the interface through which the components above the loop use it. `Store` implements the
 * interface; components declare any further dependencies themselves.
 */
import type { Shard, ShardMap, StoreId, StoreInfo } from '../../shard-map/index.ts'
import type { ClusterTime } from '../base/index.ts'
import type { StateMachine } from '../machine/index.ts'
import type { DiagnosticsTopic, MapCache, Reply, Request, StoreInstance } from '../protocol/index.ts'
import type { DiskLimits, DiskRole, DiskSpace, FormatMark, LogLimits, SmallRecord } from '../storage/index.ts'
import type { SnapshotBudgets } from './raft-snapshots/byte-budget.ts'
import type { Call } from './replica/call.ts'
import type { DirectoryRollback } from './replica/corruption.ts'
import type { Replica } from './replica/replica.ts'
import type { Loop } from './turn/loop.ts'
import type { LoopDependencies } from './turn/loop-hooks.ts'

export interface StoreOptions extends LoopDependencies {
  readonly info: StoreInfo
  /** The labels of `info` without the default ones. */
  readonly configuredLabels?: StoreInfo['labels']
  /** The placement group as bootstrapped. Must be identical on every store. */
  readonly placementShard: Shard
  /** Returns the running stores of the cluster that were found through the broker. */
  readonly discovered?: () => readonly StoreId[]
  readonly logLimits: LogLimits
  /** This store's `placement.downAfter`, which applies unless the cluster has a value. */
  readonly downAfterMs?: number | undefined
  /** The newest format that the data directory may contain. */
  readonly formatMark: FormatMark
  /** Keeps the latest revocation of a token. Absent if the data does not survive a restart either. */
  readonly revocationFile?: SmallRecord | undefined
  /** The newest format that the store can read. Defaults to that of this release. */
  readonly formatRead?: number | undefined
  /** Creates a group's state machine from its saved state. */
  readonly createMachine: (shard: Shard, saved: Uint8Array) => StateMachine
  /** Returns the known instance of a store, which may be this one. */
  readonly identify?: (store: StoreId) => StoreInstance | undefined
  /** Serves a diagnostics query. Resolves with undefined if the query is invalid. */
  readonly queryDiagnostics?: ((topic: DiagnosticsTopic, query: unknown) => Promise<unknown> | undefined) | undefined
  /** Called before a range delete or queue purge can take effect. It must not block. */
  readonly auditDelete?: (call: Call) => Call['onReply']
  /** Persists a detected directory rollback for later starts. */
  readonly onRollback?: (rollback: DirectoryRollback) => void
  /** Measures disk usage. Resolves with undefined if it is unknown. */
  readonly diskSpace?: (() => Promise<DiskSpace | undefined>) | undefined
  /** Makes a small durable write, and never rejects. */
  readonly probeDisk?: ((disk: DiskRole) => Promise<void>) | undefined
  readonly diskLimits: DiskLimits
  /** Called when the store has failed and will acknowledge nothing more. The process must exit. */
  readonly onFatal: (error: Error) => void
}

export interface StoreContext {
  readonly id: StoreId
  readonly options: StoreOptions
  readonly state: 'starting' | 'running' | 'stopping' | 'stopped' | 'failed'
  readonly replicas: ReadonlyMap<number, Replica>
  /** Quarantined groups and the reasons. */
  readonly damaged: ReadonlyMap<number, string>
  readonly map: MapCache
  /** The format in the cluster's settings, and the newest that this store reads. */
  readonly formats: { readonly inUse: number; readonly reads: number }
  readonly time: ClusterTime
  readonly loop: Loop
  readonly budgets: SnapshotBudgets
  /** `exporting` omits the outgoing snapshots that only await their installation. */
  readonly snapshots: { readonly sending: number; readonly exporting: number; readonly receiving: number }
  readonly uptimeSeconds: number
  /** Submits a request from this process. */
  request(request: Request, timeoutMs: number, done: (reply: Reply) => void): void
  submit(call: Call): void
  /** Adopts a newer shard map, and creates the bootstrap replicas that it assigns to this store. */
  learnMap(map: ShardMap, leaders: Readonly<Record<number, string>>): void
}
