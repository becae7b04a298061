/**
 * Committed entries of one replica that wait to be applied, in order. `epoch` changes when the queue is cleared, so that what
 * a fetch for the old entries brings later is ignored.
 */
import type { Entry } from '../../raft/index.ts'

const NO_ENTRIES: readonly Entry[] = []

export class ApplyQueue {
  #entries = NO_ENTRIES
  #head = 0
  #committedMs = 0
  /** A fetch for the entries at the head is under way. */
  fetching = false
  epoch = 0

  push(entries: readonly Entry[], nowMs: number): void {
    if (this.#head === this.#entries.length) {
      this.#entries = entries
      this.#head = 0
    } else {
      this.#entries = this.#entries.slice(this.#head).concat(entries)
      this.#head = 0
    }
    this.#committedMs = nowMs
  }

  get isEmpty(): boolean {
    return this.#head === this.#entries.length
  }

  get length(): number {
    return this.#entries.length - this.#head
  }

  /** When the newest entries were handed out as committed. */
  get committedMs(): number {
    return this.#committedMs
  }

  at(position: number): Entry {
    return this.#entries[this.#head + position] as Entry
  }

  drop(count: number): void {
    this.#head += count
    if (this.#head < this.#entries.length) return
    // Entries point into the frames that brought them, which a shard that goes quiet would keep for ever.
    this.#entries = NO_ENTRIES
    this.#head = 0
  }

  clear(): void {
    this.#entries = NO_ENTRIES
    this.#head = 0
    this.fetching = false
    this.epoch++
  }
}
