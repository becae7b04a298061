/**
 * Finds a chain of leadership transfers from an overloaded store to an underloaded one with which it shares no shard.
 * Each intermediate store gains one leader and loses one. The breadth-first search is bidirectional, because a
 * one-sided search of a thousand stores would visit most of them before finding one of the few targets.
 */
import type { IndexedShard, IndexedStore } from './index-entries.ts'

export interface Transfer {
  readonly entry: IndexedShard
  readonly from: IndexedStore
  readonly to: IndexedStore
}

export interface WaySearch {
  readonly giver: IndexedStore
  /** The path may end at any of these stores. */
  readonly takers: readonly IndexedStore[]
  /** Lists possible transfers from the store to stores that satisfy `isWanted`. */
  readonly outOf: (store: IndexedStore, isWanted: (to: IndexedStore) => boolean) => Iterable<Transfer>
  /** Lists possible transfers to the store from stores that satisfy `isWanted`. */
  readonly into: (store: IndexedStore, isWanted: (from: IndexedStore) => boolean) => Iterable<Transfer>
}

/** The maximum number of transfers in a path. */
const HOPS_MAX = 4
/** The maximum number of stores expanded on each side of a search. */
const ASKED_MAX = 12

/** Returns a shortest path, starting at the source, or undefined if none is found within the limits. */
export function shortestWay(search: WaySearch): readonly Transfer[] | undefined {
  const begins: Side = { byWay: new Map([[search.giver, undefined]]), edge: [search.giver], asked: 0 }
  const ends: Side = { byWay: new Map(search.takers.map((taker) => [taker, undefined])), edge: search.takers, asked: 0 }
  for (let hops = 0; hops < HOPS_MAX; hops++) {
    const isForwards = hops % 2 === 0
    const met = isForwards ? widen(begins, ends, search.outOf, headOf) : widen(ends, begins, search.into, tailOf)
    if (met === undefined) continue
    return [...wayTo(met, begins, tailOf).reverse(), ...wayTo(met, ends, headOf)]
  }
  return undefined
}

/** The state of one side of the search. */
interface Side {
  /** Visited stores and the transfer by which each was reached; undefined for the starting stores. */
  readonly byWay: Map<IndexedStore, Transfer | undefined>
  /** The stores reached by the last expansion. */
  edge: readonly IndexedStore[]
  asked: number
}

function headOf({ to }: Transfer): IndexedStore {
  return to
}

function tailOf({ from }: Transfer): IndexedStore {
  return from
}

/** Expands the frontier by one hop. Returns the store at which the two sides meet, if any. */
function widen(
  side: Side,
  other: Side,
  transfers: WaySearch['outOf'],
  next: (transfer: Transfer) => IndexedStore,
): IndexedStore | undefined {
  const edge: IndexedStore[] = []
  for (const store of side.edge) {
    if (side.asked >= ASKED_MAX) break
    side.asked++
    for (const transfer of transfers(store, (reached) => !side.byWay.has(reached))) {
      const reached = next(transfer)
      side.byWay.set(reached, transfer)
      if (other.byWay.has(reached)) return reached
      edge.push(reached)
    }
  }
  side.edge = edge
  return undefined
}

/** Traces the transfers from `store` back to the start of this side. */
function wayTo(store: IndexedStore, side: Side, back: (transfer: Transfer) => IndexedStore): Transfer[] {
  const way: Transfer[] = []
  for (let step = side.byWay.get(store); step !== undefined; step = side.byWay.get(back(step))) way.push(step)
  return way
}
