/**
 * Finds a chain of leadership transfers from an overloaded store to an underloaded one with which it shares no shard.
 * Each intermediate store gains one leader and loses one. The breadth-first search is bidirectional, because a
 * one-sided search of a thousand stores would visit most of them before finding one of the few targets.
 */
import type { IndexedShard, IndexedStore } from '../index-entries.ts'

export interface Transfer {
  readonly entry: IndexedShard
  readonly from: IndexedStore
  readonly to: IndexedStore
}

export interface PathSearch {
  readonly source: IndexedStore
  /** The path may end at any of these stores. */
  readonly targets: readonly IndexedStore[]
  /** Lists possible transfers from the store to stores that satisfy `isWanted`. */
  readonly outOf: (store: IndexedStore, isWanted: (to: IndexedStore) => boolean) => Iterable<Transfer>
  /** Lists possible transfers to the store from stores that satisfy `isWanted`. */
  readonly into: (store: IndexedStore, isWanted: (from: IndexedStore) => boolean) => Iterable<Transfer>
}

/** The maximum number of transfers in a path. */
const HOPS_MAX = 4
/** The maximum number of stores expanded on each side of a search. */
const EXPANDED_MAX = 12

/** Returns a shortest path, starting at the source, or undefined if none is found within the limits. */
export function shortestPath(search: PathSearch): readonly Transfer[] | undefined {
  const forward: Side = { reachedBy: new Map([[search.source, undefined]]), frontier: [search.source], expanded: 0 }
  const backward: Side = {
    reachedBy: new Map(search.targets.map((recipient) => [recipient, undefined])),
    frontier: search.targets,
    expanded: 0,
  }
  for (let hops = 0; hops < HOPS_MAX; hops++) {
    const isForwards = hops % 2 === 0
    const meetingPoint = isForwards
      ? expand(forward, backward, search.outOf, headOf)
      : expand(backward, forward, search.into, tailOf)
    if (meetingPoint === undefined) continue
    return [...pathTo(meetingPoint, forward, tailOf).reverse(), ...pathTo(meetingPoint, backward, headOf)]
  }
  return undefined
}

/** The state of one side of the search. */
interface Side {
  /** Visited stores and the transfer by which each was reached; undefined for the starting stores. */
  readonly reachedBy: Map<IndexedStore, Transfer | undefined>
  /** The stores reached by the last expansion. */
  frontier: readonly IndexedStore[]
  expanded: number
}

function headOf({ to }: Transfer): IndexedStore {
  return to
}

function tailOf({ from }: Transfer): IndexedStore {
  return from
}

/** Expands the frontier by one hop. Returns the store at which the two sides meet, if any. */
function expand(
  side: Side,
  other: Side,
  transfers: PathSearch['outOf'],
  next: (transfer: Transfer) => IndexedStore,
): IndexedStore | undefined {
  const edge: IndexedStore[] = []
  for (const store of side.frontier) {
    if (side.expanded >= EXPANDED_MAX) break
    side.expanded++
    for (const transfer of transfers(store, (reached) => !side.reachedBy.has(reached))) {
      const reached = next(transfer)
      side.reachedBy.set(reached, transfer)
      if (other.reachedBy.has(reached)) return reached
      edge.push(reached)
    }
  }
  side.frontier = edge
  return undefined
}

/** Traces the transfers from `store` back to the start of this side. */
function pathTo(store: IndexedStore, side: Side, back: (transfer: Transfer) => IndexedStore): Transfer[] {
  const path: Transfer[] = []
  for (let step = side.reachedBy.get(store); step !== undefined; step = side.reachedBy.get(back(step))) path.push(step)
  return path
}
