import { assert } from '../../base/index.ts'
import type { Call } from './call.ts'

/**
 * A replica's pending writes. They are queued until the loop proposes them, and then tracked by log index. Entries are
 * applied in order, so writes complete in order.
 */
interface Proposed {
  readonly index: number
  readonly term: number
  readonly call: Call
}

export class WaitingWrites {
  #queued: Call[] = []
  /** Writes held back by `DeferredWrites`. Allocated lazily, because most replicas never have any. */
  #deferred: Call[] | undefined
  #proposed: Proposed[] = []
  /** Position of the oldest pending proposal. The array is trimmed in batches. */
  #head = 0

  get size(): number {
    return this.#queued.length + (this.#deferred?.length ?? 0) + this.#proposed.length - this.#head
  }

  get hasQueued(): boolean {
    return this.#queued.length > 0
  }

  /** Whether a write that is proposed and not yet applied passes the test. */
  hasProposed(test: (call: Call) => boolean): boolean {
    return this.#proposed.some(({ call }, position) => position >= this.#head && test(call))
  }

  enqueue(call: Call): void {
    this.#queued.push(call)
  }

  defer(call: Call): void {
    this.#deferred ??= []
    this.#deferred.push(call)
  }

  /** Moves the deferred writes to the front of the queue. */
  resume(): void {
    if (this.#deferred === undefined) return
    this.#queued = this.#deferred.concat(this.#queued)
    this.#deferred = undefined
  }

  takeQueued(): Call[] {
    const queued = this.#queued
    this.#queued = []
    return queued
  }

  /** Indexes must increase within a term. A lower index in a later term means that the log was truncated. */
  proposed(index: number, term: number, call: Call): void {
    const last = this.#proposed.at(-1)
    if (last !== undefined && this.#head < this.#proposed.length && term <= last.term && index <= last.index) {
      assert(false, `write proposed at (${index}, ${term}) after (${last.index}, ${last.term})`)
    }
    this.#proposed.push({ index, term, call })
  }

  /**
   * Returns the call that proposed the applied entry, if it was proposed here. Calls whose entries are now known to
   * have been overwritten are passed to `lost`; they will never be applied. Before a snapshot skips entries, the caller
   * must `remove` all calls, because their outcomes become unknowable.
   */
  applied(index: number, term: number, lost: (call: Call) => void): Call | undefined {
    while (this.#head < this.#proposed.length) {
      const oldest = this.#proposed[this.#head] as Proposed
      if (oldest.index > index && oldest.term >= term) return undefined
      if (oldest.index < index) assert(false, `applied ${index} while the write at ${oldest.index} still waits`)
      this.#advance()
      if (oldest.index === index && oldest.term === term) return oldest.call
      // An entry of another term has its index, or a newer term starts before it, so it cannot be in the log.
      lost(oldest.call)
    }
    return undefined
  }

  /** Removes and returns every call for which `take` returns true. A `proposed` call may still be committed. */
  remove(take: (call: Call) => boolean): { readonly call: Call; readonly proposed: boolean }[] {
    const removed: { call: Call; proposed: boolean }[] = []
    const stays = (call: Call): boolean => {
      if (!take(call)) return true
      removed.push({ call, proposed: false })
      return false
    }
    this.#deferred = this.#deferred?.filter(stays)
    this.#queued = this.#queued.filter(stays)
    if (this.#head > 0) this.#proposed.splice(0, this.#head)
    this.#head = 0
    this.#proposed = this.#proposed.filter(({ call }) => {
      if (!take(call)) return true
      removed.push({ call, proposed: true })
      return false
    })
    return removed
  }

  #advance(): void {
    this.#head++
    if (this.#head === this.#proposed.length) {
      this.#proposed.length = 0
      this.#head = 0
    } else if (this.#head >= 1024) {
      this.#proposed.splice(0, this.#head)
      this.#head = 0
    }
  }
}
