/**
 * Silent packet loss between a store and the broker, in one or both directions. Unlike with a proxy, TCP behaves as it
 * would in a real outage. Requires a network namespace per store.
 */

import type { SeededRandom } from '../../../src/base/index.ts'
import { type DropDirection, NO_NAMESPACES } from '../cluster/network-namespace.ts'
import type { ChaosCluster } from './chaos-cluster.ts'
import type { Fault } from './fault.ts'
import { oneStore } from './fault.ts'
import { CUT_MS, mustNotBeReady, UNREADY_AFTER_MS } from './network-faults.ts'

function cableFault(name: string, weight: number, deafOf: (random: SeededRandom) => DropDirection | undefined): Fault {
  return {
    name,
    weight,
    impossible: (chaos: ChaosCluster) =>
      chaos.cluster.ids.some((id) => chaos.network(id) === undefined) ? NO_NAMESPACES : undefined,
    async run(chaos, random, mark) {
      const ids = await oneStore(chaos, random)
      const [id] = ids
      const network = id === undefined ? undefined : chaos.network(id)
      if (id === undefined || network === undefined) return 'not now'
      const deaf = deafOf(random)
      mark.begins(`the cable of ${id} ${deaf === undefined ? 'is pulled' : `loses what is sent to the ${deaf}`}`)
      if (deaf === undefined) network.pull()
      else network.dropPackets(deaf)
      const heldMs = await mark.lasts(random.between(...CUT_MS), 'store-unreachable')
      if (heldMs > UNREADY_AFTER_MS) await mustNotBeReady(chaos, id)
      network.heal()
      mark.ends()
      await chaos.waitServing(id)
      chaos.release(ids)
      return 'done'
    },
  }
}

export const CABLE_FAULTS: readonly Fault[] = [
  cableFault('cable', 3, () => undefined),
  cableFault('cable-one-way', 2, (random) => (random.chance(500) ? 'store' : 'broker')),
]
