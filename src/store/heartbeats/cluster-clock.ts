import { CLOCK_RATE_RATIO_MAX, type Clock, type ClusterTime, SuspendAwareClock } from '../../base/index.ts'
import type { StoreTime } from '../../protocol/index.ts'
import type { SharedTime } from '../liveness/store-liveness.ts'

/**
 * A store's bounds on cluster time, from the last heartbeat response. The driver read its clock between the request and
 * the response, so the lower bound counts from the response and the upper bound from the request. They widen with the
 * maximum clock drift.
 *
 * A suspension leaves the lower bound too low, which is safe for expiry. The upper bound must include it, but a forward
 * jump of the wall clock looks the same and would extend new TTLs. After a long suspension, the upper bound is
 * therefore unavailable until the next response.
 *
 * A pause that stops both clocks leaves the upper bound too low, so that new TTLs would expire early. Only other
 * machines can reveal it. Peers therefore send their lower bounds with each request for support, and the upper bound is
 * raised to them. A peer's clock that has jumped looks the same, so its effect is confined:
 *
 * - A raise is never reported or passed on. The driver detects a jump of its own clock by the reported bounds.
 * - It does not affect the lower bound, so it cannot expire a key.
 * - It ends with the response to the next request. Until then, a large one counts as a long suspension.
 */

/** Limits how long a clock jump or a deposed driver can affect the lower bound. */
export const FRESH_MS = 3_000
/** A store that uses cluster time refreshes it within this period. */
const USED_MS = 10_000

/** The most that a jump of the wall clock or of a peer's clock can extend a TTL. */
const SLEPT_MS_MAX = 5_000

interface TimeSample {
  readonly ms: number
  /** On `SuspendAwareClock`. */
  readonly requestedMs: number
  readonly receivedMs: number
  /** On the monotonic clock. */
  readonly receivedAtMs: number
  /** The total suspension time. */
  readonly sleptMs: number
  /** Time that has passed according to peers, but on no local clock. */
  missedMs: number
}

export class ClusterClock implements ClusterTime, SharedTime {
  readonly #clock: Clock
  readonly #suspendAwareClock: SuspendAwareClock
  #sample: TimeSample | undefined
  /** The last time from a peer that raised the upper bound, and its arrival on `SuspendAwareClock`. */
  #raise: { readonly lowMs: number; readonly receivedMs: number } | undefined
  #usedMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
    this.#suspendAwareClock = new SuspendAwareClock(clock)
  }

  low(): number | undefined {
    this.#usedMs = this.#clock.nowMs()
    return this.lowForPeers()
  }

  lowForPeers(): number | undefined {
    const sample = this.#sample
    if (sample === undefined || this.#suspendAwareClock.nowMs() - sample.receivedMs >= FRESH_MS) return undefined
    return this.#low(sample)
  }

  high(): number | undefined {
    this.#usedMs = this.#clock.nowMs()
    const sample = this.#sample
    if (sample === undefined || this.#sleptMs - sample.sleptMs + sample.missedMs >= SLEPT_MS_MAX) return undefined
    return this.#high(sample) + sample.missedMs
  }

  observePeer(lowMs: number): void {
    const sample = this.#sample
    if (sample === undefined) return
    const missedMs = lowMs - this.#high(sample)
    if (missedMs <= sample.missedMs) return
    sample.missedMs = missedMs
    this.#raise = { lowMs, receivedMs: this.#suspendAwareClock.nowMs() }
  }

  get #sleptMs(): number {
    return this.#suspendAwareClock.nowMs() - this.#clock.nowMs()
  }

  #low({ ms, receivedAtMs }: TimeSample): number {
    return Math.floor(ms + (this.#clock.nowMs() - receivedAtMs) / CLOCK_RATE_RATIO_MAX)
  }

  /** By the local clocks alone. */
  #high({ ms, requestedMs }: TimeSample): number {
    return Math.ceil(ms + (this.#suspendAwareClock.nowMs() - requestedMs) * CLOCK_RATE_RATIO_MAX)
  }

  /** The timestamp to take before a request and pass to `observe`. */
  get requestedMs(): number {
    return this.#suspendAwareClock.nowMs()
  }

  /** For a heartbeat. */
  get report(): StoreTime {
    const sample = this.#sample
    return {
      isUsed: this.#clock.nowMs() - this.#usedMs < USED_MS,
      bounds: sample && { low: this.#low(sample), high: this.#high(sample) },
    }
  }

  /** `ms` is undefined if the driver has not established cluster time. */
  observe(ms: number | undefined, requestedMs: number): void {
    const receivedMs = this.#suspendAwareClock.nowMs()
    // A delay this long means that the machine was suspended meanwhile.
    if (ms === undefined || receivedMs - requestedMs >= SLEPT_MS_MAX) return
    this.#sample = {
      ms,
      requestedMs,
      receivedMs,
      receivedAtMs: this.#clock.nowMs(),
      sleptMs: this.#sleptMs,
      missedMs: 0,
    }
    // The response may date from before the pause that a peer has revealed meanwhile.
    if (this.#raise !== undefined && this.#raise.receivedMs > requestedMs) this.observePeer(this.#raise.lowMs)
  }
}
