/**
 * Selects the shards of a hot store that load balancing should try to move. It uses a single top-k pass instead of
 * sorting, because a round handles many stores with up to thousands of shards each.
 */
import type { HeatDimension } from '../heat.ts'
import { type IndexedShard, type IndexedStore, isMovable } from '../index-entries.ts'

/** Shards sampled per store and round. Later rounds sample the others. */
const SCANNED_MAX = 1024
/** The number of candidates returned. */
const SEARCHED_MAX = 16

/**
 * Returns candidates in order of preference: shards that remove the whole excess, smallest first, then the others,
 * largest first. Some of the others are always included, because the first kind may be too busy for every target.
 */
export function hotShardCandidates(
  store: IndexedStore,
  dimension: HeatDimension,
  excess: number,
  round: number,
): readonly IndexedShard[] {
  const sufficient = new Best((a, b) => a[dimension] - b[dimension] || a.shard.id - b.shard.id)
  const others = new Best((a, b) => b[dimension] - a[dimension] || a.shard.id - b.shard.id)
  const offer = (entry: IndexedShard): void => {
    const load = entry[dimension]
    if (load > 0) (load >= excess ? sufficient : others).offer(entry)
  }
  const sets = dimension === 'writes' ? [store.followed, store.led] : [store.led]
  // Sample both sets proportionally. Oversampling leaders would move them away for write load that followers cause.
  const part = SCANNED_MAX / sets.reduce((sum, { size }) => sum + size, 1)
  for (const set of sets) set.visitSome(Math.ceil(set.size * Math.min(1, part)), round, offer)
  return inOrder(sufficient.found, others.found)
}

/** Reorders the candidates after a move has reduced the excess. */
export function reorderCandidates(
  shards: readonly IndexedShard[],
  dimension: HeatDimension,
  excess: number,
): readonly IndexedShard[] {
  const movable = shards.filter(isMovable).sort((a, b) => b[dimension] - a[dimension] || a.shard.id - b.shard.id)
  const sufficient = movable.filter((entry) => entry[dimension] >= excess).reverse()
  return inOrder(sufficient, movable.slice(sufficient.length))
}

function inOrder(sufficient: readonly IndexedShard[], others: readonly IndexedShard[]): readonly IndexedShard[] {
  const preferred = sufficient.slice(0, Math.max(SEARCHED_MAX / 2, SEARCHED_MAX - others.length))
  return [...preferred, ...others.slice(0, SEARCHED_MAX - preferred.length)]
}

/** Keeps the best `SEARCHED_MAX` movable shards, best first. */
class Best {
  readonly found: IndexedShard[] = []
  readonly #compare: (a: IndexedShard, b: IndexedShard) => number

  constructor(compare: (a: IndexedShard, b: IndexedShard) => number) {
    this.#compare = compare
  }

  offer(entry: IndexedShard): void {
    const { found } = this
    const last = found[SEARCHED_MAX - 1]
    // The comparison is cheaper than `isMovable` and rejects most shards.
    if ((last !== undefined && this.#compare(entry, last) >= 0) || !isMovable(entry)) return
    if (last !== undefined) found.pop()
    let index = found.length
    while (index > 0 && this.#compare(entry, found[index - 1] as IndexedShard) < 0) index--
    found.splice(index, 0, entry)
  }
}
