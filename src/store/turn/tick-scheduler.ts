/**
 * Schedules a store's Raft ticks. They are regular while any replica is active. When all replicas are quiescent, ticks
 * are skipped until work is due, because empty turns would dominate the CPU use of an idle store.
 */
import type { Clock, Timer } from '../../base/index.ts'

export interface TickSchedulerOptions {
  readonly clock: Clock
  /** Whether anything needs regular ticks. */
  readonly isAwake: () => boolean
  /** How long ticks can be skipped if nothing becomes active. */
  readonly idleMs: (nowMs: number) => number
  /** Signals a due tick. The owner must soon call `take`, process the tick, and call `handled`. */
  readonly due: () => void
}

export class TickScheduler {
  readonly #options: TickSchedulerOptions
  #tickMs = 0
  #timer: Timer | undefined
  /** Whether the timer is set beyond the regular tick interval. */
  #isSkipping = false
  #isDue = false
  /** The scheduled time of the pending tick. */
  #dueMs = 0
  #stopped = false

  constructor(options: TickSchedulerOptions) {
    this.#options = options
  }

  start(tickMs: number): void {
    this.#tickMs = tickMs
    this.#arm()
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  get isDue(): boolean {
    return this.#isDue
  }

  /** Consumes the pending tick, and returns whether it is more than one interval late. */
  take(nowMs: number): boolean {
    this.#isDue = false
    return nowMs - this.#dueMs > this.#tickMs
  }

  /** Schedules the next tick, now that the remaining work is known. */
  handled(): void {
    if (this.#timer === undefined && !this.#stopped) this.#arm()
  }

  /** Returns to regular ticks because a replica has become active. */
  resume(): void {
    if (!this.#isSkipping || this.#stopped) return
    this.#timer?.cancel()
    this.#arm()
  }

  #arm(): void {
    const { clock, isAwake, idleMs } = this.#options
    const quietMs = isAwake() ? 0 : idleMs(clock.nowMs())
    this.#isSkipping = quietMs > this.#tickMs
    const delayMs = Math.max(this.#tickMs, Math.ceil(quietMs))
    const dueMs = clock.nowMs() + delayMs
    this.#timer = clock.after(delayMs, () => this.#onTimer(dueMs))
  }

  #onTimer(dueMs: number): void {
    if (this.#stopped) return
    const { clock, isAwake, idleMs, due } = this.#options
    this.#timer = undefined
    const isAnyAwake = isAwake()
    const isNeeded = isAnyAwake || idleMs(clock.nowMs()) === 0
    if (isNeeded) {
      if (!this.#isDue) this.#dueMs = dueMs
      this.#isDue = true
      due()
    }
    // In the remaining case, `handled` sets the timer.
    if (isAnyAwake || !isNeeded) this.#arm()
  }
}
