/** Remembers recent misses by their fingerprints, so that a cache admits only what is read repeatedly (TinyLFU). */

/** Multiplying by it scatters integers over 32 bits. */
const GOLDEN_RATIO = 0x9e3779b1

export class Doorkeeper {
  #fingerprints = new Uint16Array(0)
  #collisions = 0

  /** Also records this miss. About `slots` misses are remembered, and all are forgotten if that doubles or halves. */
  hasMissedBefore(hash: number, slots: number): boolean {
    if (slots > 2 * this.#fingerprints.length || 2 * slots < this.#fingerprints.length)
      this.#fingerprints = new Uint16Array(slots)
    const slot = hash % this.#fingerprints.length
    const fingerprint = (Math.imul(hash, GOLDEN_RATIO) >>> 16) | 1
    const stored = this.#fingerprints[slot]
    if (stored === fingerprint) this.#fingerprints[slot] = 0
    // Half of the collisions keep the earlier key. Two keys that take turns would otherwise shut each other out.
    else if (stored === 0 || Math.imul(++this.#collisions, GOLDEN_RATIO) < 0) this.#fingerprints[slot] = fingerprint
    return stored === fingerprint
  }
}
