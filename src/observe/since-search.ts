/**
 * Finds the first history entry at or after a given time, tolerating clock changes. Entries are in append order, but
 * their wall-clock timestamps need not be. The search scans from the oldest entry, and everything after the first match
 * is included regardless of its timestamp.
 */
export class SinceSearch<Place> {
  readonly #sinceMs: number
  readonly #nowMs: number
  #place: Place | undefined

  /** Both times are in Unix milliseconds. */
  constructor(sinceMs: number, nowMs: number) {
    this.#sinceMs = sinceMs
    this.#nowMs = nowMs
  }

  /** The start position found so far, or undefined if no entry matches yet. */
  get place(): Place | undefined {
    return this.#place
  }

  /** Call this for each entry, oldest first. Returns true once `place` is final. */
  visit(place: Place, wallMs: number): boolean {
    if (wallMs < this.#sinceMs) {
      this.#place = undefined
      return false
    }
    // A future timestamp means that the clock was ahead, so later entries decide. If there are none, it counts as
    // recent.
    this.#place ??= place
    return wallMs <= this.#nowMs
  }
}
