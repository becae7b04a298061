import { type Clock, LIMITS } from '../../base/index.ts'
import { BulkPacer } from './bulk-pacer.ts'

/**
 * A bandwidth limiter shared by snapshot transfers. A transfer reserves each chunk in advance and waits for the
 * returned delay. Unused reservations, at most one chunk per transfer, are not refunded.
 */
export class ByteBudget {
  readonly #clock: Clock
  readonly #pacer: BulkPacer | undefined
  #bytesPerSecond = Number.POSITIVE_INFINITY
  #freeMs = 0

  /** `pacer` lowers the rate further while foreground requests are slow. */
  constructor(clock: Clock, pacer?: BulkPacer) {
    this.#clock = clock
    this.#pacer = pacer
  }

  /** Whether the store is known to have no foreground load. */
  get isIdle(): boolean {
    return this.#pacer?.isIdle === true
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
    // The work that a chunk causes depends on its size before compression.
    return Math.max(startMs - nowMs, this.#pacer?.reserve(Math.max(bytes, LIMITS.snapshotChunkBytes)) ?? 0)
  }
}

/** A store's separate bandwidth limits for outgoing and incoming snapshots. */
export class SnapshotBudgets {
  readonly pacer: BulkPacer
  readonly out: ByteBudget
  readonly in: ByteBudget

  constructor(clock: Clock) {
    this.pacer = new BulkPacer(clock)
    this.out = new ByteBudget(clock, this.pacer)
    this.in = new ByteBudget(clock, this.pacer)
  }

  limit(bytesPerSecond: number): void {
    for (const budget of [this.out, this.in]) budget.bytesPerSecond = bytesPerSecond
  }
}
