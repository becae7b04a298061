import { CLOCK_RATE_RATIO_MAX, type Clock, type ClusterTime, SuspendAwareClock } from '../../base/index.ts'
import type { StoreTime } from '../../protocol/index.ts'

/**
 * A store's bounds on cluster time, from the last heartbeat response. The driver read its clock between the request and
 * the response, so the lower bound counts from the response and the upper bound from the request. They widen with the
 * maximum clock drift.
 *
 * A suspension leaves the lower bound too low, which is safe for expiry. The upper bound must include it, but a forward
 * jump of the wall clock looks the same and would extend new TTLs. After a long suspension, the upper bound is
 * therefore unavailable until the next response.
 */

/** Limits how long a clock jump or a deposed driver can affect the lower bound. */
export const FRESH_MS = 3_000
/** A store that uses cluster time refreshes it within this period. */
const USED_MS = 10_000

/** The most that a wall-clock jump can extend a TTL. */
const SLEPT_MS_MAX = 5_000

interface Word {
  readonly ms: number
  /** On `SuspendAwareClock`. */
  readonly askedMs: number
  readonly heardMs: number
  /** On the monotonic clock. */
  readonly heardAtMs: number
  /** The total suspension time. */
  readonly sleptMs: number
}

export class ClusterClock implements ClusterTime {
  readonly #clock: Clock
  readonly #passed: SuspendAwareClock
  #word: Word | undefined
  #usedMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
    this.#passed = new SuspendAwareClock(clock)
  }

  low(): number | undefined {
    this.#usedMs = this.#clock.nowMs()
    const word = this.#word
    if (word === undefined || this.#passed.nowMs() - word.heardMs >= FRESH_MS) return undefined
    return this.#low(word)
  }

  high(): number | undefined {
    this.#usedMs = this.#clock.nowMs()
    const word = this.#word
    return word === undefined || this.#sleptMs - word.sleptMs >= SLEPT_MS_MAX ? undefined : this.#high(word)
  }

  get #sleptMs(): number {
    return this.#passed.nowMs() - this.#clock.nowMs()
  }

  #low({ ms, heardAtMs }: Word): number {
    return Math.floor(ms + (this.#clock.nowMs() - heardAtMs) / CLOCK_RATE_RATIO_MAX)
  }

  #high({ ms, askedMs }: Word): number {
    return Math.ceil(ms + (this.#passed.nowMs() - askedMs) * CLOCK_RATE_RATIO_MAX)
  }

  /** The timestamp to take before a request and pass to `heard`. */
  get askedMs(): number {
    return this.#passed.nowMs()
  }

  /** For a heartbeat. */
  get report(): StoreTime {
    const word = this.#word
    return {
      isUsed: this.#clock.nowMs() - this.#usedMs < USED_MS,
      bounds: word && { low: this.#low(word), high: this.#high(word) },
    }
  }

  /** `ms` is undefined if the driver has not established cluster time. */
  heard(ms: number | undefined, askedMs: number): void {
    const heardMs = this.#passed.nowMs()
    // A delay this long means that the machine was suspended meanwhile.
    if (ms === undefined || heardMs - askedMs >= SLEPT_MS_MAX) return
    this.#word = { ms, askedMs, heardMs, heardAtMs: this.#clock.nowMs(), sleptMs: this.#sleptMs }
  }
}
