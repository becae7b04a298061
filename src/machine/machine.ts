import type { DataKey, KeyRange, LazyPut, LazyRow } from '../storage/index.ts'
import type { LockTable } from './kv/lock-table.ts'
import type { Comparison } from './kv/types.ts'

/**
 * The port of replicated state machines: what a group does with its committed commands. Pure: the same commands in the same
 * order give the same writes, results and state on every replica, whatever the clock, the machine or the weather. The store calls
 * it; it calls nobody.
 */

/** What a command must see of the data before it can be applied. */
export interface Needs {
  /** Keys whose current value `apply` reads; append to it. */
  readonly keys: DataKey[]
  /** Keys of which `apply` reads no more than revision and lifetime; append to it what is not in `keys`. So a thousand large values need not be in memory at once. */
  readonly heads: DataKey[]
  /** Ranges `apply` reads, of each at most `itemsMax` of the first keys; append to it. */
  readonly ranges: NeededRange[]
  /** Set where it depends on the machine's state what the command reads: then what was appended counts only if everything before the command has been applied. */
  isOfState?: boolean
  /** Set by the caller where somebody wants to know what a write replaces. A command that writes keys which it does not name then names them here. */
  wantsPrevious?: boolean
}

export interface NeededRange extends KeyRange {
  readonly itemsMax: number
  /** What is found may be deleted. */
  readonly isWritten: boolean
}

/** What was found in a range: `head` has the first bytes of what lies under the key, enough for a record's revision and lifetime. */
export interface FoundKey {
  readonly key: DataKey
  readonly head: Uint8Array
}

/** The data as of the command's turn, and the way to change it. */
export interface MachineData {
  /** Of a key named in `heads` at least the first bytes, see `FoundKey`. Invariant: the key was named in `needs`, or written by this machine in this very command. */
  get(key: DataKey): Uint8Array | undefined
  /** What was found in each of the ranges named in `needs`, ascending. */
  readonly found: readonly (readonly FoundKey[])[]
  put(key: DataKey, value: Uint8Array): void
  /** `revision`: the number that the deletion took, as a record has it that is put. `isExpired`: time did it, not a writer. */
  delete(key: DataKey, revision: number, isExpired?: boolean): void
  /** The key had a record that was to go at `dueMs`, and has it no more: nobody needs to look at it then. To be called before a new record is put. */
  forgetDue(key: DataKey, dueMs: number): void
  /** Somebody watches this shard: from here on, and for a while, this replica keeps what changes; `withPrevious`: and what was there before. */
  keepChanges(withPrevious: boolean): void
  /** The same as `put` and `delete` for what lies beside records: nobody but machines sees it. */
  putBeside(row: DataKey, value: Uint8Array): void
  deleteBeside(row: DataKey): void
  /** The same for a staged row with a new name, which is seldom read before it is deleted; see `DataStore.putLazily`. */
  putLazily(row: LazyRow): LazyPut
  deleteLazily(put: LazyPut): void
}

/**
 * What a command does in a transaction over several shards: `prepare` begins its part here and locks keys, `decide` says what becomes of the whole, and `finish` ends a part and
 * releases its keys.
 */
export type TransactionStep = 'prepare' | 'decide' | 'finish'

export interface StateMachine<Result = unknown> {
  /**
   * Why this program must not decide about `command`: it is of a format or kind that only another release knows, so that a replica there may do what this one
   * would leave undone. Undefined for everything else, whether it can be understood or not. Costs a look at a few bytes. Absent where all commands are known.
   */
  unknown?(command: Uint8Array): string | undefined
  /** The format that the cluster must use before `command` may be in a log. Costs a look at a byte. Absent where any will do. */
  format?(command: Uint8Array): number
  /** `command` with what its sender could not know: what time it is, and so from when on lifetimes count. Absent where there are none. */
  stamped?(command: Uint8Array, lifetimesFromMs: number): Uint8Array
  /** The latest moment that the log has named; 0 for none. Absent where it names none. */
  readonly clockMs?: number
  /** Keys that transactions hold: nobody else may read what is about to be written. Undefined while there are none. */
  readonly locks?: LockTable | undefined
  /** Whether `command` must go through `stamped`. Costs a look at two bytes. */
  needsTime?(command: Uint8Array): boolean
  /**
   * Whether there may be more data after `command` than before; commands that do not say so are refused where a disk is nearly full. Absent where all may. Asked only then.
   */
  grows?(command: Uint8Array): boolean
  /** Undefined for what belongs to no transaction. Absent where there are none. Asked only while a snapshot is being taken. */
  transactionStep?(command: Uint8Array): TransactionStep | undefined
  /** What `command` compares before it writes. Absent where nothing is compared. Asked only where transactions have been in one another's way lately. */
  comparison?(command: Uint8Array): Comparison | undefined
  /** Appends what `command` needs. Most commands need nothing, and then this must cost nothing. */
  needs(command: Uint8Array, needs: Needs): void
  /** Applies one committed command. A command that cannot be understood gives an error result, never an exception. */
  apply(command: Uint8Array, data: MachineData): Result
  /** The revision of the last change. Absent where changes have no numbers: then nobody can watch them. */
  readonly revision?: number
  /**
   * What this group did after the present state is lost, though others may have seen it: the numbers that it gives from here on are higher than any that it can have given. Absent
   * where it gives none.
   */
  skipAhead?(wallMs: number): void
  /** The machine's own small state, as stored with the applied index. A shard that is split gives each part a copy of it. */
  save(): Uint8Array
  /** What `save` would return now, to be encoded at any later time. Absent where saving is cheap or rare. */
  saveLater?(): () => Uint8Array
  /** The shard takes in its neighbour, whose machine saved this. Absent where shards of this kind are never merged. */
  absorb?(saved: Uint8Array): void
}
