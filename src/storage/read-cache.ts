/**
 * Records that were read from the engine, kept so that the next read of them needs no trip through the thread pool. The data store owns one and looks here when
 * no write of a key is pending.
 *
 * Invariant: a cached record is what the engine has, unless the overlay hides it. A slow read must not break that:
 *  1. a read of `k` begins, and finds the old record;
 *  2. `k` is written and flushed, so the overlay forgets it;
 *  3. the read returns. Its `version` is out of date, and nothing is cached.
 */
import { KeyMap } from '../base/index.ts'
import type { DataKey } from './data-store.ts'

const BYTES_MAX = 16 * 1024 * 1024
/** A few large values must not take the room of thousands of small ones. */
const RECORD_BYTES_MAX = 64 * 1024
/** What the objects of an entry weigh besides its bytes. */
const ENTRY_OVERHEAD_BYTES = 320
/**
 * A full cache takes nothing until it has turned away so many times its size, and then starts again. Evicting for each miss would make every record of a data set
 * that does not fit survive into V8's old generation, which costs more than the few hits save.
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

  /** Changes whenever the engine has changed. Readers take it before they ask the engine. */
  get version(): number {
    return this.#version
  }

  get(key: DataKey): Uint8Array | undefined {
    return this.#records.get(key)
  }

  /** `key` is a user's: one byte a character. */
  offer(version: number, key: DataKey, record: Uint8Array): void {
    if (version !== this.#version || record.length > RECORD_BYTES_MAX) return
    const bytes = weigh(key, record)
    if (this.#bytes + bytes > this.#bytesMax) {
      this.#missedBytes += bytes
      if (this.#missedBytes > MISSED_FACTOR * this.#bytesMax) this.clear()
    } else if (this.#records.get(key) === undefined) {
      // A copy: a key that is a slice of a request would keep all of that in memory.
      this.#records.set(Buffer.from(key, 'latin1').toString('latin1'), record)
      this.#bytes += bytes
    }
  }

  /** These keys were written to the engine. */
  invalidate(keys: Iterable<DataKey>): void {
    this.#version++
    if (this.#records.size === 0) return
    for (const key of keys) {
      const record = this.#records.delete(key)
      if (record !== undefined) this.#bytes -= weigh(key, record)
    }
  }

  clear(): void {
    this.#version++
    this.#records = new KeyMap()
    this.#bytes = 0
    this.#missedBytes = 0
  }
}

function weigh(key: DataKey, record: Uint8Array): number {
  return ENTRY_OVERHEAD_BYTES + key.length + record.length
}
