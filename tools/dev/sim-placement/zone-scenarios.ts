/** Scenarios in which a whole zone fails. It is unreachable at first, and is marked down later. */
import { healthyStore, QUIET_SHARD } from '../../../shard-map/index.ts'
import type { Invariant, Scenario } from './scenario.ts'

const SHARDS = 30
const DOWN_ROUND = 20

const isRepaired: Invariant = ({ index, shards }) => ({
  atEnd: () => {
    for (const { shard } of shards.values()) {
      const live = shard.replicas.filter(({ store }) => index.store(store)?.statistics.liveness === 'up').length
      if (live !== index.settings.replicas || live !== shard.replicas.length)
        return `shard ${shard.id} ends with ${live} live replicas of ${shard.replicas.length}`
    }
    return undefined
  },
})

/** `zones` has a letter for each store. Every shard starts on the first five, and zone c fails. */
function deadZone(name: string, description: string, zones: string, replicas: number): Scenario {
  const stores = [...zones].map((zone, i) => healthyStore({ id: `s${i + 1}`, labels: { zone }, state: 'up' }))
  return {
    name,
    description,
    sizes: 'even',
    shape: { stores: 0, shards: 0 },
    settings: { replicas },
    roundsMin: DOWN_ROUND,
    mayMoveAgain: true,
    invariants: [isRepaired],
    disturb: (cluster) => {
      for (const store of stores) cluster.setStore(store)
      for (let i = 0; i < SHARDS; i++) {
        const range = { start: i === 0 ? '' : `k${100 + i}`, end: i + 1 === SHARDS ? undefined : `k${101 + i}` }
        const voters = stores
          .slice(0, 5)
          .map(({ id }, r) => ({ id: 100 + 5 * i + r, store: id, role: 'voter' as const }))
        cluster.put(
          { id: i + 2, ...range, epoch: { membership: 1, range: 1 }, replicas: voters },
          { ...QUIET_SHARD, leader: voters[i % 5]?.store, bytes: 32 << 20 },
        )
      }
      const fail = (liveness: 'suspect' | 'down'): void => {
        for (const store of stores) if (store.labels.zone === 'c') cluster.setStore({ ...store, liveness })
        cluster.elect()
      }
      fail('suspect')
      cluster.onRound((round) => {
        if (round === DOWN_ROUND) fail('down')
      })
    },
  }
}

export const ZONE_SCENARIOS: readonly Scenario[] = [
  deadZone('zone-lost', 'a zone with two of five replicas fails while empty stores are being filled', 'aabccabbd', 5),
  deadZone('zone-lost-shrunk', 'a zone with two of five replicas fails, and three replicas are requested', 'aabcc', 3),
]
