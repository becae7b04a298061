/**
 * Backpressure for the apply path of `RaftLog`. Committed entries are delivered to the host in pages, and the total
 * size of pages that are delivered but not yet applied is limited.
 */
import type { EntrySlice } from './entry.ts'
import type { Entry } from './types.ts'

interface Page {
  readonly lastIndex: number
  readonly bytes: number
}

export class ApplyingCursor {
  readonly #bytesMax: number
  /** Last index delivered to the host. Invariant: appliedIndex <= takenIndex. */
  #takenIndex: number
  #appliedIndex: number
  /** Pages delivered but not yet applied, oldest first. */
  readonly #pages: Page[] = []
  #bytes = 0
  #isPaused = false

  constructor(appliedIndex: number, bytesMax: number) {
    this.#takenIndex = appliedIndex
    this.#appliedIndex = appliedIndex
    this.#bytesMax = bytesMax
  }

  get takenIndex(): number {
    return this.#takenIndex
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get bytesLeft(): number {
    return this.#bytesMax - this.#bytes
  }

  mayTake(appliableIndex: number): boolean {
    return !this.#isPaused && this.#takenIndex < appliableIndex
  }

  /** Records a delivered page. Pauses delivery if the byte limit is reached or has truncated this page. */
  take(page: EntrySlice, appliableIndex: number): void {
    this.#takenIndex = (page.entries[page.entries.length - 1] as Entry).index
    this.#bytes += page.bytes
    this.#pages.push({ lastIndex: this.#takenIndex, bytes: page.bytes })
    this.#isPaused = this.#bytes >= this.#bytesMax || this.#takenIndex < appliableIndex
  }

  /** Records that entries or a snapshot were applied through `index`, and releases the pages that this covers. */
  finish(index: number): void {
    this.#appliedIndex = Math.max(this.#appliedIndex, index)
    this.#takenIndex = Math.max(this.#takenIndex, this.#appliedIndex)
    let finished = 0
    while (finished < this.#pages.length && (this.#pages[finished] as Page).lastIndex <= index) {
      this.#bytes -= (this.#pages[finished] as Page).bytes
      finished += 1
    }
    if (finished > 0) this.#pages.splice(0, finished)
    this.#isPaused = this.#bytes >= this.#bytesMax
  }
}
