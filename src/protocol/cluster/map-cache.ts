import { EMPTY_MAP, type ShardId, type ShardMap, type StoreId } from '../../../shard-map/index.ts'

/** The number of leader entries tolerated for shards that are not in the map, because they are new or merged. */
const UNKNOWN_SHARDS_MAX = 64

/**
 * A possibly stale cache of the shard map and shard leaders. Stores fill it from heartbeat responses or their replica
 * of group 1, and routers from the replies of stores.
 */
export class MapCache {
  #map: ShardMap = EMPTY_MAP
  #leaders: Record<ShardId, StoreId> = {}

  get map(): ShardMap {
    return this.#map
  }

  get leaders(): Readonly<Record<ShardId, StoreId>> {
    return this.#leaders
  }

  /** Adopts the map if it is newer, and returns whether it was. */
  update(map: ShardMap): boolean {
    if (map.version <= this.#map.version) return false
    const isFewer = map.shards.length < this.#map.shards.length
    this.#map = map
    // A merge and a split together leave the shard count unchanged, so also check for surplus entries.
    if (isFewer || Object.keys(this.#leaders).length > map.shards.length + UNKNOWN_SHARDS_MAX) this.#forgetMerged()
    return true
  }

  /** Installs a patched view with the same version, so that the placement driver's next map still supersedes it. */
  patch(map: ShardMap): void {
    this.#map = { ...map, version: this.#map.version }
  }

  /** Clears the cache after the cluster was bootstrapped again. */
  forget(): void {
    this.#map = EMPTY_MAP
    this.#leaders = {}
  }

  /** Scans all shards, so it runs only after merges. Dropped leaders of new shards are soon learned again. */
  #forgetMerged(): void {
    const leaders: Record<ShardId, StoreId> = {}
    const { placement, shards } = this.#map
    for (const { id } of placement === undefined ? shards : [placement, ...shards]) {
      const leader = this.#leaders[id]
      if (leader !== undefined) leaders[id] = leader
    }
    this.#leaders = leaders
  }

  learnLeaders(leaders: Readonly<Record<ShardId, StoreId>>): void {
    Object.assign(this.#leaders, leaders)
  }

  /** Sets a shard's leader, or clears it if `store` is undefined. */
  learnLeader(shard: ShardId, store: StoreId | undefined): void {
    if (store === undefined) delete this.#leaders[shard]
    else this.#leaders[shard] = store
  }
}
