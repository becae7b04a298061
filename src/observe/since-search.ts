/**
 * Finds the first history entry at or after a given time, tolerating clock changes. Entries are in append order, but
 * their wall-clock timestamps need not be. The search scans from the oldest entry, and everything after the first match
 * is included regardless of its timestamp.
 */
export class SinceSearch<Position> {
  readonly #sinceMs: number
  readonly #nowMs: number
  #position: Position | undefined

  /** Both times are in Unix milliseconds. */
  constructor(sinceMs: number, nowMs: number) {
    this.#sinceMs = sinceMs
    this.#nowMs = nowMs
  }

  /** The start position found so far, or undefined if no entry matches yet. */
  get position(): Position | undefined {
    return this.#position
  }

  /** Call this for each entry, oldest first. Returns true once `position` is final. */
  visit(position: Position, wallMs: number): boolean {
    if (wallMs < this.#sinceMs) {
      this.#position = undefined
      return false
    }
    // A future timestamp means that the clock was ahead, so later entries decide. If there are none, it counts as
    // recent.
    this.#position ??= position
    return wallMs <= this.#nowMs
  }
}
