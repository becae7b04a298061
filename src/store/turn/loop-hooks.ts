import type { Shard, StoreId } from '../../../shard-map/index.ts'
import type {
  Clock,
  ClusterTime,
  EventSink,
  Logger,
  MemoryBudget,
  Random,
  RpcRecorder,
  Tracer,
} from '../../base/index.ts'
import type { LockConflict, StateMachine } from '../../machine/index.ts'
import type { Reply } from '../../protocol/index.ts'
import type { Entry } from '../../raft/index.ts'
import type { DataStore, LogStore, LogStoreError } from '../../storage/index.ts'
import type { Transport } from '../../transport/index.ts'
import type { Call } from '../replica/call.ts'
import type { RaftSettings, Replica } from '../replica/replica.ts'

/** Callbacks from the loop to the store. They run inside a turn and must be synchronous. */
export interface LoopHooks {
  /** A replica became active while all were quiescent. */
  becameActive(): void
  /** A write has waited for admission or for another transaction, and must be validated again. */
  resume(call: Call): void
  /** A lock has blocked a request for so long that its coordinator may be dead. */
  resolveLock(lock: LockConflict): void
  /** Reports the response to an accepted call, also between turns. */
  responded(call: Call): void
  /** A replica's leader or role changed. */
  leadershipChanged(replica: Replica): void
  /** A replica has applied its first entry of a term, and thus all entries of earlier terms. */
  termApplied(replica: Replica): void
  /** A replica's staleness bound has improved. */
  refreshed(replica: Replica): void
  /** `before` is the descriptor before the membership entry; it is absent after a snapshot installation. */
  membershipChanged(replica: Replica, before?: Shard): void
  /**
   * Applies a split or merge entry. Returns undefined if it must wait, in which case the hook wakes the replica later.
   */
  changeShard(replica: Replica, entry: Entry): Reply | undefined
  createMachine(shard: Shard, saved: Uint8Array): StateMachine
  /** The replica's log or data is unreadable. It must stop; other replicas may continue. */
  replicaDamaged(replica: Replica, reason: string): void
  /** The shared log was rolled back and has lost votes or entries. All replicas must stop. */
  logRolledBack(reason: string): void
  /** The log can no longer be written. The store must stop. */
  logFailed(error: LogStoreError): void
}

/** The options of the store that the loop uses too. */
export interface LoopDependencies {
  readonly raft: RaftSettings
  readonly clock: Clock
  readonly random: Random
  readonly log: LogStore
  readonly data: DataStore
  readonly transport: Transport
  readonly events: EventSink
  readonly logger: Logger
  /** Records Raft messages, if the RPC log is enabled. */
  readonly rpc?: RpcRecorder | undefined
  /** Tracing is disabled if absent. */
  readonly tracer?: Tracer | undefined
  readonly memory: MemoryBudget
  /** Memory limit for the change histories of all watched shards. Defaults to `LIMITS.watchHistoryBytesDefault`. */
  readonly watchHistoryBytes?: number | undefined
}

export interface LoopOptions extends LoopDependencies {
  readonly storeId: StoreId
  readonly hooks: LoopHooks
  readonly replicas: ReadonlyMap<number, Replica>
  readonly time: ClusterTime & SharedTime
}

import type { SharedTime } from '../liveness/store-liveness.ts'
