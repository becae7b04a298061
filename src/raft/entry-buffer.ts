/**
 * The in-memory tail of `RaftLog`: a sliding window of consecutive entries. It supports appending, truncating a
 * conflicting suffix, and dropping a prefix. `RaftLog` tracks which entries are durable and committed.
 */
import { assert } from '../base/index.ts'
import { entryBytes } from './entry.ts'
import type { Entry } from './types.ts'

export class EntryBuffer {
  #entries: Entry[] = []
  /** Dropped slots at the front of `#entries`. Invariant: zero, or fewer than the live slots. */
  #dropped = 0
  #start: number
  #bytes = 0

  constructor(start: number) {
    this.#start = start
  }

  /** Index of the first buffered entry, or of the next entry if the buffer is empty. */
  get start(): number {
    return this.#start
  }

  /** One past the last buffered entry. */
  get end(): number {
    return this.#start + this.#entries.length - this.#dropped
  }

  get bytes(): number {
    return this.#bytes
  }

  at(index: number): Entry {
    const entry = this.#entries[this.#dropped + index - this.#start]
    if (entry === undefined) assert(false, `entry ${index} is outside [${this.#start}, ${this.end})`)
    return entry
  }

  /** Returns the entries in [low, high). */
  slice(low: number, high: number): readonly Entry[] {
    if (low < this.#start || high > this.end)
      assert(false, `[${low}, ${high}) is outside [${this.#start}, ${this.end})`)
    const shift = this.#dropped - this.#start
    return this.#entries.slice(low + shift, high + shift)
  }

  /** Appends `entries`, starting at array position `from`. */
  push(entries: readonly Entry[], from: number): void {
    for (let i = from; i < entries.length; i++) {
      const entry = entries[i] as Entry
      this.#entries.push(entry)
      this.#bytes += entryBytes(entry)
    }
  }

  /** Removes the entries at and after `index`. An index before the start becomes the new start. */
  truncate(index: number): void {
    if (index <= this.#start) {
      this.reset(index)
      return
    }
    for (let i = index; i < this.end; i++) this.#bytes -= entryBytes(this.at(i))
    this.#entries.length = index - this.#start + this.#dropped
  }

  /** Drops the entries before `index`. Amortised O(1): the array is copied only when half of it is unused. */
  dropBefore(index: number): void {
    const start = Math.min(index, this.end)
    if (start <= this.#start) return
    for (let i = this.#start; i < start; i++) this.#bytes -= entryBytes(this.at(i))
    this.#dropped += start - this.#start
    this.#start = start
    if (this.#dropped * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#dropped)
      this.#dropped = 0
    }
  }

  reset(start: number): void {
    this.#entries = []
    this.#dropped = 0
    this.#start = start
    this.#bytes = 0
  }
}
