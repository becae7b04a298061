/**
 * Estimates how long the undo log takes to save the pre-images of a write. That ranges from microseconds, if the tables
 * are cached or the pre-image exists, to a disk read, and can change at any time.
 */

/** A measurement counts half after this much further saving. */
const HALF_LIFE_MS = 150
/** Added to the counts, so that the fixed cost of a small batch is not taken for a slow disk. */
const PRIOR_KEYS = 64

export class SaveCost {
  #ms = 0
  #keys = 0
  #coveredKeys = 0

  /** The average over all written keys. */
  get msPerKey(): number {
    return this.#ms / (this.#keys + PRIOR_KEYS)
  }

  /** The average over the keys that a snapshot covers. */
  get msPerCoveredKey(): number {
    return this.#ms / (this.#coveredKeys + PRIOR_KEYS)
  }

  record(keys: number, coveredKeys: number, ms: number): void {
    const weight = 0.5 ** (ms / HALF_LIFE_MS)
    this.#ms = weight * this.#ms + ms
    this.#keys = weight * this.#keys + keys
    this.#coveredKeys = weight * this.#coveredKeys + coveredKeys
  }
}
