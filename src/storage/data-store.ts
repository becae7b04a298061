/**
 * The port for the applied data of all groups: opaque user records, and one opaque state record per group.
 *
 * A write is visible immediately and durable later. `flush` persists a prefix of each group's writes atomically with
 * the matching state record, so a crash returns each group to one of its earlier states. The Raft log must retain
 * everything after `durableState`.
 */
import type { DiskStats, KeyRange } from '../base/index.ts'
import type { ChunkEncoding, EncodedChunk } from '../chunks/index.ts'
import type { GroupId } from './log-store.ts'

/** The part of an `AbortSignal` that sampling uses. The published types must compile without that global. */
export interface Interruption {
  throwIfAborted(): void
}

/**
 * Keys are latin-1 strings, one code unit per byte, because they are map keys on the hot path. Metadata rows and the
 * expiry index sort after all user keys (see `data-keys.ts`). An unbounded range excludes them, but exporting,
 * installing or destroying a range includes the rows that belong to its keys, except stale index entries.
 */
export type DataKey = string

/** A write intent whose key and value are built on demand. All three members must always return the same result. */
export interface LazyRow {
  readonly name: DataKey
  /** Its approximate size in memory. */
  readonly bytes: number
  encode(): Uint8Array
}

/** The handle for deleting a lazy row. */
export interface LazyPut {
  readonly row: LazyRow
}

/** Writes to user keys in strictly ascending order. It must not be empty, and must never change. */
export interface SortedRun {
  readonly keys: readonly DataKey[]
  /** The total size of the keys and values. */
  readonly bytes: number
  /** For a run of deletions, the total size of the values that it deletes. */
  readonly deletedBytes?: number
  /** False if no value has an expiry time. */
  readonly mayExpire: boolean
  /** Builds the value of `keys[index]`, or returns null for a deletion. */
  readonly valueAt: (index: number) => Uint8Array | null
}

/**
 * - `DISK_FULL`, `IO_ERROR`: fatal from a flush, installation or destruction, because durability is then unknown. All
 *   later ones, and exports, are rejected and the process must exit. From a read, only that read fails.
 * - `DAMAGED`: corruption. From a read, export or import, the group's replica must be rebuilt. Otherwise fatal, as
 *   above.
 * - `STORE_LOCKED`: another process has the directory open.
 * - `UNSUPPORTED_VERSION`: the directory or a snapshot has an unknown format.
 * - `ENGINE_UNAVAILABLE`: the configured engine is not installed or fails its probe.
 * - `SNAPSHOT_DAMAGED`: a received snapshot fails verification. Cancel it and request another.
 * - `NO_STATE`: the group has no state record to export.
 * - `CANCELLED`, `CLOSED`: ended by the caller.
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

/** A read overlaps a range that was discarded from its view. The rest of the view is intact. */
export class DiscardedRangeError extends DataStoreError {
  constructor() {
    super('CLOSED', 'its reader has discarded this range')
  }
}

/** A group with missing or corrupt data. It must not start; other groups may. */
export interface DamagedGroup {
  readonly group: GroupId
  readonly reason: string
}

/** The reason reported for a group that an earlier process quarantined. */
export const DAMAGED_BEFORE = 'it was found damaged before this start'

/**
 * A state record, or a function that encodes it on demand: a busy group sets hundreds per flush, and only the last is
 * written. The function must always return the record as of the `setState` call.
 */
export type GroupState = Uint8Array | (() => Uint8Array)

export type { KeyRange }

export interface ScanOptions extends KeyRange {
  readonly reverse: boolean
  readonly itemsMax: number
  readonly bytesMax: number
  readonly keysOnly: boolean
  /** Truncates each value to this many bytes. */
  readonly headBytes?: number
  /** Receives the records instead of the page, so that a long scan holds few of them in memory at a time. */
  readonly visit?: (key: DataKey, value: Uint8Array) => void
}

export interface ScanItem {
  readonly key: DataKey
  readonly value: Uint8Array
  /** The length of the whole value, if the scan has `headBytes`. */
  readonly valueBytes?: number
}

export interface ScanPage {
  readonly items: readonly ScanItem[]
  /** Whether the range may contain more records. */
  readonly more: boolean
}

/** The number of records in the first part of a range. */
export interface RecordCount {
  readonly count: number
  /** The last key of that part, which need not exist. Undefined if the part is the whole range; otherwise it is not empty. */
  readonly last: DataKey | undefined
  /** The size of the records that were read for it. */
  readonly bytes: number
}

export interface RangeSize {
  readonly bytes: number
  readonly keys: number
  readonly isSettled: boolean
}

/** The store's current state, as far as it is needed to free space. */
export interface SpaceContext {
  disk(): DiskStats | undefined
  /** The ranges of the running replicas. */
  ranges(): readonly KeyRange[]
  hasDamagedReplicas(): boolean
  /** Whether the store is being decommissioned or has the weight 0. */
  isBeingEmptied?(): boolean
}

/** Limits a read to `bytesMax` plus `sliceKeys` values. */
export interface ReadBounds {
  readonly bytesMax: number
  readonly sliceKeys: number
}

/** For whom a view is kept. Without a holder, it serves a replica, as a Raft snapshot or a comparison does. */
export type ViewHolder = 'client' | 'backup'

/** While writes are rejected anyway, the views of clients and backups may hold this share of the free space. */
export const FULL_DISK_VIEW_SHARE = 1 / 4

/** The disk space that the views of clients and backups hold. */
export interface ViewSpace {
  readonly heldBytes: Readonly<Record<ViewHolder, number>>
  /** Whether closing the views frees it. Otherwise it is an estimate of garbage, which a compaction must free. */
  readonly isFreedAtOnce: boolean
  /** The files of ended views that are still being deleted. */
  readonly freeingBytes: number
}

/** A point-in-time view of records. Concurrent reads are serialised. */
export interface PinnedData {
  /** In the order of the keys. */
  getMany(keys: readonly DataKey[]): Promise<(Uint8Array | undefined)[]>
  scan(options: ScanOptions): Promise<ScanPage>
  /**
   * Gives up a range of user keys. Later reads that overlap it reject with DiscardedRangeError. Returns false, without
   * effect, if the view would fall into more than `LIMITS.pinnedViewPartsMax` parts.
   */
  discard(range: KeyRange): boolean
  /** Waits for running reads. Must be called, or the engine retains overwritten and deleted data indefinitely. */
  close(): Promise<void>
}

/** The store's access to the snapshot workers. */
export interface BulkWork {
  /** Takes ownership of the buffer of the packed records. */
  encode(records: Uint8Array, encoding: ChunkEncoding): Promise<EncodedChunk>
  /**
   * Makes snapshot installations pause between batches, so that together they write at this rate. Infinity means that
   * the store is idle, which also permits larger batches.
   */
  setInstallRate(bytesPerSecond: number): void
  /** A counter of the batches that snapshot installations have written. It may wrap around. */
  readonly installedBatches: number
}

/** Receives the findings of the scrubber. */
export interface LossListener {
  /**
   * Records in the range are corrupt or lost. Overlapping replicas must stop and mark their state records. Return false
   * if that is not possible yet, and the call is repeated later.
   */
  lost(range: KeyRange, reason: string): boolean
  /** Reports corruption, whether or not it affects a replica. */
  found(reason: string): void
  /** Reports the end of a complete scrub pass. */
  finished(): void
  /** Reports the repair of keys whose versions LevelDB had misplaced. */
  repaired?(keys: number, foundAt: 'startup' | 'compaction'): void
}

/** The scrubber's progress in this process. */
export interface ScrubStats {
  readonly bytes: number
  readonly findings: number
  /** Unchecked table files, and their total. Both are 0 if the engine's files are not inspected. */
  readonly unseen: number
  readonly tables: number
}

/** The record cache in this process. */
export interface CacheStats {
  /** Lookups of user keys without an unflushed write: those that memory answered, and those that went to the engine. */
  readonly hits: number
  readonly misses: number
  readonly bytes: number
  readonly bytesMax: number
}

/**
 * All roles, on the one object that `openDataStore` returns. A component that does not assemble others depends on its
 * roles instead. Each role names the file with its logic, to which `OverlayDataStore` delegates.
 */
export interface DataStore
  extends DataReader,
    DataWriter,
    GroupStates,
    FlushControl,
    ViewPinning,
    SizeEstimates,
    SpaceReclamation,
    BulkTransfer,
    Scrubbing {
  /** Flushes, cancels exports and imports, and waits for running work. The store must not be used afterwards. */
  close(): Promise<void>
}

/** Reads of the current data, including unflushed writes. See `data-store/read-path.ts`. */
export interface DataReader {
  /**
   * Reads from memory only. Returns null if the key is known to be absent, and undefined if `getMany` is needed. The
   * result may be a new copy each time. Pass `uncounted` unless this is a request's only lookup of the key.
   */
  peek(key: DataKey, use?: 'uncounted'): Uint8Array | null | undefined
  /** Returns the bytes that `peek` would copy, or undefined if `getMany` is needed. It is not counted. */
  probe(key: DataKey): number | undefined
  /**
   * Returns the values at the time of the call, in the order of `keys`. Overlay misses share one engine read. With
   * `bounds`, they are read in slices, and the result may end early once they exceed `bytesMax`.
   */
  getMany(keys: readonly DataKey[], bounds?: ReadBounds): Promise<(Uint8Array | undefined)[]>
  /** Returns one page, consistent at the time of the call, in ascending order (descending with `reverse`). */
  scan(options: ScanOptions): Promise<ScanPage>
  /** Returns the page of `scan` if it is cached and small. It must not have `visit`. */
  peekPage(options: ScanOptions): ScanPage | undefined
  /** Counts at most the page of an ascending `scan` of user keys, and may remember the result. */
  count(options: ScanOptions): Promise<RecordCount>
  /** Returns what is remembered from the start of the range, which can be many pages. See `cache/page-counts.ts`. */
  peekCount(range: KeyRange): RecordCount | undefined
  readonly cache: CacheStats
}

/** The writes of state machines, which are visible at once. See `overlay/overlay.ts`. */
export interface DataWriter {
  /**
   * Takes ownership of `value`, which the caller must not modify. A small slice of a large buffer is copied. Only one
   * group at a time may write a key. A record with an expiry time also gets its expiry index entry.
   */
  put(group: GroupId, key: DataKey, value: Uint8Array): void
  /** `valueBytes` is the size of the deleted value, if known, which is counted as garbage. */
  delete(group: GroupId, key: DataKey, valueBytes?: number): void
  /** Equivalent to a `put` or `delete` for each key of the run, but the run stays whole until it is flushed. */
  writeRun(group: GroupId, run: SortedRun): void
  /**
   * Like `put`, for a write intent. If it is deleted before a read, flush or snapshot needs it, it is never encoded.
   * Plain `delete` also works on it. Its key must never have been used before.
   */
  putLazily(group: GroupId, row: LazyRow): LazyPut
  deleteLazily(group: GroupId, put: LazyPut): void
  /** Deletes the key's expiry index entry for `dueMs`. */
  forgetDue(group: GroupId, key: DataKey, dueMs: number): void
  /** Returns the earliest expiry time written since the last call, or Infinity. */
  takeEarliestExpiry(): number
}

/** Each group's state record, and the removal of a group. See `data-store/stored-groups.ts`. */
export interface GroupStates {
  /**
   * Replaces the group's state record; covers every write of the group made before this call and none made after.
   * Writes that no state record covers yet are visible, but a flush leaves them out.
   */
  setState(group: GroupId, state: GroupState): void
  /**
   * Sets the state of a quarantined group. The quarantine is also recorded outside the engine, so `damaged()` lists the
   * group at every start until it is reinstalled or destroyed.
   */
  setLastState(group: GroupId, state: Uint8Array): void
  /**
   * Must be called in the turn in which a split or merge transfers records between groups. It protects earlier writes,
   * whose loss the new owner's batch sequence could not detect.
   */
  passOn(): void
  state(group: GroupId): Uint8Array | undefined
  /** The state that a crash now would leave behind. */
  durableState(group: GroupId): Uint8Array | undefined
  groups(): Iterable<GroupId>
  /**
   * Groups that need a new `install` or `destroyGroup`. `UNKNOWN_GROUP` represents groups lost without a trace, until
   * `forgetLostEngine` is called.
   */
  damaged(): readonly DamagedGroup[]
  /** Clears the record of a lost engine, once its replicas are identified or fenced. */
  forgetLostEngine(): void
  /**
   * Deletes a group's state and data in slices, resuming after a crash. The range must not be used until this resolves.
   * A `tombstone` replaces the state record and is durable before any data is deleted.
   */
  destroyGroup(group: GroupId, range: KeyRange, tombstone?: Uint8Array): Promise<void>
}

/** Makes writes durable, and reports the backpressure of the overlay. See `data-store/overlay-data-store.ts`. */
export interface FlushControl {
  /**
   * Starts a flush unless one is running. Resolves when all earlier writes that a state record covers are durable. A
   * failure is also reported to `onFatal`, once, and is never retried.
   */
  flush(): Promise<void>
  /** Whether a flush should start now. Always true while `overFull`. */
  readonly wantsFlush: boolean
  /** Unflushed bytes. Above `storage.overlayBytes`, the caller should stop applying until a flush completes. */
  readonly overlayBytes: number
  readonly overlayBytesMax: number
  /** The share of the overlay's limit that is in use. Above 1, it is `overFull`. */
  readonly overlayFullness: number
  readonly overFull: boolean
  /** True by default. Otherwise `close` discards the unflushed writes, which the log must then replay. */
  flushesOnClose: boolean
}

/** Pinned views, and what they cost. See `data-store/pinned-view.ts` and `engines/level/undo/undo-log.ts`. */
export interface ViewPinning {
  /**
   * Pins a range of user keys with their metadata rows. If `spans` of it are given, only those may be read. The view
   * retains its unflushed writes in memory, so flush first. Its reads fail if the disk cannot retain overwritten values.
   */
  pin(range: KeyRange, spans?: readonly KeyRange[], holder?: ViewHolder): PinnedData
  readonly viewSpace: ViewSpace
  /** Whether a write to the range may need a pre-image. */
  isInView(range: KeyRange): boolean
  /** The estimated time that flushes need to save the pre-images of the unflushed writes. 0 without an undo log. */
  readonly preImageBacklogMs: number
  /** The time that a flush has recently needed for each written key that a view covers. */
  readonly preImageMsPerKey: number
  /** The total size of the old values that were saved for views. It shows that a long flush is making progress. */
  readonly undoBytes: number
}

/** The sizes of ranges. See `sampling/range-sizer.ts`. */
export interface SizeEstimates {
  /** The size of a range in the engine's files: compressed, with garbage, and without writes that are still in memory. */
  diskBytes(range: KeyRange): Promise<number>
  /** Makes the engine write its memtable, so that `diskBytes` includes all flushed writes, if the disk has room. */
  settle(): Promise<void>
  /**
   * Estimates a shard's uncompressed size. The range is counted incrementally, up to `itemsMax` records per call,
   * and sampled until that count is complete. The caller changes `version` with every write; `isSettled` means that the
   * result is final for that version. `signal` interrupts the sampling, and the call then rejects with its reason.
   */
  scanSize(range: KeyRange, version: number, itemsMax: number, signal?: Interruption): Promise<RangeSize>
  /**
   * Corrects the sampled number of keys in `part` of a range with the last count of `scanSize`. The result is exact if
   * that count is of this version. It usually reads a few MiB at each end of the part.
   */
  correctedKeys(range: KeyRange, version: number, part: KeyRange, sample: Omit<RangeSize, 'isSettled'>): Promise<number>
}

/** Frees disk space, and reports the room that compactions need. See `space/space-reclaimer.ts`. */
export interface SpaceReclamation {
  /** Prunes the expiry index and compacts ranges in the background, as `planSpace` decides. Call it once per second. */
  reclaim(context: SpaceContext): void
  /** Compacts the whole engine. Resolves with a reason if garbage may be left. */
  compact(context: SpaceContext): Promise<string | undefined>
  /** Deletes stale expiry index entries now, without the pauses of `reclaim`. */
  pruneExpiryIndex(): Promise<void>
  /** A recent measure of the engine's tables without their known garbage. Undefined before the first, and in memory. */
  readonly storedBytes: number | undefined
  /** The most disk space that the running compaction takes until it ends, or 0. Omits the engine's own compactions. */
  readonly compactingBytes: number
  /**
   * The free space that LevelDB still needs to store the unflushed writes and to merge level 0, or 0 on other engines.
   * It is a quick estimate unless it comes close to `availableBytes`. Never rejects.
   */
  pendingCompactionBytes(availableBytes: number): Promise<number>
  /** Whether LevelDB is compacting level 0 or 1, or is about to. That ends without further writes. */
  readonly hasCompactionBacklog: boolean
  /** Whether the disk is below its reserve, and a flush could make LevelDB start a compaction that does not fit. */
  lacksRoomToFlush(context: SpaceContext): Promise<boolean>
}

/** Raft snapshots, and the workers that they share with backups. See `raft-snapshots/runner.ts`. */
export interface BulkTransfer {
  /**
   * Exports a group's range and state from one point in time, after a flush. The exported state may be newer than the
   * caller's, so the caller must cancel if its range differs from the requested one.
   */
  exportSnapshot(group: GroupId, range: KeyRange): SnapshotExport
  /** Receives an exported snapshot, which stays invisible until `install`. */
  importSnapshot(group: GroupId): SnapshotImport
  readonly bulk: BulkWork
}

/** The search for corruption. See `integrity/scrubber.ts` and `integrity/losses.ts`. */
export interface Scrubbing {
  /** Reports known losses and starts the scrubber. Call it once, after the healthy groups have started. */
  watchLosses(listener: LossListener): void
  /** Scrubs the range soon, because corruption was found in it. */
  examine(range: KeyRange): void
  readonly scrub: ScrubStats
  /** Limits the scrubber's read rate; 0 disables background scrubbing. */
  setScrubRate(bytesPerSecond: number): void
}

/** A pull stream of chunks of at most LIMITS.snapshotChunkBytesMax, compressed and checksummed in a worker. */
export interface SnapshotExport {
  /** The group's state record inside the snapshot; resolves before the first chunk. */
  readonly state: Promise<Uint8Array>
  /** Returns the next chunk, or undefined at the end. A slow reader applies backpressure to the worker. */
  next(): Promise<Uint8Array | undefined>
  /** Ends the export and releases its resources. Must be called, and may be called at any time. */
  cancel(): void
}

export interface SnapshotImport {
  /** Appends one chunk, in order; rejects when the chunk is damaged. */
  write(chunk: Uint8Array): Promise<void>
  /** Verifies the complete snapshot, syncs its staging file, and returns its state record. */
  finish(): Promise<Uint8Array>
  /**
   * Replaces everything in `range` and the group's state record by the snapshot with `state` as the new record,
   * atomically even across a crash. Writes in the range that were not flushed are dropped, records of the snapshot
   * outside `range` are left out. Allowed once, after `finish`. Until it resolves the group must not be read or
   * written.
   */
  install(range: KeyRange, state: Uint8Array): Promise<void>
  /** Discards the received chunks. */
  cancel(): Promise<void>
}
