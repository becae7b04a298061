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

  /**
   * These records were written to the engine (null: deleted). With `keep`, a cached key stays cached, with its new record: otherwise a client that reads a key and
   * writes it, again and again, would wait for the engine each time. That costs a copy, which is wasted where few keys are read.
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
        this.#records.delete(key)
        this.#bytes -= weigh(key, old)
      }
    }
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

/** A copy in memory of its own: a slice of a shared buffer would keep all of that alive, uncounted. */
function unshared(record: Uint8Array): Uint8Array {
  const copy = Buffer.allocUnsafeSlow(record.length)
  copy.set(record)
  return copy
}

function weigh(key: DataKey, record: Uint8Array): number {
  return ENTRY_OVERHEAD_BYTES + key.length + record.length
}
