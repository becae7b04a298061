import { CLOCK_RATE_RATIO_MAX, type Clock, type ClusterTime, SuspendAwareClock } from '../../base/index.ts'
import type { StoreTime } from '../../protocol/index.ts'

/**
 * The cluster's time as one store knows it, from the placement driver's word in the last answer to a heartbeat: two bounds that move apart until the next one, because its own clock and the
 * driver's may run unequally. It was said after the heartbeat left and before the answer came, so each bound counts from the other end.
 *
 * A machine that slept saw no time pass. That leaves the lower bound too low, which is right for judging what is over. The upper one has to count the sleep (`SuspendAwareClock`); but a wall clock that
 * was set forward looks the same, and what begins by it would last for as long as that was. So after a long sleep nothing begins until the driver has said the time again.
 */

/** A clock that jumps, or a driver that is no more, spoils what is judged by the lower bound for so long at most. */
export const FRESH_MS = 3_000
/** A store that needs the time asks again before that. */
const USED_MS = 10_000

/** What begins may last longer by so much because the wall clock was set. */
const SLEPT_MS_MAX = 5_000

interface Word {
  readonly ms: number
  /** On `SuspendAwareClock`. */
  readonly askedMs: number
  readonly heardMs: number
  /** On the monotonic clock. */
  readonly heardAtMs: number
  /** How long the machine has slept in all. */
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

  /** When the driver is about to be asked: `heard` takes it together with the answer. */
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

  /** Undefined where the driver does not know the time for sure. */
  heard(ms: number | undefined, askedMs: number): void {
    const heardMs = this.#passed.nowMs()
    // No answer takes so long: the machine has slept while it was under way.
    if (ms === undefined || heardMs - askedMs >= SLEPT_MS_MAX) return
    this.#word = { ms, askedMs, heardMs, heardAtMs: this.#clock.nowMs(), sleptMs: this.#sleptMs }
  }
}
