/**
 * A hashed timer wheel. Each slot is a doubly linked list in flat arrays, so arming and disarming allocate nothing. The
 * owner supplies the time and receives the expired indices. Deadlines are rounded up to a slot, so no timer fires
 * early.
 */
import { assert } from '../base/index.ts'

const NONE = -1

export class TimerWheel {
  readonly #slotMs: number
  /**
   * First index of each slot's list. Invariant: an index with deadline tick t is in slot t modulo the number of slots.
   */
  readonly #heads: Int32Array
  readonly #next: Int32Array
  readonly #previous: Int32Array
  /** The tick at which an index is due, or NONE when it is not armed. */
  readonly #deadlines: Float64Array
  /** All timers up to this tick have fired. */
  #tick = 0
  #size = 0

  /** Indices range from 0 to `capacity - 1`. Delays longer than `spanMs` work but cost slightly more. */
  constructor(capacity: number, slotMs: number, spanMs: number) {
    this.#slotMs = slotMs
    this.#heads = new Int32Array(Math.ceil(spanMs / slotMs) + 2).fill(NONE)
    this.#next = new Int32Array(capacity).fill(NONE)
    this.#previous = new Int32Array(capacity).fill(NONE)
    this.#deadlines = new Float64Array(capacity).fill(NONE)
  }

  get size(): number {
    return this.#size
  }

  /** Schedules `index` for `nowMs + delayMs`. */
  arm(index: number, nowMs: number, delayMs: number): void {
    if (this.#deadlines[index] !== NONE) assert(false, `timer ${index} is armed already`)
    if (this.#size === 0) this.#tick = Math.floor(nowMs / this.#slotMs)
    const deadline = Math.max(this.#tick + 1, Math.ceil((nowMs + delayMs) / this.#slotMs))
    const slot = deadline % this.#heads.length
    const head = this.#heads[slot] as number
    this.#next[index] = head
    this.#previous[index] = NONE
    if (head !== NONE) this.#previous[head] = index
    this.#heads[slot] = index
    this.#deadlines[index] = deadline
    this.#size++
  }

  /** Does nothing when `index` is not armed. */
  disarm(index: number): void {
    const deadline = this.#deadlines[index] as number
    if (deadline === NONE) return
    const next = this.#next[index] as number
    const previous = this.#previous[index] as number
    if (previous === NONE) this.#heads[deadline % this.#heads.length] = next
    else this.#next[previous] = next
    if (next !== NONE) this.#previous[next] = previous
    this.#deadlines[index] = NONE
    this.#size--
  }

  /**
   * The next deadline, or Infinity if none is armed. It is never late, and early only for a delay longer than the span.
   */
  nextMs(): number {
    if (this.#size === 0) return Number.POSITIVE_INFINITY
    let tick = this.#tick + 1
    while (this.#heads[tick % this.#heads.length] === NONE) tick++
    return tick * this.#slotMs
  }

  /** Disarms each expired timer and calls `due`, which may arm and disarm timers. */
  advance(nowMs: number, due: (index: number) => void): void {
    const target = Math.floor(nowMs / this.#slotMs)
    // After a long pause, one revolution visits every slot.
    let tick = Math.max(this.#tick, target - this.#heads.length)
    this.#tick = Math.max(this.#tick, target)
    while (tick < target && this.#size > 0) {
      tick++
      const slot = tick % this.#heads.length
      for (let index = this.#firstDue(slot, target); index !== NONE; index = this.#firstDue(slot, target)) {
        this.disarm(index)
        due(index)
      }
    }
  }

  /** Searches from the head each time, because `due` may change the list. */
  #firstDue(slot: number, target: number): number {
    let index = this.#heads[slot] as number
    while (index !== NONE && (this.#deadlines[index] as number) > target) index = this.#next[index] as number
    return index
  }
}
