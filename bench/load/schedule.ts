/**
 * The open-loop schedule: operation i is due at `start + i / rate`. Measuring latency from that time avoids coordinated
 * omission (Tene, "How NOT to Measure Latency", 2013).
 */
import { assert } from '../../src/base/index.ts'

export class Schedule {
  readonly #startMs: number
  readonly #intervalMs: number
  #issued = 0

  constructor(startMs: number, ratePerSecond: number) {
    assert(ratePerSecond > 0, `the rate ${ratePerSecond} must be positive`)
    this.#startMs = startMs
    this.#intervalMs = 1000 / ratePerSecond
  }

  nextDueMs(): number {
    return this.#startMs + this.#issued * this.#intervalMs
  }

  isDue(nowMs: number): boolean {
    return this.nextDueMs() <= nowMs
  }

  /** Consumes the next operation and returns its due time. */
  take(): number {
    const dueMs = this.nextDueMs()
    this.#issued++
    return dueMs
  }
}
