/**
 * The read path of the data store. A get tries the overlay, the caches and then the engine. A scan begins with cached
 * ranges if it can, and then merges the overlay with an engine iterator.
 * The data store reports every change, so that the caches stay current.
 */
import { isMetadataRow } from '../../base/index.ts'
import type { DirectedScan } from '../cache/followed-scans.ts'
import { PageCounts } from '../cache/page-counts.ts'
import { type Observation, RANGE_BYTES_MAX, RangeCache, type RangeCacheLimits } from '../cache/range-cache.ts'
import { RecordCache } from '../cache/record-cache.ts'
import { EXPIRY_INDEX, USER_KEYS_END } from '../data-keys.ts'
import type {
  CacheStats,
  DataKey,
  KeyRange,
  ReadBounds,
  RecordCount,
  ScanOptions,
  ScanPage,
  SortedRun,
} from '../data-store.ts'
import { getInSlices } from '../kv-reads.ts'
import type { KvStore } from '../kv-store.ts'
import { engineKey, engineRange } from '../layout.ts'
import type { Overlay } from '../overlay/overlay.ts'
import type { OverlayGeneration } from '../overlay/overlay-generation.ts'
import {
  captureOverlay,
  engineEntriesMax,
  type OverlaySlice,
  PageBuilder,
  scanMerged,
} from '../overlay/overlay-scan.ts'
import type { RangeLedger } from '../space/range-ledger.ts'

/** Bounds the copies of a page that is read without a reservation of memory. */
const PEEKED_BYTES_MAX = 32 * 1024

interface ReadPathParts {
  readonly kv: KvStore
  readonly overlay: Overlay
  readonly ledger: RangeLedger
  readonly cacheBytes: number
  readonly rangeCacheLimits: RangeCacheLimits | undefined
  /** Takes charge of a background read. */
  readonly track: (work: Promise<unknown>) => void
  /** Returns true only if the engine certainly lacks a metadata row. */
  readonly engineLacks: (row: DataKey) => boolean
}

export class ReadPath {
  readonly #parts: ReadPathParts
  readonly #kv: KvStore
  readonly #overlay: Overlay
  readonly #records: RecordCache
  readonly #ranges: RangeCache
  readonly #counts = new PageCounts()
  #isStopped = false
  #hits = 0
  #misses = 0

  constructor(parts: ReadPathParts) {
    this.#parts = parts
    this.#kv = parts.kv
    this.#overlay = parts.overlay
    this.#records = new RecordCache(parts.cacheBytes)
    this.#ranges = new RangeCache({
      cacheBytes: parts.cacheBytes,
      limits: parts.rangeCacheLimits,
      storedTombstones: (bounds) => parts.ledger.tombstonesIn(engineRange(bounds)),
      extend: (scan) => {
        if (!this.#isStopped) parts.track(this.#extend(scan))
      },
    })
  }

  get stats(): CacheStats {
    const bytes = this.#records.bytes + this.#ranges.bytes
    return { hits: this.#hits, misses: this.#misses, bytes, bytesMax: this.#parts.cacheBytes }
  }

  /** A use is counted if it hits, and protects a cached record from eviction. */
  peek(key: DataKey, isUse: boolean): Uint8Array | null | undefined {
    const pending = this.#overlay.pending(key)
    if (pending !== undefined) return pending
    if (key.charCodeAt(0) > 0xff) return this.#flushedRow(key)
    const cached = this.#records.get(key, isUse) ?? this.#overlay.flushed(key)
    if (isUse && cached !== undefined) this.#hits++
    return cached
  }

  probe(key: DataKey): number | undefined {
    if (this.#overlay.pending(key) !== undefined) return 0
    if (key.charCodeAt(0) > 0xff) return this.#flushedRow(key) === undefined ? undefined : 0
    return this.#records.probe(key) ?? (this.#overlay.flushed(key) === undefined ? undefined : 0)
  }

  #flushedRow(key: DataKey): Uint8Array | null | undefined {
    return isMetadataRow(key) && this.#parts.engineLacks(key) ? null : this.#overlay.flushed(key)
  }

  getMany(keys: readonly DataKey[], bounds: ReadBounds | undefined): Promise<(Uint8Array | undefined)[]> {
    const values: (Uint8Array | undefined)[] = new Array(keys.length)
    const missing: DataKey[] = []
    const positions: number[] = []
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as DataKey
      const value = this.peek(key, true)
      if (value === undefined) {
        missing.push(key)
        positions.push(i)
      } else {
        values[i] = value ?? undefined
      }
    }
    if (missing.length === 0) return Promise.resolve(values)
    return this.#readMissing(values, missing, positions, bounds)
  }

  async #readMissing(
    values: (Uint8Array | undefined)[],
    missing: readonly DataKey[],
    positions: readonly number[],
    bounds: ReadBounds | undefined,
  ): Promise<(Uint8Array | undefined)[]> {
    const { version } = this.#records
    const keys = missing.map(engineKey)
    const read = await (bounds === undefined
      ? this.#kv.getMany(keys)
      : getInSlices(this.#kv.briefSnapshot(), keys, bounds))
    // The keys that were not read must not appear to be absent.
    if (read.length < keys.length) values.length = positions[read.length] as number
    for (let i = 0; i < read.length; i++) {
      const key = missing[i] as DataKey
      const value = read[i]
      values[positions[i] as number] = value
      if (key >= USER_KEYS_END) continue
      this.#misses++
      if (value !== undefined) this.#records.offer(version, key, value)
    }
    return values
  }

  /** Reads the cached ranges, captures the overlay and opens the iterator synchronously, for a consistent view. */
  scan(options: ScanOptions): Promise<ScanPage> {
    const { start, end = USER_KEYS_END } = options
    if (start < end && end <= USER_KEYS_END) return this.#scanRecords({ ...options, end }, false)
    return this.#merge(this.#capture(options), options, new PageBuilder(options))
  }

  peekPage(options: ScanOptions): ScanPage | undefined {
    const { start, end = USER_KEYS_END, reverse, itemsMax } = options
    if (start >= end || end > USER_KEYS_END) return undefined
    const cached = this.#ranges.read(
      { start, end, reverse, itemsMax },
      Math.min(options.bytesMax, PEEKED_BYTES_MAX),
      'peek',
    )
    if (cached === undefined) return undefined
    const page = new PageBuilder(options)
    for (const [key, value] of cached.records) page.add(key, value)
    return page.full || cached.rest === undefined ? page.finish() : undefined
  }

  count(options: ScanOptions): Promise<RecordCount> {
    return this.#counts.count({ ...options, end: options.end ?? USER_KEYS_END }, (page) => this.scan(page))
  }

  peekCount({ start, end = USER_KEYS_END }: KeyRange): RecordCount | undefined {
    return this.#counts.peek({ start, end })
  }

  #scanRecords(options: ScanOptions & DirectedScan, isExtension: boolean): Promise<ScanPage> {
    const { start, end, reverse, itemsMax } = options
    const page = new PageBuilder(options)
    const scan = { start, end, reverse, itemsMax }
    // The limit of a page of keys or truncated values says little about the records that it needs.
    const isWhole = !options.keysOnly && options.headBytes === undefined
    const bytesMax = isWhole ? options.bytesMax : Math.max(options.bytesMax, RANGE_BYTES_MAX)
    const cached = this.#ranges.read(scan, bytesMax, isExtension ? 'extension' : 'scan')
    const records = cached?.records ?? []
    let rest = options
    if (cached !== undefined) {
      for (const [key, value] of records) page.add(key, value)
      if (page.full || cached.rest === undefined) return Promise.resolve(page.finish())
      rest = { ...options, start: cached.rest.start, end: cached.rest.end, itemsMax: itemsMax - records.length }
    }
    const slice = this.#capture(rest)
    const observation = this.#ranges.observe(scan, cached?.followed, slice)
    if (observation === undefined) return this.#mergeUnobserved(scan, slice, rest, page)
    page.onRecord = (key, value) => this.#ranges.collect(observation, key, value)
    for (const [key, value] of records) page.onRecord(key, value)
    return this.#mergeObserved(observation, rest, page)
  }

  async #mergeUnobserved(
    scan: DirectedScan,
    slice: OverlaySlice,
    options: ScanOptions,
    page: PageBuilder,
  ): Promise<ScanPage> {
    const result = await this.#merge(slice, options, page)
    this.#ranges.skip(scan, result)
    return result
  }

  async #mergeObserved(observation: Observation, options: ScanOptions, page: PageBuilder): Promise<ScanPage> {
    try {
      const result = await this.#merge(observation.slice, options, page)
      this.#ranges.remember(observation, result.more)
      this.#records.leave(this.#ranges.bytes)
      return result
    } catch (error) {
      this.#ranges.abandon(observation)
      throw error
    }
  }

  /** It runs within a write, which must not see its errors. */
  async #extend(scan: DirectedScan): Promise<void> {
    await this.#scanRecords({ ...scan, keysOnly: false, bytesMax: RANGE_BYTES_MAX }, true)
  }

  #capture(options: ScanOptions): OverlaySlice {
    return captureOverlay(this.#overlay.generations(options), options)
  }

  #merge(slice: OverlaySlice, options: ScanOptions, page: PageBuilder): Promise<ScanPage> {
    // Values are read even for a keys-only scan, because their checksums cover the keys. Expiry index entries are
    // exempt: readers verify them against the record.
    const keysOnly = options.keysOnly && options.start >= EXPIRY_INDEX.start
    const limit = engineEntriesMax(slice, options)
    const range = engineRange(options)
    return scanMerged(slice, options, (iterated) => this.#kv.iterate(range, { ...iterated, keysOnly, limit }), page)
  }

  /** Must be called right after each write to the overlay, except those of rows that are not records. */
  written(key: DataKey, value: Uint8Array | null): void {
    this.#ranges.write(key, value)
    this.#counts.write(key)
  }

  runWritten(run: SortedRun): void {
    this.#ranges.writeRun(run)
    this.#counts.writeRun(run.keys)
  }

  /** Must be called when the overlay drops a group, whose uncovered writes it undoes even outside the group's range. */
  dropped(): void {
    this.#ranges.clear()
    this.#counts.clear()
  }

  beforeFlush(): void {
    this.#ranges.beforeFlush()
  }

  /** Must be called in the turn in which the generation leaves the overlay. */
  flushed(generation: OverlayGeneration): void {
    for (const keys of generation.sortedRuns.keys()) this.#records.invalidate(keys)
    for (const part of generation.parts()) this.#records.update(part)
    this.#records.leave(this.#ranges.bytes)
  }

  /** Must be called when an installation or a removal ends. The range is not read while that runs. */
  replaced(range: KeyRange): void {
    this.#records.invalidateRange(range)
    this.#ranges.clear()
    this.#counts.clear()
  }

  /** Reads may have returned an obsolete version of the key, until it was rewritten. */
  repaired(key: DataKey): void {
    this.#records.invalidate([key])
    this.#ranges.clear()
    this.#counts.write(key)
  }

  /** Starts no further background reads. */
  stop(): void {
    this.#isStopped = true
  }
}
