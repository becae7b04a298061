/**
 * Estimates how long the undo log takes to save the pre-images of a write. That ranges from microseconds, if the tables
 * are cached or the pre-image exists, to a disk read, and can change at any time.
 */

/** A measurement counts half after this much further saving. */
const HALF_LIFE_MS = 150
/** Added to the counts, so that the fixed cost of a small batch is not taken for a slow disk. */
const PRIOR_KEYS = 64
/** A measurement counts for at most this long, or as long as the previous one, so that one stall is not a slow disk. */
const ISOLATED_MS_MAX = 100
/**
 * Each read also waits for a turn of the event loop, so a busy loop makes a fast disk look slow. That delay ends when
 * writers have to wait. It still counts a little, because a loop that is never idle also hides a slow disk.
 */
const BUSY_WEIGHT = 1 / 8

/** The clock of all measurements. It runs at full speed only while the event loop is idle. */
export function diskClockMs(): number {
  return BUSY_WEIGHT * performance.now() + (1 - BUSY_WEIGHT) * performance.eventLoopUtilization().idle
}

export class SaveCost {
  #ms = 0
  #keys = 0
  #coveredKeys = 0
  #previousMs = 0

  /** The average over all written keys. */
  get msPerKey(): number {
    return this.#ms / (this.#keys + PRIOR_KEYS)
  }

  /** The average over the keys that a snapshot covers. */
  get msPerCoveredKey(): number {
    return this.#ms / (this.#coveredKeys + PRIOR_KEYS)
  }

  record(keys: number, coveredKeys: number, measuredMs: number): void {
    const ms = Math.min(measuredMs, Math.max(ISOLATED_MS_MAX, this.#previousMs))
    this.#previousMs = measuredMs
    const weight = 0.5 ** (ms / HALF_LIFE_MS)
    this.#ms = weight * this.#ms + ms
    this.#keys = weight * this.#keys + keys
    this.#coveredKeys = weight * this.#coveredKeys + coveredKeys
  }
}
