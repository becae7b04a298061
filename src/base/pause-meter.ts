/**
 * Measures the pauses of this process, so that they count against the requests that waited for it.
 *
 * A request carries a timeout, because clocks differ between machines, and a timeout starts when the request is read.
 * A process that is stopped, swapped out or blocked reads its requests late. It could then start a write whose caller
 * has timed out and written a newer value through another process.
 *
 * 1. A timer is due every 250 ms. If it is late, the process has been paused for at least that long.
 * 2. The timer or the first request notices the pause, because either can run first.
 * 3. Until the owner has read its backlog, each request may have waited for the whole pause. Later ones have not.
 *
 * The result is never longer than a pause that has happened, and at most 350 ms shorter. Pauses are not added up: the
 * sockets are read between them, and an overloaded process would otherwise reject everything.
 */
import { alignedDelayMs, type Clock, type Timer } from './clock.ts'

/** Shares the wake-ups of an idle process with the measurement of its event loop delay. */
const INTERVAL_MS = 250
/** A timer of a busy process is often this late. */
const LATE_MS = 100

export class PauseMeter {
  /** The sum of all pauses that have been noticed. */
  totalMs = 0
  readonly #clock: Clock
  readonly #readBacklog: () => Promise<void>
  /** The durations of the pauses whose backlog is being read. */
  readonly #pauses: number[] = []
  #longestMs = 0
  #dueMs = Number.POSITIVE_INFINITY
  #timer: Timer | undefined

  /** `readBacklog` resolves once the requests that had been sent before its call have been read. */
  constructor(clock: Clock, readBacklog: () => Promise<void>) {
    this.#clock = clock
    this.#readBacklog = readBacklog
  }

  start(): void {
    const nowMs = this.#clock.nowMs()
    this.pausedMs(nowMs)
    const delayMs = alignedDelayMs(this.#clock, INTERVAL_MS)
    this.#dueMs = nowMs + delayMs
    this.#timer = this.#clock.after(delayMs, () => this.start())
  }

  stop(): void {
    this.#timer?.cancel()
    this.#dueMs = Number.POSITIVE_INFINITY
  }

  /** The duration of the pause for which a request that is read at `nowMs` may have waited, or 0. */
  pausedMs(nowMs: number): number {
    if (nowMs - this.#dueMs > LATE_MS) {
      const durationMs = nowMs - this.#dueMs
      this.#dueMs = nowMs
      this.totalMs += durationMs
      void this.#countUntilRead(durationMs)
    }
    return this.#longestMs
  }

  async #countUntilRead(durationMs: number): Promise<void> {
    this.#pauses.push(durationMs)
    this.#longestMs = Math.max(this.#longestMs, durationMs)
    await this.#readBacklog()
    this.#pauses.splice(this.#pauses.indexOf(durationMs), 1)
    this.#longestMs = Math.max(0, ...this.#pauses)
  }
}
