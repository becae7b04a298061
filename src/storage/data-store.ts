import type { KeyRange } from '../base/index.ts'
import type { GroupId } from './log-store.ts'

/**
 * The port of the applied data of all groups of a process: user records under their own keys, and one opaque state record per
 * group (applied index, membership, range, machine state). Values are opaque here.
 *
 * A write is visible to readers at once and durable later: `flush` makes a prefix of each group's writes durable, atomically with
 * the state record that was current then. After a crash a group is found at some earlier state of its own, never at
 * a mixture. The Raft log must therefore keep everything after `durableState`.
 *
 * Keys are latin-1 strings (one code unit per byte), because they are Map keys on the hot path; see base/bytes. Beyond all of them lie rows that are no records; see
 * `data-keys.ts`. An open end of a range ends before those, and whatever happens to a range as a whole happens to what lies beside its keys.
 */
export type DataKey = string

/** A staged row whose name and value are built only if somebody needs them. Invariant: all three members give the same whenever they are asked. */
export interface LazyRow {
  readonly name: DataKey
  /** Roughly what it holds in memory. */
  readonly bytes: number
  encode(): Uint8Array
}

/** What a lazy row is deleted by. */
export interface LazyPut {
  readonly row: LazyRow
}

/**
 * - `DISK_FULL`, `IO_ERROR` from a flush, an install or a destroy are fatal: what is durable is unknown, the store refuses
 *   every later flush, install, destroy and export, and the process must end. From a read they concern that read. Cure: free disk or replace it, then start again.
 * - `DAMAGED`: what is stored is not what was written. From a read, an export or an import it concerns that group, whose replica must end and be rebuilt from
 *   its peers; from a flush, an install or a destroy it is as fatal as the two above.
 * - `STORE_LOCKED`: another process has the directory open. Cure: stop it.
 * - `UNSUPPORTED_VERSION`: the directory, or a snapshot, was written by another format. Cure: run the version that wrote it.
 * - `ENGINE_UNAVAILABLE`: the engine asked for is not installed, or does not survive its probe. Cure: the message says.
 * - `SNAPSHOT_DAMAGED`: a chunk or the whole is not what the exporter sent. Cure: cancel and ask for a new snapshot.
 * - `NO_STATE`: the group has no state record to export.
 * - `CANCELLED`, `CLOSED`: the caller ended it.
 */
export type DataStoreErrorCode =
  | 'DISK_FULL'
  | 'IO_ERROR'
  | 'DAMAGED'
  | 'STORE_LOCKED'
  | 'UNSUPPORTED_VERSION'
  | 'ENGINE_UNAVAILABLE'
  | 'SNAPSHOT_DAMAGED'
  | 'NO_STATE'
  | 'CANCELLED'
  | 'CLOSED'

export class DataStoreError extends Error {
  override readonly name = 'DataStoreError'
  readonly code: DataStoreErrorCode

  constructor(code: DataStoreErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** A group of which opening found something missing or damaged. It must not start; the others may. */
export interface DamagedGroup {
  readonly group: GroupId
  readonly reason: string
}

/** The reason of a group whose replica had ended for damage in another process. */
export const DAMAGED_BEFORE = 'it was found damaged before this start'

/**
 * A group's state record, or a function that encodes it when it is needed: a busy group sets hundreds between two flushes, and only the last is written.
 * Invariant: the function returns the record as of the call of `setState`, whenever and however often it is called.
 */
export type GroupState = Uint8Array | (() => Uint8Array)

export type { KeyRange }

export interface ScanOptions extends KeyRange {
  readonly reverse: boolean
  readonly itemsMax: number
  readonly bytesMax: number
  readonly keysOnly: boolean
  /** No more than so many first bytes of each value are wanted. */
  readonly headBytes?: number
}

export interface ScanPage {
  readonly items: readonly { readonly key: DataKey; readonly value: Uint8Array }[]
  /** Whether the range may hold more than what was returned. */
  readonly more: boolean
}

export interface RangeSize {
  readonly bytes: number
  readonly keys: number
  readonly isSettled: boolean
}

/** Records at one moment, until it is closed. One read at a time: others wait for their turn. */
export interface PinnedData {
  /** In the order of the keys. */
  getMany(keys: readonly DataKey[]): Promise<(Uint8Array | undefined)[]>
  scan(options: ScanOptions): Promise<ScanPage>
  /** Ends after the reads that have begun. To be called, or the engine keeps for ever what is overwritten and deleted from now on. */
  close(): Promise<void>
}

/** Hears of damage that was found without anybody having asked for what is damaged. */
export interface LossListener {
  /**
   * Records in this range are damaged or gone: a replica with keys there must end now, and say so in its state record. False while somebody cannot: then it is
   * called again later.
   */
  lost(range: KeyRange, reason: string): boolean
  /** Something is damaged, whomever it concerns. */
  found(reason: string): void
  /** Everything that there was when the search began has been looked at. */
  finished(): void
}

/** How far the search for damage is in this process. */
export interface ScrubStats {
  readonly bytes: number
  readonly findings: number
  /** Files that were not looked at yet, and all of them; 0 where the engine's files are not known. */
  readonly unseen: number
  readonly tables: number
}

export interface DataStore {
  /** The value if memory knows it: bytes, or null for "known to be absent"; undefined means "ask `getMany`". */
  peek(key: DataKey): Uint8Array | null | undefined
  /** Values in the order of the keys, as of the moment of the call: overlay first, then one batched read. */
  getMany(keys: readonly DataKey[]): Promise<(Uint8Array | undefined)[]>
  /** One page, a consistent view as of the moment of the call, in ascending order (descending with `reverse`). */
  scan(options: ScanOptions): Promise<ScanPage>
  /** The records of a range as they are at this call. What memory alone has of them is held as long as the view: after a flush that is little. */
  pin(range: KeyRange): PinnedData
  /**
   * The store keeps `value` itself, so the caller must not write into its buffer again. (A value that is a small part of a
   * much larger buffer is copied, because keeping it would keep all of the buffer.) Invariant: a key is written by one group at a time.
   * A record that says when it is to go gets its due row here.
   */
  put(group: GroupId, key: DataKey, value: Uint8Array): void
  delete(group: GroupId, key: DataKey): void
  /**
   * `put` and `delete` for a staged row: readers, flushes and snapshots see no difference, but a row that is gone before any of them looks costs almost nothing. `delete` works on it too.
   * Invariant: no row has had its name before.
   */
  putLazily(group: GroupId, row: LazyRow): LazyPut
  deleteLazily(group: GroupId, put: LazyPut): void
  /** Deletes the due row that the key's record has, or had, for this moment. */
  forgetDue(group: GroupId, key: DataKey, dueMs: number): void
  /** The earliest moment at which one of the records is to go that were put since the last call; Infinity where none of them is. */
  takeEarliestDue(): number
  /**
   * Replaces the group's state record; covers every write of the group made before this call and none made after. Writes that no
   * state record covers yet are visible, but a flush leaves them out.
   */
  setState(group: GroupId, state: GroupState): void
  /**
   * The same for a group whose replica has ended for damage. That it did is kept outside the engine as well, which may lose more: the group is among `damaged()` at every start from then on,
   * until it is installed or destroyed.
   */
  setLastState(group: GroupId, state: Uint8Array): void
  /**
   * To be called in the turn in which records of one group become another's without being written again: at a split, and at a merge. A write that goes missing is seen by the group that it was for, and
   * the new owner could not know.
   */
  passOn(): void
  state(group: GroupId): Uint8Array | undefined
  /** The state that a crash now would leave behind. */
  durableState(group: GroupId): Uint8Array | undefined
  groups(): Iterable<GroupId>
  /**
   * Groups to be rebuilt from their peers: by a new `install`, or by `destroyGroup`. `UNKNOWN_GROUP` stands for all those of which not even the traces are left, until
   * `forgetLostEngine`.
   */
  damaged(): readonly DamagedGroup[]
  /** Bytes that only memory holds. Above `storage.overlayBytes` the caller should stop applying until a flush has ended. */
  readonly overlayBytes: number
  readonly overFull: boolean
  /** So much is waiting that a flush should begin now. Always so while `overFull`. */
  readonly wantsFlush: boolean
  /**
   * Starts a flush of everything written so far unless one runs; resolves when what was written before the call and covered by a state
   * record is durable. A failure is reported to `onFatal` too, once, and is never retried.
   */
  flush(): Promise<void>
  /** An estimate of the bytes and keys in a range, from the engine's own statistics plus the overlay. */
  approximateSize(range: KeyRange): Promise<{ bytes: number; keys: number }>
  /**
   * The same for a range that is asked for again and again, and better: where it is not large, its records are counted, at most `itemsMax` of them at each call.
   * `isSettled` says that the figures are those of `version` (a number that the caller changes with every write to the range) and need not be asked for again.
   */
  surveySize(range: KeyRange, version: number, itemsMax: number): Promise<RangeSize>
  /**
   * Starts the export of a group's range and state, read at one moment: at this call or later, after a flush. The state record inside may
   * therefore be newer than the caller's; a caller whose ranges change compares the range in it with the one it asked for, and cancels.
   */
  exportSnapshot(group: GroupId, range: KeyRange): SnapshotExport
  /** Receives an exported snapshot; nothing of it is visible before `install`. */
  importSnapshot(group: GroupId): SnapshotImport
  /**
   * Deletes a group's state record and all its data in slices; restartable after a crash. Until it resolves nobody may read or
   * write the range. `tombstone`, if given, takes the place of the state record, durable before the first record is deleted.
   */
  destroyGroup(group: GroupId, range: KeyRange, tombstone?: Uint8Array): Promise<void>
  /** Begins the search for damage, and tells first what was found before. To be called once, when the groups that may start have started. */
  watchLosses(listener: LossListener): void
  /** Somebody has met damage in this range: all that lies there is looked at soon. */
  examine(range: KeyRange): void
  /** Replicas that had something in an engine that was lost whole are known, or cannot come back. */
  forgetLostEngine(): void
  readonly scrub: ScrubStats
  /** The search reads no faster than this; 0 for no search. */
  setScrubRate(bytesPerSecond: number): void
  /** Flushes, ends exports and imports, waits for running work. No call is allowed afterwards. */
  close(): Promise<void>
}

/** A pull stream of chunks of at most LIMITS.snapshotChunkBytesMax, compressed and checksummed in a worker. */
export interface SnapshotExport {
  /** The group's state record inside the snapshot; resolves before the first chunk. */
  readonly state: Promise<Uint8Array>
  /** The next chunk, undefined at the end. Memory holds a bounded number of chunks: a reader that waits makes the worker wait. */
  next(): Promise<Uint8Array | undefined>
  /** Ends the export and frees what it holds. Allowed at any time. */
  cancel(): void
}

export interface SnapshotImport {
  /** Appends one chunk, in order; rejects when the chunk is damaged. */
  write(chunk: Uint8Array): Promise<void>
  /** All chunks are here: checks the whole and makes it durable on the side. Answers the state record inside. */
  finish(): Promise<Uint8Array>
  /**
   * Replaces everything in `range` and the group's state record by the snapshot with `state` as the new record, atomically even across a crash.
   * Writes in the range that were not flushed are dropped, records of the snapshot outside `range` are left out. Allowed once, after
   * `finish`. Until it resolves the group must not be read or written.
   */
  install(range: KeyRange, state: Uint8Array): Promise<void>
  /** Drops what was received. */
  cancel(): Promise<void>
}
