/**
 * Incremental map updates, so that a small change does not require sending the whole map. Shards are compared by
 * content, because `updateShards` can trim a shard's range without changing its epoch.
 */
import { sameShard } from './shard.ts'
import { sameStore } from './store-changes.ts'
import type { Shard, ShardId, ShardMap, StoreId, StoreInfo } from './types.ts'

export interface MapDelta {
  /** The only map version to which this delta applies. */
  readonly from: number
  readonly to: number
  /** The current placement shard, included even if it is unchanged. */
  readonly placement: Shard | undefined
  /** Added and modified shards. */
  readonly shards: readonly Shard[]
  readonly removedShards: readonly ShardId[]
  readonly stores: readonly StoreInfo[]
  readonly removedStores: readonly StoreId[]
}

/**
 * Computes the delta that turns `from` into `to`.
 *
 * @example
 * const { shards, removedShards } = deltaBetween(before, after)
 */
export function deltaBetween(from: ShardMap, to: ShardMap): MapDelta {
  const shardsBefore = new Map(from.shards.map((shard) => [shard.id, shard]))
  const storesBefore = new Map(from.stores.map((store) => [store.id, store]))
  const shards: Shard[] = []
  for (const shard of to.shards) {
    const before = shardsBefore.get(shard.id)
    if (before === undefined || !sameShard(before, shard)) shards.push(shard)
    shardsBefore.delete(shard.id)
  }
  const stores: StoreInfo[] = []
  for (const store of to.stores) {
    const before = storesBefore.get(store.id)
    if (before === undefined || !sameStore(before, store)) stores.push(store)
    storesBefore.delete(store.id)
  }
  return {
    from: from.version,
    to: to.version,
    placement: to.placement,
    shards,
    removedShards: [...shardsBefore.keys()],
    stores,
    removedStores: [...storesBefore.keys()],
  }
}

/**
 * Returns the updated map, or undefined if the delta is for another version and the full map must be fetched.
 *
 * @example
 * const current = applyDelta(cached, delta) ?? (await fetchFullMap())
 */
export function applyDelta(map: ShardMap, delta: MapDelta): ShardMap | undefined {
  if (map.version !== delta.from) return undefined
  return {
    version: delta.to,
    placement: delta.placement,
    shards: merged(map.shards, delta.shards, delta.removedShards).sort((a, b) => (a.start < b.start ? -1 : 1)),
    stores: merged(map.stores, delta.stores, delta.removedStores).sort((a, b) => (a.id < b.id ? -1 : 1)),
  }
}

function merged<Id, Item extends { readonly id: Id }>(
  before: readonly Item[],
  changed: readonly Item[],
  removed: readonly Id[],
): Item[] {
  const removedIds = new Set<Id>(removed)
  for (const item of changed) removedIds.add(item.id)
  return [...before.filter((item) => !removedIds.has(item.id)), ...changed]
}
