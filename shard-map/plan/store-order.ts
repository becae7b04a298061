/**
 * A list of stores sorted by a score. When one score changes, that store is repositioned without sorting again. Ties
 * are broken by id, so the order is deterministic.
 */
import type { IndexedStore } from './index-entries.ts'

export class StoreOrder {
  readonly #rank: (store: IndexedStore) => number
  readonly #rankOf = new Map<IndexedStore, number>()
  /** Sorted ascending. `#ranks` is the parallel array of scores. */
  readonly #stores: IndexedStore[]
  readonly #ranks: number[]

  constructor(stores: Iterable<IndexedStore>, rank: (store: IndexedStore) => number) {
    this.#rank = rank
    const ranked = Array.from(stores, (store) => ({ store, rank: rank(store) }))
    ranked.sort((a, b) => compare(a.rank, a.store, b.rank, b.store))
    this.#stores = ranked.map(({ store }) => store)
    this.#ranks = ranked.map((each) => each.rank)
    for (const each of ranked) this.#rankOf.set(each.store, each.rank)
  }

  /** From the lowest rank to the highest. */
  get ascending(): readonly IndexedStore[] {
    return this.#stores
  }

  /** Recomputes a store's score and position. Ignores stores that are not in the list. */
  update(store: IndexedStore): void {
    const before = this.#rankOf.get(store)
    if (before === undefined) return
    const rank = this.#rank(store)
    if (before === rank) return
    const from = this.#positionOf(store, before)
    this.#stores.splice(from, 1)
    this.#ranks.splice(from, 1)
    const to = this.#positionOf(store, rank)
    this.#stores.splice(to, 0, store)
    this.#ranks.splice(to, 0, rank)
    this.#rankOf.set(store, rank)
  }

  /** Binary search for the store's position or insertion point. */
  #positionOf(store: IndexedStore, rank: number): number {
    let low = 0
    let high = this.#stores.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compare(this.#ranks[middle] as number, this.#stores[middle] as IndexedStore, rank, store) < 0)
        low = middle + 1
      else high = middle
    }
    return low
  }
}

function compare(rank: number, store: IndexedStore, otherRank: number, other: IndexedStore): number {
  const difference = rank - otherRank
  // The difference of two infinite scores is NaN. Treat them as equal.
  if (difference !== 0 && !Number.isNaN(difference)) return difference
  return store.id < other.id ? -1 : store.id > other.id ? 1 : 0
}
