/**
 * The port of the ordered key-value engine below the data store: atomic synced batches and point-in-time iterators. Its
 * adapters are LevelDB, RocksDB and memory. `layout.ts` defines the keys.
 *
 * Engine keys are non-empty latin-1 strings, so string order equals byte order. Every adapter must preserve it.
 */
import type { ViewHolder } from './data-store.ts'

export type EngineKey = string

/** `[start, end)`. Engine ranges are always bounded. */
export interface EngineRange {
  readonly start: EngineKey
  readonly end: EngineKey
}

/** A tuple, as returned by the engines, so that no object is allocated per record. */
export type EngineEntry = readonly [key: EngineKey, value: Uint8Array]

export interface IterateOptions {
  readonly reverse: boolean
  /** If set, values are absent or empty and must not be used. */
  readonly keysOnly: boolean
  /** Limits the read-ahead of one `next` call. */
  readonly pageBytes: number
  /** If set, the caller does not call `next` again once it has this many entries. That can make `verify` cheaper. */
  readonly limit?: number
  /** If set, `next` rejects at the first corrupt page, at the price of keeping the iterator open for longer. */
  readonly checksEachPage?: boolean
}

export interface EngineIterator {
  /**
   * The next entries: at least one and at most `itemsMax`, or none at the end of the range. One call at a time.
   */
  next(itemsMax: number): Promise<EngineEntry[]>
  /**
   * Rejects with DAMAGED if corrupt data was read or skipped. `next` checks this only at the end of the range, so a
   * reader that stops earlier must call it before trusting any page. Call it once, after the last `next`.
   */
  verify(): Promise<void>
  /** Releases the iterator. Must be called exactly once, while no `next` is pending. */
  close(): Promise<void>
}

/** A point-in-time view. The values that are overwritten or deleted meanwhile stay on disk until it is closed. */
export interface EngineSnapshot {
  /** Must not be called while an iterator is open, because one engine has only a single cursor. */
  getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]>
  /** Only one iterator may be open at a time. */
  iterate(range: EngineRange, options: Omit<IterateOptions, 'keysOnly' | 'limit'>): EngineIterator
  /**
   * Replaces the snapshot's ranges with a part of them, while no read is running. Absent if the engine retains old values
   * regardless of ranges.
   */
  narrow?(ranges: readonly EngineRange[]): void
  close(): Promise<void>
}

/** A view for a few consecutive reads. Writes may wait until it is closed, which must happen exactly once. */
export type BriefSnapshot = Omit<EngineSnapshot, 'iterate' | 'narrow'>

/** Buffers writes until `write` or `discard`, either of which releases the batch. */
export interface EngineBatch {
  /** Copies the value. */
  put(key: EngineKey, value: Uint8Array): void
  delete(key: EngineKey): void
  /**
   * Applies the batch atomically and syncs it. After a failure its outcome is unknown. Every batch is synced, because
   * LevelDB and RocksDB do not sync a rotated write-ahead log, so an unsynced batch could be lost while a later one
   * survives.
   */
  write(): Promise<void>
  discard(): Promise<void>
}

export interface KvStore {
  /** Returns the values at the time of the call, in the order of `keys`. */
  getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]>
  /** Iterates over a snapshot taken by this call. An iterator retains files, so long reads use `readPages`. */
  iterate(range: EngineRange, options: IterateOptions): EngineIterator
  /**
   * Only keys within `ranges` may be read. On LevelDB's main thread, the keys of a batch whose `write` is pending may
   * show either value, which can change between reads.
   */
  snapshot(ranges: readonly EngineRange[], holder?: ViewHolder): EngineSnapshot
  briefSnapshot(): BriefSnapshot
  batch(): EngineBatch
  /** Estimates the bytes on disk in a range, excluding the memtable. */
  approximateBytes(range: EngineRange): Promise<number>
  /** Reclaims deleted and overwritten data that no snapshot or iterator holds. May take seconds. */
  compact(range: EngineRange): Promise<void>
  /**
   * Moves completed writes from the write-ahead log into table files, where a loss cannot go undetected. Unless it is urgent,
   * it may also wait for a running compaction.
   */
  settle(urgency?: 'urgent'): Promise<void>
  /** Waits for running work. No call is allowed afterwards. */
  close(): Promise<void>
}

/** The most that a step of compacting the range rewrites outside it. */
export type Overlap = (range: EngineRange) => number

/** The most that a compaction writes for this many bytes on disk. */
export type Expansion = (bytes: number) => number
/** Before it reads a table, it calls `isWorthReading` with the ratio that it would otherwise assume. */
export type MeasureExpansion = (isWorthReading: (assumedRatio: number) => boolean) => Promise<Expansion>
