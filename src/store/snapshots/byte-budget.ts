import type { Clock } from '../../base/index.ts'

/**
 * A bandwidth limiter shared by snapshot transfers. A transfer reserves each chunk in advance and waits for the
 * returned delay. Unused reservations, at most one chunk per transfer, are not refunded.
 */
export class ByteBudget {
  readonly #clock: Clock
  #bytesPerSecond = Number.POSITIVE_INFINITY
  #freeMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get bytesPerSecond(): number {
    return this.#bytesPerSecond
  }

  /** The rate must be positive. Existing reservations are unaffected. */
  set bytesPerSecond(bytesPerSecond: number) {
    this.#bytesPerSecond = bytesPerSecond
  }

  /** Reserves `bytes` after all earlier reservations, and returns the delay in milliseconds before they may be sent. */
  reserve(bytes: number): number {
    const nowMs = this.#clock.nowMs()
    const startMs = Math.max(nowMs, this.#freeMs)
    this.#freeMs = startMs + (bytes * 1000) / this.#bytesPerSecond
    return startMs - nowMs
  }
}

/** A store's separate bandwidth limits for outgoing and incoming snapshots. */
export class SnapshotBudgets {
  readonly out: ByteBudget
  readonly in: ByteBudget

  constructor(clock: Clock) {
    this.out = new ByteBudget(clock)
    this.in = new ByteBudget(clock)
  }

  limit(bytesPerSecond: number): void {
    for (const budget of [this.out, this.in]) budget.bytesPerSecond = bytesPerSecond
  }
}
