/** The simulation scenarios. Each introduces a failure or an imbalance into a synthetic cluster. */
import { PLACEMENT_SHARD, type StoreStatistics } from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../../src/base/index.ts'
import { DISK_SCENARIOS } from './disk-scenarios.ts'
import { GROWTH_SCENARIOS } from './growth-scenarios.ts'
import { LAYOUT_SCENARIOS, RANDOM_LAYOUT } from './layout-scenarios.ts'
import { LOAD_SCENARIOS } from './load-scenarios.ts'
import type { ModelCluster } from './model.ts'
import type { Scenario } from './scenario.ts'
import { type Shape, syntheticStore } from './synthetic.ts'
import { ZONE_SCENARIOS } from './zone-scenarios.ts'

/** The scenarios that take their size from the command line, unless they have a `shape`. */
export const SCENARIOS = {
  'skewed-sizes': {
    name: 'skewed-sizes',
    description: 'shard sizes vary by a factor of a hundred, and one store in ten holds twice its share',
    sizes: 'skewed',
    disturb: (cluster, shape) => overloadStores(cluster, shape.stores, 10),
  },
  'skewed-load': {
    name: 'skewed-load',
    description: 'the shards led by one store in fifty receive eight times the requests',
    sizes: 'even',
    disturb: heat,
  },
  'rack-lost': {
    name: 'rack-lost',
    description: 'all stores of one rack are down',
    sizes: 'even',
    disturb: (cluster) => {
      for (const store of storesOf(cluster)) {
        if (store.labels.rack === 'z0r0') cluster.setStore({ ...store, liveness: 'down' })
      }
      cluster.elect()
    },
  },
  'stores-added': {
    name: 'stores-added',
    description: 'one empty store per fifty joins, up to ten',
    sizes: 'even',
    disturb: (cluster, { stores }) => {
      const added = Math.max(1, Math.min(10, Math.round(stores / 50)))
      for (let i = 0; i < added; i++) cluster.setStore(syntheticStore(stores + i, stores))
    },
  },
  'store-drained': {
    name: 'store-drained',
    description: 'one store is decommissioned, another drained of leaders',
    sizes: 'even',
    disturb: (cluster) => {
      const [first, second] = storesOf(cluster)
      if (first !== undefined) cluster.setStore({ ...first, state: 'decommissioning' })
      if (second !== undefined) cluster.setStore({ ...second, state: 'draining' })
    },
  },
  emptied: {
    name: 'emptied',
    description: 'one shard in a hundred is almost empty, in runs of adjacent shards',
    sizes: 'even',
    disturb: (cluster) => {
      for (const { shard, statistics } of [...cluster.shards.values()]) {
        if (shard.id % 800 < 8)
          cluster.put(shard, { ...statistics, bytes: 4096, keys: 8, readsPerSecond: 0, writesPerSecond: 0 })
      }
    },
  },
} satisfies Record<string, Scenario>

export const ALL_SCENARIOS: readonly Scenario[] = [
  ...Object.values(SCENARIOS),
  ...DISK_SCENARIOS,
  ...GROWTH_SCENARIOS,
  ...LAYOUT_SCENARIOS,
  RANDOM_LAYOUT,
  ...LOAD_SCENARIOS,
  ...ZONE_SCENARIOS,
]

function storesOf(cluster: ModelCluster): StoreStatistics[] {
  return [...cluster.index.stores()].map(({ statistics }) => statistics)
}

/** Overloads one store in `every` with half the replicas of another store in its zone, which preserves isolation. */
function overloadStores(cluster: ModelCluster, stores: number, every: number): void {
  const ids = storesOf(cluster).map(({ id }) => id)
  const overloaded = new Map<string, string>()
  // Five zones are assigned round-robin, so stores five positions apart share a zone.
  for (let place = 0; place + 5 < stores; place += every) overloaded.set(ids[place + 5] as string, ids[place] as string)
  for (const { shard, statistics } of [...cluster.shards.values()]) {
    if (shard.id === PLACEMENT_SHARD || shard.id % 2 === 0) continue
    const held = new Set(shard.replicas.map(({ store }) => store))
    const replicas = shard.replicas.map((replica) => {
      const to = overloaded.get(replica.store)
      return to === undefined || held.has(to) ? replica : { ...replica, store: to }
    })
    const leader = statistics.leader
    const place = shard.replicas.findIndex(({ store }) => store === leader)
    cluster.put({ ...shard, replicas }, { ...statistics, leader: replicas[place]?.store })
  }
}

function heat(cluster: ModelCluster, { stores }: Shape, random: SeededRandom): void {
  const hot = new Set<string>()
  const all = storesOf(cluster)
  while (hot.size < Math.max(1, Math.round(stores / 50))) hot.add((all[random.below(stores)] as StoreStatistics).id)
  for (const { shard, statistics } of [...cluster.shards.values()]) {
    if (statistics.leader === undefined || !hot.has(statistics.leader)) continue
    const times = 8 * (0.5 + random.unit())
    const { readsPerSecond, writesPerSecond } = statistics
    cluster.put(shard, {
      ...statistics,
      readsPerSecond: readsPerSecond * times,
      writesPerSecond: writesPerSecond * times,
    })
  }
}
