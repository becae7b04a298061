/**
 * Groups stores into copysets: disjoint sets of as many stores as a shard has voters. Raft messages are batched per
 * peer, so writes are cheapest if each shard lies within one set. The sets are derived from the shards that stores
 * share, and are not stored. Moving a shard into a set reinforces it.
 */
import { type IndexedStore, isAccepting } from './index-entries.ts'
import { sharingMin, sharingOf } from './isolation.ts'
import type { PlacementIndex } from './placement-index.ts'

/** It is incomplete if no remaining store fits. Its shards then keep their other replicas in other sets. */
export type Copyset = readonly IndexedStore[]

/** Two stores of an existing set share more than this fraction of their shards. */
const SHARED_MIN = 0.4
/** A store with more peers is in no existing set. This bounds the work in a large cluster without sets. */
const PEERS_MAX = 32

/** Keeps the existing sets, and groups the other stores unless their replicas are scattered over each other. */
export function groupIntoCopysets(index: PlacementIndex): readonly Copyset[] {
  const { replicas, isolationLabels } = index.settings
  const stores = [...index.stores()].filter(isAccepting).sort(byId)
  // With a single spare store, all stores are peers in any balanced placement.
  if (replicas === 1 || stores.length <= replicas + 1) return []
  const sharingMax = sharingMin(stores, replicas, isolationLabels.length)
  const free = new Set(stores)
  const sets: Copyset[] = []
  const keep = (set: Copyset): void => {
    sets.push(set)
    for (const store of set) free.delete(store)
  }
  for (const seed of free) {
    if ((seed.peers?.size ?? 0) > PEERS_MAX) continue
    const set = [seed]
    for (const peer of peersAmong(index, seed, free, PEERS_MAX).sort(byId)) {
      const fits = set.every((member) => shareManyShards(member, peer)) && sharingOf([...set, peer]) <= sharingMax
      if (fits && set.length < replicas) set.push(peer)
    }
    if (set.length === replicas) keep(set)
  }
  const scattered = [...free].filter((store) => peersAmong(index, store, free, 3 * replicas).length === 3 * replicas)
  for (const store of scattered) free.delete(store)
  for (const seed of free) keep(formSet(seed, free, replicas, sharingMax))
  return sets
}

/** Prefers stores that share shards with the set, and then the largest zone, whose stores would otherwise be left over. */
function formSet(seed: IndexedStore, free: ReadonlySet<IndexedStore>, size: number, sharingMax: number): Copyset {
  const zoneSizes = new Map<number | undefined, number>()
  for (const { labelValues } of free) zoneSizes.set(labelValues[0], (zoneSizes.get(labelValues[0]) ?? 0) + 1)
  const set = [seed]
  const affinity = (store: IndexedStore): number =>
    set.reduce((sum, member) => sum + shared(member, store), (zoneSizes.get(store.labelValues[0]) ?? 0) / free.size)
  while (set.length < size) {
    const fitting = [...free].filter((store) => !set.includes(store) && sharingOf([...set, store]) <= sharingMax)
    if (fitting.length === 0) break
    set.push(fitting.reduce((best, store) => (affinity(store) > affinity(best) ? store : best)))
  }
  return set
}

function peersAmong(
  index: PlacementIndex,
  { peers }: IndexedStore,
  among: ReadonlySet<IndexedStore>,
  max: number,
): IndexedStore[] {
  const found: IndexedStore[] = []
  for (const id of peers?.keys() ?? []) {
    const peer = index.store(id)
    if (peer !== undefined && among.has(peer)) found.push(peer)
    if (found.length === max) break
  }
  return found
}

function shareManyShards(a: IndexedStore, b: IndexedStore): boolean {
  return shared(a, b) > SHARED_MIN * Math.max(a.planned.replicas, b.planned.replicas)
}

function shared(a: IndexedStore, b: IndexedStore): number {
  return a.peers?.get(b.id) ?? 0
}

/** As at bootstrap, s10 follows s9. */
function byId(a: IndexedStore, b: IndexedStore): number {
  return a.id.length - b.id.length || (a.id < b.id ? -1 : 1)
}
