/** The load that one token causes on this gateway, and its rate limit. */

export class TokenUsage {
  operations = 0
  receivedBytes = 0
  sentBytes = 0
  /** Failed requests, except missing keys and failed conditions. */
  errors = 0
  /** The admission slots that it holds. */
  inflight = 0
}

/** Routes that renew or end a lease. They have their own buckets, so that a throttled tenant keeps its work. */
export const LEASE_ROUTE = /\/(renew|release|done|give-back|fail|keep-defaults|abandon)$/

/** A token bucket that holds one second of operations. A batch may overdraw it, which delays later requests. */
export class RateLimit {
  readonly perSecond: number
  #credit: number
  #refilledMs = Number.NEGATIVE_INFINITY

  constructor(perSecond: number) {
    this.perSecond = perSecond
    this.#credit = perSecond
  }

  /** Returns false, and takes nothing, if the bucket is empty. */
  take(operations: number, nowMs: number): boolean {
    this.#credit = Math.min(this.perSecond, this.#credit + ((nowMs - this.#refilledMs) * this.perSecond) / 1000)
    this.#refilledMs = nowMs
    if (this.#credit <= 0) return false
    this.#credit -= operations
    return true
  }

  /** How long the bucket stays empty after the last `take`. */
  get debtSeconds(): number {
    return Math.max(1, Math.ceil(-this.#credit / this.perSecond))
  }

  /** The whole operations that remained after the last `take`. */
  get remaining(): number {
    return Math.max(0, Math.floor(this.#credit))
  }

  /** Takes operations that have already been performed, even from an empty bucket. */
  charge(operations: number): void {
    this.#credit -= operations
  }

  refund(): void {
    this.#credit++
  }
}
