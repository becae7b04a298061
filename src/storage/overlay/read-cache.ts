/**
 * Caches records read from the engine, to avoid the thread pool. It is consulted only for keys without a pending write.
 *
 * Invariant: a cached record matches the engine unless the overlay hides it. A version counter prevents this race:
 * 1. A read of `k` starts and finds the old record.
 * 2. `k` is written and flushed, and leaves the overlay.
 * 3. The read returns. Its `version` is outdated, so the result is not cached.
 */
import { KeyMap } from '../../base/index.ts'
import type { DataKey } from '../data-store.ts'

const BYTES_MAX = 16 * 1024 * 1024
/** Prevents a few large values from displacing thousands of small ones. */
const RECORD_BYTES_MAX = 64 * 1024
/** The memory overhead per entry. */
const ENTRY_OVERHEAD_BYTES = 320
/**
 * A full cache rejects new records until they total this multiple of its size, and is then cleared. Evicting on every
 * miss would promote a large data set to V8's old generation, which costs more than the hits save.
 */
const MISSED_FACTOR = 8

export class ReadCache {
  #records = new KeyMap<Uint8Array>()
  readonly #bytesMax: number
  #bytes = 0
  #missedBytes = 0
  #version = 0

  constructor(bytesMax = BYTES_MAX) {
    this.#bytesMax = bytesMax
  }

  /** Changes with every engine write. Readers capture it before reading. */
  get version(): number {
    return this.#version
  }

  get(key: DataKey): Uint8Array | undefined {
    return this.#records.get(key)
  }

  /** `key` must be a user key, in Latin-1. */
  offer(version: number, key: DataKey, record: Uint8Array): void {
    if (version !== this.#version || record.length > RECORD_BYTES_MAX) return
    const bytes = weigh(key, record)
    if (this.#bytes + bytes > this.#bytesMax) {
      this.#missedBytes += bytes
      if (this.#missedBytes > MISSED_FACTOR * this.#bytesMax) this.clear()
    } else if (this.#records.get(key) === undefined) {
      // Copy the key, because a sliced string retains its whole request.
      this.#records.set(Buffer.from(key, 'latin1').toString('latin1'), record)
      this.#bytes += bytes
    }
  }

  /**
   * Applies flushed writes; null is a deletion. With `keep`, cached keys are updated instead of evicted, which helps
   * read-modify-write loops at the cost of a copy.
   */
  update({ keys, values }: KeyMap<Uint8Array | null>, keep: boolean): void {
    this.#version++
    if (this.#records.size === 0) return
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as DataKey
      const old = this.#records.get(key)
      if (old === undefined) continue
      const record = values[i] as Uint8Array | null
      if (keep && record !== null && this.#fitsInPlaceOf(old, record)) {
        this.#records.set(key, unshared(record))
        this.#bytes += record.length - old.length
      } else {
        this.#evict(key)
      }
    }
  }

  /** Like `update` without `keep`, for the keys of a flushed run. */
  invalidate(keys: readonly DataKey[]): void {
    this.#version++
    if (this.#records.size > 0) for (const key of keys) this.#evict(key)
  }

  #evict(key: DataKey): void {
    const old = this.#records.delete(key)
    if (old !== undefined) this.#bytes -= weigh(key, old)
  }

  #fitsInPlaceOf(old: Uint8Array, record: Uint8Array): boolean {
    return record.length <= RECORD_BYTES_MAX && this.#bytes - old.length + record.length <= this.#bytesMax
  }

  clear(): void {
    this.#version++
    this.#records = new KeyMap()
    this.#bytes = 0
    this.#missedBytes = 0
  }
}

/** Copies into an unpooled buffer, because a slice would retain uncounted memory. */
function unshared(record: Uint8Array): Uint8Array {
  const copy = Buffer.allocUnsafeSlow(record.length)
  copy.set(record)
  return copy
}

function weigh(key: DataKey, record: Uint8Array): number {
  return ENTRY_OVERHEAD_BYTES + key.length + record.length
}
