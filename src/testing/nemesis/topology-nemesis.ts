/**
 * Nemesis actions on membership: a store joins, is decommissioned, returns after its replicas were replaced, or dies
 * permanently.
 */

import type { World } from '../sim/world.ts'
import { callDriver } from './driver-nemesis.ts'
import { mayLoseData, type NemesisAction } from './nemesis-action.ts'

const JOINED_MAX = 2
/** Much shorter than in production, so that repair runs within a simulation. */
const DOWN_AFTER_MS = 4_000
const OUTAGE_MS_MIN = 6_000
const OUTAGE_MS_MAX = 25_000
const LEAVING_MS_MAX = 20_000

export const TOPOLOGY_ACTIONS: readonly NemesisAction[] = [
  {
    name: 'join',
    family: 'topology',
    weight: 3,
    run(world) {
      const initialMembers = world.settings.cluster.bootstrap.stores.length
      const number = world.stores.length - initialMembers + 1
      if (number > JOINED_MAX) return undefined
      const store = world.addStore(`j${number}`)
      store.disk.speed = world.plan.disk
      store.start()
      world.counts.add('store-joined')
      return `${store.id} joins`
    },
  },
  {
    name: 'decommission',
    family: 'topology',
    weight: 2,
    run(world) {
      const store = world.random.pick(world.stores)?.id
      if (store === undefined || !callDriver(world, { what: 'decommission', store, dryRun: false })) return undefined
      world.counts.add('decommission')
      if (world.random.chance(500)) {
        const ms = world.random.between(100, LEAVING_MS_MAX)
        world.later(ms, () => callDriver(world, { what: 'recommission', store, dryRun: false }))
        return `decommissions ${store}, and thinks better of it after ${ms} ms`
      }
      return `decommissions ${store}`
    },
  },
  {
    name: 'long-absence',
    family: 'topology',
    weight: 3,
    run(world) {
      const store = world.random.pick(world.stores.filter(({ process, isLost }) => process !== undefined && !isLost))
      if (store === undefined || !repairSoon(world)) return undefined
      const outageMs = world.random.between(OUTAGE_MS_MIN, OUTAGE_MS_MAX)
      world.crash(store, world.random.chance(500) ? 'kill' : 'power')
      world.startLater(store, outageMs)
      world.counts.add('long-absence')
      return `${store.id} is away for ${outageMs} ms`
    },
  },
  {
    name: 'die-for-good',
    family: 'topology',
    weight: 1,
    run(world) {
      const store = world.random.pick(world.stores.filter(({ process, isLost }) => process !== undefined && !isLost))
      if (store === undefined || !mayLoseData(world, store) || !repairSoon(world)) return undefined
      store.isLost = true
      world.crash(store, 'kill')
      world.counts.add('die-for-good')
      return `${store.id} dies for good`
    },
  },
]

function repairSoon(world: World): boolean {
  return callDriver(world, { what: 'configure', settings: [['placement.downAfter', DOWN_AFTER_MS]] })
}
