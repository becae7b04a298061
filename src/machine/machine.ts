import type { DataKey, KeyRange, LazyPut, LazyRow, SortedRun } from '../storage/index.ts'
import type { LockTable } from './kv/txn/lock-table.ts'
import type { Comparison } from './kv/types.ts'

/**
 * The interface of a replicated state machine. Implementations are deterministic and perform no I/O: the same commands
 * in the same order produce the same writes, results and state on every replica.
 */

/** The data that the store must prefetch before a command can be applied. The machine appends to the lists. */
export interface Needs {
  /** Keys whose full record is needed. */
  readonly keys: DataKey[]
  /** Other keys, of which only the header is needed. This avoids holding many large values in memory at once. */
  readonly heads: DataKey[]
  /** Ranges, of which the first `itemsMax` keys are needed. */
  readonly ranges: NeededRange[]
  /**
   * Set if the reads depend on the machine's state. The lists are then valid only once all earlier entries are applied.
   */
  isOfState?: boolean
  /**
   * Set by the store if watchers want previous values. The machine must then also list keys that it writes implicitly.
   */
  wantsPrevious?: boolean
  /** Set if the command is rejected once `keys` exceed the read limit. It reads no user key after that point. */
  isLimited?: boolean
}

export interface NeededRange extends KeyRange {
  readonly itemsMax: number
  /** Whether the command may delete the keys found. */
  readonly isWritten: boolean
}

/** A key found in a range. `head` contains at least the record header, with the revision and expiry time. */
export interface FoundKey {
  readonly key: DataKey
  readonly head: Uint8Array
  /** The length of the whole record, for the store's count of garbage. */
  readonly recordBytes?: number | undefined
}

/** A command's synchronous view of the shard's data. */
export interface MachineData {
  /** The key must be listed in `Needs` or written by this command. For a key in `heads`, the value may be missing. */
  get(key: DataKey): Uint8Array | undefined
  /** The keys of each requested range, in order. */
  readonly found: readonly (readonly FoundKey[])[]
  put(key: DataKey, value: Uint8Array): void
  /** `revision` is the revision of the deletion. `isExpired` marks a deletion by TTL. */
  delete(key: DataKey, revision: number, isExpired?: boolean): void
  /** Equivalent to a `put` or `delete` for each key. The writes take consecutive revisions from `firstRevision`. */
  writeRun(run: SortedRun, firstRevision: number): void
  /** Removes an expiry index entry. Must be called before the key's new record is put. */
  forgetDue(key: DataKey, dueMs: number): void
  /** Starts or extends the retention of change history for watches, optionally with previous values. */
  keepChanges(withPrevious: boolean): void
  /** Writes a per-key metadata row, which is invisible to clients. */
  putMetadata(row: DataKey, value: Uint8Array): void
  deleteMetadata(row: DataKey): void
  /** Writes a new intent row lazily, because it is usually deleted unread; see `DataWriter.putLazily`. */
  putLazily(row: LazyRow): LazyPut
  deleteLazily(put: LazyPut): void
}

/**
 * The steps of two-phase commit: `prepare` takes locks, `decide` commits or aborts, and `finish` releases the locks.
 */
export type TransactionStep = 'prepare' | 'decide' | 'finish'

export interface StateMachine<Result = unknown> {
  /**
   * Returns a reason if the command comes from a newer release. It must then be neither applied nor skipped, or this
   * replica would diverge from upgraded ones. Returns undefined for all other input, valid or not.
   */
  unknown?(command: Uint8Array): string | undefined
  /** Returns a copy of the command that includes the leader's cluster time. */
  stamped?(command: Uint8Array, ttlStartMs: number): Uint8Array
  /** The keys whose whole values the command reads, once for each operation. */
  valueKeys?(command: Uint8Array): readonly string[]
  /** The highest cluster time in any applied command, or 0. */
  readonly clockMs?: number
  /** The locks of cross-shard transactions, which reads must respect. Undefined if there are none. */
  readonly locks?: LockTable | undefined
  /** Whether `command` must pass through `stamped`. Inspects only its header. */
  needsTime?(command: Uint8Array): boolean
  /**
   * Whether the command can add data, and must be rejected on a nearly full disk. Called only in that state. If the
   * method is absent, all commands are allowed.
   */
  grows?(command: Uint8Array): boolean
  /** The command's step in two-phase commit, if any. Inspects only its header. */
  transactionStep?(command: Uint8Array): TransactionStep | undefined
  /** The command's read and write sets, for early validation. Called only under recent contention. */
  comparison?(command: Uint8Array): Comparison | undefined
  /** Appends the data that `command` reads. Must be cheap for the common command that reads nothing. */
  needs(command: Uint8Array, needs: Needs): void
  /** Applies a committed command. A malformed command produces an error result, never an exception. */
  apply(command: Uint8Array, data: MachineData): Result
  /** The revision of the last change. A machine without revisions cannot be watched. */
  readonly revision?: number
  /** After unsafe recovery, advances all counters beyond any value that the lost log entries could have issued. */
  skipAhead?(wallMs: number): void
  /** Encodes the machine's metadata, which is stored with the applied index. A split copies it to each child. */
  save(): Uint8Array
  /** Captures the current state cheaply and returns a function that encodes it later. */
  saveLater?(): () => Uint8Array
  /** Merges in the saved state of a neighbouring shard. Absent for machines that never merge. */
  absorb?(saved: Uint8Array): void
}
