/**
 * Plans the initial shard map. The placement driver's group must form before any coordinator exists, so every store
 * computes the same plan from its configuration, regardless of the order in which stores are listed.
 */
import type { MapChange } from '../change.ts'
import {
  type Epoch,
  PLACEMENT_SHARD,
  type Replica,
  type ReplicaId,
  type Shard,
  type StoreId,
  type StoreInfo,
} from '../types.ts'
import { planBoundaries } from './boundaries.ts'

const FIRST_EPOCH: Epoch = { membership: 1, range: 1 }

/** The default number of data shards in a new cluster. */
export const BOOTSTRAP_SHARDS_DEFAULT = 8

/**
 * Plans the placement driver's shard: one voter on each of the `replicasMax` bootstrap stores with the lowest ids.
 * Replica ids start at 1.
 *
 * @example
 * planPlacementShard(['s3', 's1', 's2'], 3).replicas[0] // { id: 1, store: 's1', role: 'voter' }
 */
export function planPlacementShard(stores: readonly StoreId[], replicasMax: number): Shard {
  const chosen = [...new Set(stores)].sort().slice(0, Math.max(1, replicasMax))
  return {
    id: PLACEMENT_SHARD,
    start: '',
    end: undefined,
    epoch: FIRST_EPOCH,
    replicas: chosen.map((store, i): Replica => ({ id: i + 1, store, role: 'voter' })),
  }
}

export interface BootstrapPlan {
  readonly change: MapChange & { readonly kind: 'bootstrap' }
  /** The first shard or replica id that the plan leaves unused. */
  readonly nextId: number
}

/**
 * Plans `shards` data shards with ids from 2. Each has `replicas` voters, or one per store if there are fewer stores.
 * Replicas are spread over zones, then hosts, then stores. The first replica of a shard campaigns first, and the
 * stores take that role in turn. With at least twice as many stores as replicas, shards share a few sets of stores
 * (copysets), so that each store has few peers.
 *
 * @example
 * const { change } = planBootstrap({ stores, replicas: 3, shards: 16 })
 * const result = applyChange(EMPTY_MAP, change)
 */
export function planBootstrap(options: {
  readonly stores: readonly StoreInfo[]
  readonly replicas: number
  readonly shards?: number
}): BootstrapPlan {
  const stores = options.stores.toSorted((a, b) => (a.id < b.id ? -1 : 1))
  const count = options.shards ?? BOOTSTRAP_SHARDS_DEFAULT
  const placement = planPlacementShard(
    stores.map((store) => store.id),
    options.replicas,
  )
  const boundaries = planBoundaries(count)
  let nextId: ReplicaId = Math.max(PLACEMENT_SHARD + 1 + count, placement.replicas.length + 1)
  const chooser = new ReplicaChooser(stores)
  const shards: Shard[] = []
  for (let i = 0; i < count; i++) {
    const replicas: Replica[] = []
    for (const store of chooser.choose(i, options.replicas))
      replicas.push({ id: nextId++, store: store.id, role: 'voter' })
    const start = i === 0 ? '' : (boundaries[i - 1] as string)
    shards.push({ id: PLACEMENT_SHARD + 1 + i, start, end: boundaries[i], epoch: FIRST_EPOCH, replicas })
  }
  return { change: { kind: 'bootstrap', placement, shards, stores }, nextId }
}

/** Selects the stores for each shard and tracks the replica count per store. */
class ReplicaChooser {
  readonly #stores: readonly StoreInfo[]
  readonly #assigned = new Map<StoreInfo, number>()

  constructor(stores: readonly StoreInfo[]) {
    this.#stores = stores
  }

  choose(shard: number, replicas: number): readonly StoreInfo[] {
    const order = preferenceOrder(this.#stores, shard, replicas)
    const chosen: StoreInfo[] = []
    while (chosen.length < Math.min(replicas, this.#stores.length)) {
      // The order selects the first replica, and only breaks ties for the others.
      const candidates = order.filter((store) => !chosen.includes(store))
      const best =
        chosen.length === 0 ? candidates[0] : candidates.reduce((a, b) => (this.#isBetter(b, a, chosen) ? b : a))
      chosen.push(best as StoreInfo)
    }
    for (const store of chosen) this.#assigned.set(store, this.#replicasOf(store) + 1)
    return chosen
  }

  #replicasOf(store: StoreInfo): number {
    return this.#assigned.get(store) ?? 0
  }

  #isBetter(a: StoreInfo, b: StoreInfo, chosen: readonly StoreInfo[]): boolean {
    const zones = sharing(a, chosen, 'zone') - sharing(b, chosen, 'zone')
    if (zones !== 0) return zones < 0
    const hosts = sharing(a, chosen, 'host') - sharing(b, chosen, 'host')
    if (hosts !== 0) return hosts < 0
    return this.#replicasOf(a) < this.#replicasOf(b)
  }
}

/**
 * Puts the shard's copyset first: the next `replicas` stores on a ring. Raft messages are batched per peer, so fewer
 * peers mean fewer frames per write. A smaller cluster has no room for two disjoint copysets.
 */
function preferenceOrder(stores: readonly StoreInfo[], shard: number, replicas: number): StoreInfo[] {
  if (stores.length < 2 * replicas) return rotate(stores, shard)
  // Shorter ids come first, so that s10 follows s9.
  const ring = rotate(
    [...stores].sort((a, b) => a.id.length - b.id.length),
    shard * replicas,
  )
  // Copysets start at every `stride`th store. The stores in between lead on later laps.
  const stride = greatestCommonDivisor(stores.length, replicas)
  const cycle = Math.floor((shard * stride) / stores.length)
  return [...rotate(ring.slice(0, replicas), cycle % stride), ...ring.slice(replicas)]
}

function rotate(stores: readonly StoreInfo[], by: number): StoreInfo[] {
  const start = by % stores.length
  return [...stores.slice(start), ...stores.slice(0, start)]
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b)
}

/** Counts the chosen stores with the same value for a label. A missing label matches nothing. */
function sharing(store: StoreInfo, chosen: readonly StoreInfo[], label: string): number {
  const value = store.labels[label]
  return value === undefined ? 0 : chosen.filter((other) => other.labels[label] === value).length
}
