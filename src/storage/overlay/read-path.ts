/**
 * The read path of the data store. A get tries the overlay, the caches and then the engine. A scan merges the overlay with
 * an engine iterator. The data store reports every change, so that the caches stay current.
 */
import { isMetadataRow } from '../../base/index.ts'
import { RecordCache } from '../cache/record-cache.ts'
import { EXPIRY_INDEX, USER_KEYS_END } from '../data-keys.ts'
import type { CacheStats, DataKey, KeyRange, ReadBounds, ScanOptions, ScanPage } from '../data-store.ts'
import type { KvStore } from '../kv-store.ts'
import { engineKey, engineRange } from '../layout.ts'
import type { Overlay } from './overlay.ts'
import type { OverlayGeneration } from './overlay-generation.ts'
import { captureOverlay, engineEntriesMax, scanMerged } from './overlay-scan.ts'
import { getInSlices } from './sliced-read.ts'

interface ReadPathParts {
  readonly kv: KvStore
  readonly overlay: Overlay
  readonly cacheBytes: number
  /** Returns true only if the engine certainly lacks a metadata row. */
  readonly engineLacks: (row: DataKey) => boolean
}

export class ReadPath {
  readonly #parts: ReadPathParts
  readonly #kv: KvStore
  readonly #overlay: Overlay
  readonly #records: RecordCache
  #hits = 0
  #misses = 0

  constructor(parts: ReadPathParts) {
    this.#parts = parts
    this.#kv = parts.kv
    this.#overlay = parts.overlay
    this.#records = new RecordCache(parts.cacheBytes)
  }

  get stats(): CacheStats {
    return { hits: this.#hits, misses: this.#misses, bytes: this.#records.bytes, bytesMax: this.#parts.cacheBytes }
  }

  peek(key: DataKey, isCounted: boolean): Uint8Array | null | undefined {
    const pending = this.#overlay.pending(key)
    if (pending !== undefined) return pending
    if (key.charCodeAt(0) > 0xff)
      return isMetadataRow(key) && this.#parts.engineLacks(key) ? null : this.#overlay.flushed(key)
    const cached = this.#records.get(key, isCounted) ?? this.#overlay.flushed(key)
    if (isCounted && cached !== undefined) this.#hits++
    return cached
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

  scan(options: ScanOptions): Promise<ScanPage> {
    // Values are read even for a keys-only scan, because their checksums cover the keys. Expiry index entries are
    // exempt: readers verify them against the record.
    const keysOnly = options.keysOnly && options.start >= EXPIRY_INDEX.start
    // Capture the overlay and open the iterator synchronously, for a consistent view.
    const slice = captureOverlay(this.#overlay.generations(options), options)
    const limit = engineEntriesMax(slice, options)
    return scanMerged(slice, options, ({ reverse, pageBytes }) =>
      this.#kv.iterate(engineRange(options), { reverse, pageBytes, keysOnly, limit }),
    )
  }

  /** Must be called in the turn in which the generation leaves the overlay. */
  flushed(generation: OverlayGeneration): void {
    for (const keys of generation.sortedRuns.keys()) this.#records.invalidate(keys)
    for (const part of generation.parts()) this.#records.update(part)
  }

  /** Must be called when an installation or a removal ends. The range is not read while that runs. */
  replaced(range: KeyRange): void {
    this.#records.invalidateRange(range)
  }

  /** Gets may have returned an obsolete version of the key, until it was rewritten. */
  repaired(key: DataKey): void {
    this.#records.invalidate([key])
  }
}
