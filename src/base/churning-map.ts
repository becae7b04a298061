/**
 * A map that thousands of entries enter and leave in a second. A plain `Map` is costly there: each hash table that it has outgrown points to the next one and
 * keeps its entries. Once one of them counts as old memory, all later ones, and all that was ever in them, survive every collection of young objects. This one moves
 * to a fresh `Map` now and then, which ends that chain.
 */

/** Few enough that a busy map is replaced several times between two collections. */
const DELETIONS_MIN = 32

export class ChurningMap<Key, Value> {
  #map = new Map<Key, Value>()
  #deletions = 0

  /** All entries, in the order of insertion. Valid until the next `delete`. */
  get current(): ReadonlyMap<Key, Value> {
    return this.#map
  }

  get size(): number {
    return this.#map.size
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key)
  }

  set(key: Key, value: Value): void {
    this.#map.set(key, value)
  }

  delete(key: Key): void {
    if (!this.#map.delete(key)) return
    // No sooner than after as many deletions as there are entries to copy.
    if (++this.#deletions < Math.max(DELETIONS_MIN, this.#map.size)) return
    this.#deletions = 0
    const fresh = new Map<Key, Value>()
    for (const [each, value] of this.#map) fresh.set(each, value)
    this.#map = fresh
  }
}
