/** A clock for synchronous code, in which time and `soon` callbacks advance only when the test says so. */
import type { Clock, Timer } from '../../../src/base/index.ts'

/** Timers fire by deadline, then by creation order. */
export class VirtualClock implements Clock {
  #nowMs = 0
  #soon: (() => void)[] = []
  /** How many timers have fired: each wakes a process. */
  fired = 0
  #timers: { readonly dueMs: number; readonly run: () => void; isCancelled: boolean }[] = []

  nowMs(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return 1_700_000_000_000 + this.#nowMs
  }

  after(delayMs: number, run: () => void): Timer {
    const timer = { dueMs: this.#nowMs + delayMs, run, isCancelled: false }
    this.#timers.push(timer)
    return {
      cancel: () => {
        timer.isCancelled = true
      },
    }
  }

  soon(run: () => void): void {
    this.#soon.push(run)
  }

  /** Drains the `soon` queue without advancing time. */
  settle(): void {
    while (this.#soon.length > 0) {
      const batch = this.#soon
      this.#soon = []
      for (const run of batch) run()
    }
  }

  /** Advances time from timer to timer. */
  advance(byMs: number): void {
    const untilMs = this.#nowMs + byMs
    this.settle()
    for (;;) {
      this.#timers = this.#timers.filter((timer) => !timer.isCancelled)
      const next = this.#timers.reduce((a, b) => (b.dueMs < a.dueMs ? b : a), {
        dueMs: Number.POSITIVE_INFINITY,
      } as never)
      if (!(next.dueMs <= untilMs)) break
      this.#timers.splice(this.#timers.indexOf(next), 1)
      this.#nowMs = Math.max(this.#nowMs, next.dueMs)
      this.fired++
      next.run()
      this.settle()
    }
    this.#nowMs = untilMs
  }

  /** Advances time from timer to timer until `isDone`. Throws if that takes it beyond `limitMs`. */
  runUntil(isDone: () => boolean, limitMs: number): void {
    for (this.settle(); !isDone();) {
      const dueMs = this.#timers.reduce((first, timer) => Math.min(first, timer.dueMs), Number.POSITIVE_INFINITY)
      if (this.#timers.length === 0 || dueMs > limitMs) throw new Error(`not done at ${this.#nowMs} ms`)
      this.advance(Math.max(0, dueMs - this.#nowMs))
    }
  }

  /** Simulates a process pause: all expired timers fire late, at the same time. */
  pause(forMs: number): void {
    this.#nowMs += forMs
  }
}
