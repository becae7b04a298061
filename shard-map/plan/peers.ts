/** Stores that share a shard are peers. Raft messages are batched per peer, so fewer peers make writes cheaper. */
import type { IndexedStore, StoreLoad } from './index-entries.ts'

/** Adds one shard to the peer counts of its stores, or subtracts it. */
export function countPeers(stores: readonly StoreLoad[], sign: 1 | -1): void {
  for (const { id, peers } of stores) {
    for (const other of stores) {
      const shared = (peers.get(other.id) ?? 0) + sign
      if (other.id === id || shared === 0) peers.delete(other.id)
      else peers.set(other.id, shared)
    }
  }
}

/**
 * The cost of placing a replica on `store` beside `others`: 1 for each new peer, and less the more shards they share.
 * Moves therefore strengthen existing pairs, and dissolve the weakest.
 */
export function peerCost({ peers }: IndexedStore, others: readonly IndexedStore[]): number {
  let cost = 0
  for (const { id } of others) cost += 1 / (1 + (peers?.get(id) ?? 0))
  return cost
}
