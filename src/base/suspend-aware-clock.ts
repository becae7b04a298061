import type { Clock } from './clock.ts'

/** The maximum ratio between the clock rates of two machines, each of which may drift by 5%. */
export const CLOCK_RATE_RATIO_MAX = 1.05 / 0.95

/** Tolerance for rounding and wall-clock slewing. */
const SLEW_TOLERANCE_MS = 20

/**
 * A monotonic clock that also counts system suspension, for leases and other upper bounds on time.
 *
 * On Linux and macOS the monotonic clock stops during suspension, but the wall clock is correct again before any
 * process runs. Any forward jump of the wall clock is therefore counted as elapsed time. Setting the wall clock forward
 * has the same effect, and safely ends leases early. A VM pause is not detected if the wall clock is not corrected on
 * resume.
 */
export class SuspendAwareClock {
  readonly #clock: Clock
  #aheadMs: number
  #sleptMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#aheadMs = clock.wallMs() - clock.nowMs()
  }

  /** Milliseconds from an arbitrary origin. */
  nowMs(): number {
    const nowMs = this.#clock.nowMs()
    const aheadMs = this.#clock.wallMs() - nowMs
    if (aheadMs - this.#aheadMs > SLEW_TOLERANCE_MS) this.#sleptMs += aheadMs - this.#aheadMs
    // Reset the baseline on every call, so that gradual drift does not count as suspension.
    this.#aheadMs = aheadMs
    return nowMs + this.#sleptMs
  }
}
