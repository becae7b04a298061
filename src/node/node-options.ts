/** The settings and dependencies from which a node is composed. */
import type { EventSink, RpcRecorder, Tracer } from '../base/index.ts'
import type { IsolatedHost, MachineTable } from '../executor/index.ts'
import type { AuditLog } from '../features/audit/index.ts'
import type { JsonValue } from '../machine/index.ts'
import type { PlacementDefaults } from '../placement/index.ts'
import type { ProcessInfo } from '../protocol/index.ts'
import type { DiskLimits, RangeCacheLimits } from '../storage/index.ts'
import type { RaftSettings, StoreOptions } from '../store/index.ts'
import type { Transport, TransportOptions } from '../transport/index.ts'
import type { StorageOptions } from './node-storage.ts'

/** The store of `openStore`, and of a directory that was restored for it. */
export const STANDALONE_STORE_ID = 's1'

export interface NodeOptions
  extends Pick<StorageOptions, 'id' | 'compression' | 'diskLimits' | 'memoryBytes' | 'clock' | 'random' | 'logger'> {
  /** The gateway's advertised `host:port`, or empty if there is no gateway. */
  readonly address: string
  readonly labels: Readonly<Record<string, string>>
  /** Labels that apply unless `labels` or the cluster has another value. */
  readonly defaultLabels?: Readonly<Record<string, string>>
  readonly overlayBytes: number
  /** The size of the record cache. Defaults to a share of `memoryBytes`. */
  readonly cacheBytes?: number | undefined
  /** See `DataStoreOptions`. */
  readonly runKeysMin?: number
  readonly rangeCacheLimits?: RangeCacheLimits
  /** The disk reserve and warning thresholds. Uses the configuration defaults if absent. */
  readonly diskLimits?: DiskLimits
  /** The size of the change history. Uses the configuration default if absent. */
  readonly watchHistoryBytes?: number
  readonly bootstrap: { readonly stores: readonly string[]; readonly replicas: number; readonly shards: number }
  /** Forbids bootstrapping a cluster. */
  readonly join?: boolean | undefined
  /** The values of `bootstrap` that are not defaults. With `join`, only these describe the cluster. */
  readonly explicitBootstrap?: Partial<NodeOptions['bootstrap']>
  readonly raft: RaftSettings
  /** Placement settings that apply unless overridden cluster-wide. */
  readonly placement?: PlacementDefaults
  /** Validates cluster-wide settings. By default, only placement settings are accepted. */
  readonly acceptsSetting?: (name: string, value: JsonValue) => boolean
  readonly events: EventSink
  /** Passes the process's cluster changes to the audit log. Absent if the node has no gateway. */
  readonly followChanges?: (record: AuditLog['record']) => void
  /** The application state machines that this store evaluates. */
  readonly machines?: MachineTable
  /** Runs further machines in another process. The node closes it. */
  readonly modules?: IsolatedHost | undefined
  /** Enables tracing. */
  readonly tracer?: Tracer
  /** Serves diagnostics queries; see `StoreOptions`. */
  readonly queryDiagnostics?: StoreOptions['queryDiagnostics']
  /** Called after the data directory is locked. */
  readonly openRpcLog?: () => Promise<RpcRecorder | undefined>
  /** Every frame carries the incarnation. `instance` is passed if `shared` is set. */
  readonly openTransport: (
    incarnation: string,
    instance?: Pick<TransportOptions, 'session' | 'admit'>,
  ) => Promise<Transport>
  /** Enables identity checks. Omit it if no other process can have the same id. */
  readonly shared?: SharedId
  /** The newest format that the store reads. The simulator sets it to model the next release. */
  readonly formatRead?: number | undefined
  /** Ends the wait for a broker that precedes opening the data directory. */
  readonly signal?: AbortSignal | undefined
}

/** Options for detecting a duplicate store id, caused by misconfiguration or a copied directory. */
export interface SharedId {
  /** The cluster id, for error messages. */
  readonly cluster: string
  readonly processInfo: ProcessInfo
  /** Whether the broker starts with this process, so that running stores have yet to reconnect. */
  readonly hostsBroker?: boolean
  /** Opens a transport with a unique temporary address, used to claim the store id. */
  readonly openProbeTransport: () => Promise<Transport>
  /** Set if `release-check.ts` found no broker. Runs once there is one. */
  readonly checkReleases?: () => Promise<void>
}

/** The options that describe a node and its transport, without the services of its process. */
export type NodeSettings = Omit<
  NodeOptions & StorageOptions,
  | 'clock'
  | 'random'
  | 'logger'
  | 'events'
  | 'tracer'
  | 'openRpcLog'
  | 'acceptsSetting'
  | 'queryDiagnostics'
  | 'followChanges'
  | 'machines'
>
