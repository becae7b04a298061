/**
 * Builds a `PlacementIndex` from a complete map, for example for what-if analysis of a saved map. A shard without
 * statistics is assumed to be empty, idle, and led by its first voter on a live store.
 */
import type { Shard, ShardId, ShardMap, StoreId, StoreInfo } from '../types.ts'
import { PlacementIndex } from './placement-index.ts'
import { type PlanSettings, QUIET_SHARD, type ShardStatistics, type StoreStatistics } from './statistics.ts'

export interface KnownStatistics {
  readonly stores?: ReadonlyMap<StoreId, StoreStatistics>
  readonly shards?: ReadonlyMap<ShardId, ShardStatistics>
}

/**
 * Builds an index from a map and any known statistics.
 *
 * @example
 * const index = indexOfMap(map, PLAN_SETTINGS_DEFAULT)
 */
export function indexOfMap(map: ShardMap, settings: PlanSettings, known: KnownStatistics = {}): PlacementIndex {
  const index = new PlacementIndex(settings)
  for (const info of map.stores) index.setStore(known.stores?.get(info.id) ?? healthyStore(info))
  for (const shard of map.placement === undefined ? map.shards : [map.placement, ...map.shards]) {
    index.setShard(shard, known.shards?.get(shard.id) ?? { ...QUIET_SHARD, leader: likelyLeader(index, shard) })
  }
  return index
}

/**
 * Returns default statistics for a store: live, with weight 1 and no disk limit.
 *
 * @example
 * index.setStore(healthyStore({ id: 's4', labels: { zone: 'a' }, state: 'up' }))
 */
export function healthyStore(info: Pick<StoreInfo, 'id' | 'labels' | 'state'>): StoreStatistics {
  const { id, labels, state } = info
  return { id, labels, state, liveness: 'up', weight: 1, capacityBytes: 0, availableBytes: 0, snapshots: 0 }
}

function likelyLeader(index: PlacementIndex, shard: Shard): StoreId | undefined {
  return shard.replicas.find(
    ({ role, store }) => (role === 'voter' || role === 'incoming') && index.store(store)?.statistics.liveness === 'up',
  )?.store
}
