/** The store components that request handlers need in addition to `StoreContext`. */
import type { ExecuteRequest } from '../../protocol/index.ts'
import type { DiskMonitor } from '../disk/disk-monitor.ts'
import type { DiskReserve } from '../disk/disk-reserve.ts'
import type { Conditions } from '../health/conditions.ts'
import type { Readiness } from '../health/readiness.ts'
import type { Shutdown } from '../health/shutdown.ts'
import type { LocalPlacement } from '../heartbeats/heartbeat-sender.ts'
import type { RevocationRecord } from '../heartbeats/revocation-record.ts'
import type { Revocations } from '../heartbeats/revocations.ts'
import type { SettingsCache } from '../heartbeats/settings-cache.ts'
import type { BulkService } from '../raft-snapshots/bulk-service.ts'
import type { PinnedViews } from '../read-snapshots/pinned-views.ts'
import type { Call } from '../replica/call.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreContext } from '../store-context.ts'

export interface RequestContext extends StoreContext {
  readonly placement: PlacementHandler | undefined
  readonly executor: CommandExecutor | undefined
  readonly settings: SettingsCache
  readonly revocations: Revocations
  readonly revocationRecord: RevocationRecord
  readonly shutdown: Shutdown
  readonly disk: DiskMonitor
  readonly reserve: DiskReserve
  readonly readiness: Readiness
  readonly conditions: Conditions
  readonly views: PinnedViews
  readonly bulk: BulkService
  /** False after startup until replica sizes have been estimated. */
  readonly isSized: boolean
  /** Milliseconds since the placement driver last acknowledged a heartbeat. */
  readonly unansweredMs: number
  /** Sends this store's next heartbeat as soon as possible. */
  expediteHeartbeat(): void
  /** Returns the shard that absorbed `shard`, if this store has a tombstone for the merge. */
  mergedInto(shard: number): number | undefined
}

/** Evaluates the commands of application state machines, outside the store loop. */
export interface CommandExecutor {
  submit(request: ExecuteRequest, call: Call): void
}

/** The store's interface to the placement driver, which serves requests while this store leads group 1. */
export interface PlacementHandler extends LocalPlacement {
  start(store: RequestContext): void
  /** Saves the cluster clock before a shutdown. Returns a promise if the store should wait for the commit. */
  checkpointTime?(): Promise<void> | undefined
  stop(): void
  /** Called when the local replica of group 1 changes its role or leader. */
  leadershipChanged(replica: Replica): void
  /** Called when the local replica of group 1 has applied its first entry of a term. */
  termApplied(replica: Replica): void
  /** Handles `store-heartbeat`, `placement-status`, `allocate-ids`, `operate` and confirmed `map` requests. */
  handle(call: Call): void
}
