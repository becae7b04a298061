/** Read-only lookups in a shard map, by key, range, id and store. */
import {
  type Key,
  PLACEMENT_SHARD,
  type Shard,
  type ShardId,
  type ShardMap,
  type StoreId,
  type StoreInfo,
} from './types.ts'

/** The map before bootstrap, or before the first map has been received. */
export const EMPTY_MAP: ShardMap = { version: 0, placement: undefined, shards: [], stores: [] }

/**
 * Whether the map contains a store with this id and this incarnation.
 *
 * @example
 * const hasJoined = isRegistered(map, { id: 's1', incarnation })
 */
export function isRegistered(
  { stores }: ShardMap,
  { id, incarnation }: Pick<StoreInfo, 'id' | 'incarnation'>,
): boolean {
  return stores.some((store) => store.id === id && store.incarnation === incarnation)
}

/**
 * Whether the initial shards have been created.
 *
 * @example
 * isBootstrapped(EMPTY_MAP) // false
 */
export function isBootstrapped(map: ShardMap): boolean {
  return map.shards.length > 0
}

/**
 * Whether the shard's range contains `key`.
 *
 * @example
 * const local = keys.filter((key) => shardCovers(shard, key))
 */
export function shardCovers(shard: Shard, key: Key): boolean {
  return key >= shard.start && (shard.end === undefined || key < shard.end)
}

/**
 * Whether the shard overlaps [start, end). An empty range overlaps nothing.
 *
 * @example
 * const hasUsers = shardOverlaps(shard, 'user/', keyPrefixEnd('user/'))
 */
export function shardOverlaps(shard: Pick<Shard, 'start' | 'end'>, start: Key, end: Key | undefined): boolean {
  if (end !== undefined && end <= start) return false
  return (shard.end === undefined || start < shard.end) && (end === undefined || shard.start < end)
}

/** Binary search for the position of the last shard that starts at or before `key`. Returns -1 if there is none. */
export function shardPosition(shards: readonly Shard[], key: Key): number {
  let low = 0
  let high = shards.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((shards[middle] as Shard).start <= key) low = middle + 1
    else high = middle
  }
  return low - 1
}

/**
 * Returns the shard that contains `key`, or undefined if the map is empty. Takes logarithmic time.
 *
 * @example
 * const shard = locate(map, keyFromText('user/42'))
 */
export function locate(map: ShardMap, key: Key): Shard | undefined {
  const shard = map.shards[shardPosition(map.shards, key)]
  return shard !== undefined && shardCovers(shard, key) ? shard : undefined
}

/**
 * Returns the shards that overlap [start, end), in key order. An undefined `end` is unbounded.
 *
 * @example
 * const shards = covering(map, 'user/', keyPrefixEnd('user/'))
 */
export function covering(map: ShardMap, start: Key, end: Key | undefined): readonly Shard[] {
  if (end !== undefined && end <= start) return []
  const found: Shard[] = []
  for (let index = Math.max(0, shardPosition(map.shards, start)); index < map.shards.length; index++) {
    const shard = map.shards[index] as Shard
    if (end !== undefined && shard.start >= end) break
    if (shardOverlaps(shard, start, end)) found.push(shard)
  }
  return found
}

/**
 * Finds a data shard or the placement shard by id in linear time. Use `shardsById` for repeated lookups.
 *
 * @example
 * const replicas = shardById(map, 2)?.replicas
 */
export function shardById(map: ShardMap, id: ShardId): Shard | undefined {
  if (id === PLACEMENT_SHARD) return map.placement
  return map.shards.find((shard) => shard.id === id)
}

const INDEXES = new WeakMap<ShardMap, ReadonlyMap<ShardId, Shard>>()

/**
 * Returns all shards by id, including the placement shard. The index is cached per map object.
 *
 * @example
 * const shard = shardsById(map).get(2)
 */
export function shardsById(map: ShardMap): ReadonlyMap<ShardId, Shard> {
  const known = INDEXES.get(map)
  if (known !== undefined) return known
  const index = new Map<ShardId, Shard>()
  if (map.placement !== undefined) index.set(PLACEMENT_SHARD, map.placement)
  for (const shard of map.shards) index.set(shard.id, shard)
  INDEXES.set(map, index)
  return index
}

/**
 * Finds a store by id in linear time.
 *
 * @example
 * const zone = storeById(map, 's1')?.labels.zone
 */
export function storeById(map: ShardMap, id: StoreId): StoreInfo | undefined {
  return map.stores.find((store) => store.id === id)
}

/**
 * Returns the shards that have a replica on the store, starting with the placement shard.
 *
 * @example
 * const replicaCount = shardsOnStore(map, 's1').length
 */
export function shardsOnStore(map: ShardMap, store: StoreId): readonly Shard[] {
  const all = map.placement === undefined ? map.shards : [map.placement, ...map.shards]
  return all.filter((shard) => shard.replicas.some((replica) => replica.store === store))
}
