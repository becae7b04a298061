/**
 * Memoises the states visited by the linearizability search, with the unknown writes consumed on the way. A state is
 * pruned if it was visited with a subset of those writes, because an unused unknown write may always be omitted.
 * Otherwise, the number of states would be exponential in the unknown writes.
 */
export class TriedStates {
  /** The minimal sets per state. */
  readonly #usedBy = new Map<string, readonly bigint[]>()

  /** Whether `state` was visited with a subset of `used`. If not, records the visit. */
  wasTried(state: string, used: bigint): boolean {
    const known = this.#usedBy.get(state)
    if (known === undefined) {
      this.#usedBy.set(state, [used])
      return false
    }
    if (known.some((before) => (before & used) === before)) return true
    this.#usedBy.set(state, [...known.filter((before) => (before & used) !== used), used])
    return false
  }
}
