/**
 * Which side rows the engine certainly does not have. Machines ask for rows whose names somebody has just drawn: what became of a transaction, or of a write that may be repeated. Nearly always there is
 * none, and without this every replica would ask the engine to hear so. A Bloom filter: it takes some rows for present that are not, and never one for absent that is there.
 *
 * The data store owns one. It is filled from the engine when somebody asks for the first time, and from then on with what is flushed. Code that writes side rows in another way says so: then it begins anew.
 */
import { fnv1a, isSideRow } from '../base/index.ts'
import type { DataKey } from './data-store.ts'
import type { EngineIterator, EngineKey, EngineRange, IterateOptions } from './kv-store.ts'

/** A megabyte: with a million rows, about one in forty absent ones is looked for in vain. */
const BITS_LOG2 = 23
const HASHES = 4
/** Deleted rows stay in the filter. After so many it is filled again, or after twice as many as there were. */
const ADDED_MAX = 1_000_000
/** About a millisecond for each page. */
const PAGE_ITEMS = 1_000
const PAGE_BYTES = 64 * 1024

interface Engine {
  iterate(range: EngineRange, options: IterateOptions): EngineIterator
}

export class SideRowFilter {
  readonly #engine: Engine
  readonly #range: EngineRange
  /** Undefined while nobody has asked. */
  #bits: Uint32Array | undefined
  #isComplete = false
  #added = 0
  #addedMax = ADDED_MAX

  /** `range`: where all side rows lie. */
  constructor(engine: Engine, range: EngineRange) {
    this.#engine = engine
    this.#range = range
  }

  /** False: nobody is filling it. */
  get isBegun(): boolean {
    return this.#bits !== undefined
  }

  /** `row`: under its own key or the engine's. */
  lacks(row: DataKey | EngineKey): boolean {
    const bits = this.#bits
    if (bits === undefined || !this.#isComplete) return false
    const step = hashOf(row)
    for (let i = 0, hash = mixed(step); i < HASHES; i++, hash = (hash + step) | 0) {
      const bit = hash >>> (32 - BITS_LOG2)
      if (((bits[bit >>> 5] as number) & (1 << (bit & 31))) === 0) return true
    }
    return false
  }

  /** The engine gets this row with a batch that is not written yet. */
  add(row: DataKey | EngineKey): void {
    const bits = this.#bits
    if (bits === undefined) return
    const step = hashOf(row)
    for (let i = 0, hash = mixed(step); i < HASHES; i++, hash = (hash + step) | 0) {
      const bit = hash >>> (32 - BITS_LOG2)
      bits[bit >>> 5] = (bits[bit >>> 5] as number) | (1 << (bit & 31))
    }
    if (++this.#added > this.#addedMax) this.forget()
  }

  /** Nothing is known any more. */
  forget(): void {
    this.#bits = undefined
    this.#isComplete = false
  }

  /** `pending`: what is being written at this moment, and may be in the engine a moment too late. Rejects where the engine cannot be read; then it knows nothing, and is not filled again. */
  async fill(pending: Iterable<DataKey>): Promise<void> {
    const bits = new Uint32Array(2 ** (BITS_LOG2 - 5))
    this.#bits = bits
    this.#added = 0
    this.#addedMax = Number.POSITIVE_INFINITY
    for (const row of pending) if (isSideRow(row)) this.add(row)
    // As of this moment: whatever is flushed later is added by the flush.
    const rows = this.#engine.iterate(this.#range, { reverse: false, keysOnly: true, pageBytes: PAGE_BYTES })
    try {
      while (this.#bits === bits) {
        const page = await rows.next(PAGE_ITEMS)
        if (this.#bits !== bits) return
        for (const [key] of page) this.add(key)
        if (page.length > 0) continue
        this.#addedMax = Math.max(ADDED_MAX, 2 * this.#added)
        this.#isComplete = true
        return
      }
    } finally {
      await rows.close()
    }
  }
}

/** Of what both kinds of keys have in common: all but the first code unit. Odd, so that as a step it leads to other bits. */
function hashOf(row: DataKey | EngineKey): number {
  const hash = fnv1a(row, undefined, 1) | 0
  return mixed(hash) | 1
}

function mixed(hash: number): number {
  const half = Math.imul(hash ^ (hash >>> 16), 0x7feb352d)
  const whole = Math.imul(half ^ (half >>> 15), 0x846ca68b)
  return whole ^ (whole >>> 16)
}
