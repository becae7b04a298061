/**
 * The port of the shared log, which stores the Raft logs of all groups. Only the store loop calls it.
 *
 * `append`, `compact`, `reset` and `destroy` are buffered and immediately visible. `sync` persists the buffer with one
 * write and one fdatasync (group commit). Nothing may be acknowledged before it completes.
 */
import type { Entry, HardState, SnapshotMeta, StableLog } from '../raft/index.ts'

export type GroupId = number

export interface GroupLog extends StableLog {
  readonly group: GroupId
  /** The replica this log belongs to; a log never changes its replica. */
  readonly replica: number
  readonly hardState: HardState
  /** Bytes of entries between firstIndex and lastIndex. */
  readonly bytes: number
  /**
   * Truncates the log from `entries[0].index`, appends the entries, and replaces the hard state if given. That index
   * must be in [firstIndex, lastIndex + 1].
   */
  append(entries: readonly Entry[], hardState: HardState | undefined): void
  /** Discards entries through the stored `index`, retaining its term. */
  compact(index: number): void
  /** Discards all entries and restarts after (index, term), for a snapshot. The hard state is kept. */
  reset(index: number, term: number): void
  /** Sets the provider for `snapshot()`, which returns undefined until then. */
  describeSnapshotsWith(describe: () => SnapshotMeta | undefined): void
}

/**
 * Represents, in `damaged()`, groups that may have been lost in corruption that cannot be attributed. It pins the
 * affected segments until it is destroyed. A caller that has identified the affected replicas may then create an empty
 * log for it, which clears earlier such corruption but not later.
 */
export const UNKNOWN_GROUP: GroupId = 0

/** A corrupt log. Its group must not start; other groups may. */
export interface DamagedLog {
  readonly group: GroupId
  readonly file: string
  readonly offset: number
  readonly reason: string
}

export interface LogLimits {
  /** `storage.logBytes`, the limit for the log files of all groups. */
  readonly bytes: number
  /** A group without a new entry for this long keeps only a short tail. Defaults to a minute. */
  readonly idleMs?: number
  /** Such a log keeps no entries for absent stores, because they would fill the heap. */
  readonly isInMemory?: boolean
}

export interface LogStoreStats {
  readonly segments: number
  readonly bytes: number
  readonly syncs: number
  readonly entriesAppended: number
  readonly bytesWritten: number
}

export type LogStoreErrorCode =
  'IO_ERROR' | 'DISK_FULL' | 'STORE_LOCKED' | 'STORE_MISMATCH' | 'UNSUPPORTED_VERSION' | 'DAMAGED' | 'CLOSED'

/**
 * DAMAGED comes from a read with a checksum mismatch, and stops only that replica. IO_ERROR or DISK_FULL from `sync` is
 * fatal: every later `sync` fails too.
 */
export class LogStoreError extends Error {
  override readonly name = 'LogStoreError'
  readonly code: LogStoreErrorCode

  constructor(code: LogStoreErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

export interface LogStore {
  /** The logs found at opening and created since. */
  groups(): ReadonlyMap<GroupId, GroupLog>
  damaged(): readonly DamagedLog[]
  /** A new, empty log that starts after (index, term). Invariant: the group has none. */
  create(group: GroupId, replica: number, start: { readonly index: number; readonly term: number }): GroupLog
  /** Deletes the group's log, even a corrupt one, and writes a tombstone so that replay does not restore it. */
  destroy(group: GroupId): void
  /** Whether anything waits for `sync`. */
  readonly dirty: boolean
  /**
   * Makes all buffered changes durable, then calls `done` asynchronously. Only one sync may run at a time. Changes made
   * meanwhile belong to the next.
   */
  sync(done: (error: LogStoreError | undefined) => void): void
  stats(): LogStoreStats
  /**
   * Rewrites or deletes old segments. Call it periodically between turns. Its writes require a `sync`. An urgent
   * collection keeps no spare segment, and also frees the newest one.
   */
  collectGarbage(isUrgent?: boolean): void
  /** The last collection is incomplete and should be repeated soon. */
  readonly hasMoreGarbage: boolean
  close(): Promise<void>
}

/** Whether anything was ever written to the log, even if all its groups have since been deleted or corrupted. */
export function wasEverWritten(log: LogStore): boolean {
  return log.groups().size > 0 || log.stats().segments > 0
}
