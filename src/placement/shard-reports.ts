import {
  compareEpochs,
  isBootstrapped,
  locate,
  type MapChange,
  type Shard,
  type ShardId,
  type ShardMap,
  shardById,
  storeById,
} from '../../shard-map/index.ts'

/**
 * Buffers descriptors that shard leaders have reported and that the map lacks. A report is kept until the map contains
 * it or a newer one, because it can depend on another report: the left half of a split alone would leave a gap in the
 * key space.
 */
export class ShardReports {
  readonly #waiting = new Map<ShardId, Shard>()

  /** Records a report. Returns true if it is newer than the map. */
  record(shard: Shard, map: ShardMap): boolean {
    if (!isNewerThanMap(shard, map)) return false
    const waiting = this.#waiting.get(shard.id)
    if (waiting === undefined || compareEpochs(shard.epoch, waiting.epoch) === 'newer')
      this.#waiting.set(shard.id, shard)
    return true
  }

  /** Returns the reports that still have to be proposed. */
  due(map: ShardMap): readonly Shard[] {
    for (const [id, shard] of this.#waiting) if (!isNewerThanMap(shard, map)) this.#waiting.delete(id)
    return [...this.#waiting.values()]
  }

  reset(): void {
    this.#waiting.clear()
  }
}

/**
 * Whether the map shows that the shard was merged away. The reporting store lags, and may fail before it catches up.
 */
export function isMergedAway(shard: Shard, map: ShardMap): boolean {
  const owner = ownerOf(shard, map)
  return isSuperseded(shard, owner) && known(shard, owner, map) === undefined
}

/**
 * Returns the map changes for these reports, registering any unknown stores first. The group is authoritative for its
 * membership, but the map rejects a descriptor that refers to an unknown store. This can happen if a learner is added
 * without the driver and its store is then removed from the map. Without the registration, no later split of that shard
 * could reach the routers. Repair removes the stray replica afterwards.
 */
export function changesFor(shards: readonly Shard[], map: ShardMap): readonly MapChange[] {
  const unknownStores = new Set<string>()
  for (const { replicas } of shards) {
    for (const { store } of replicas) if (storeById(map, store) === undefined) unknownStores.add(store)
  }
  const named = [...unknownStores].map((id): MapChange => {
    const store = { id, address: '', labels: {}, incarnation: '', version: '', state: 'registered' } as const
    return { kind: 'register-store', store }
  })
  return [...named, { kind: 'update-shards', shards }]
}

function isNewerThanMap(shard: Shard, map: ShardMap): boolean {
  const owner = ownerOf(shard, map)
  const mapped = known(shard, owner, map)
  return mapped === undefined ? !isSuperseded(shard, owner) : compareEpochs(shard.epoch, mapped.epoch) === 'newer'
}

/** The shard in the map that contains this shard's start key. */
function ownerOf({ start }: Shard, map: ShardMap): Shard | undefined {
  return isBootstrapped(map) ? locate(map, start) : undefined
}

/** A full heartbeat reports thousands of shards. The lookup by key usually avoids the linear search by id. */
function known({ id }: Shard, owner: Shard | undefined, map: ShardMap): Shard | undefined {
  return owner?.id === id ? owner : shardById(map, id)
}

/** For a shard missing from the map: a higher range epoch on the owner of its keys means that it was merged away. */
function isSuperseded({ epoch }: Shard, owner: Shard | undefined): boolean {
  return owner !== undefined && owner.epoch.range > epoch.range
}
