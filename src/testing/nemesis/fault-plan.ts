/**
 * The fault plan of a run. Each seed enables a random subset of faults (Groce et al., "Swarm Testing", 2012), because
 * faults that are always combined can mask bugs.
 */

import { SeededRandom } from '../../base/index.ts'
import type { DiskSpeed } from '../sim/disk.ts'
import { FAULTLESS_NETWORK, type NetworkFaults } from '../sim/network.ts'
import { FAULT_FAMILIES, type FaultFamily } from './fault-families.ts'

/** These use separate random streams, so that they do not change the other faults of existing seeds. */
const LATER_FAMILIES = ['identity', 'sleep', 'commit', 'freeze'] as const satisfies readonly FaultFamily[]
const OLDER_FAMILIES = FAULT_FAMILIES.filter((family) => !LATER_FAMILIES.some((later) => later === family))

export interface FaultPlan {
  readonly families: ReadonlySet<FaultFamily>
  readonly network: NetworkFaults
  readonly disk: DiskSpeed
  /** The maximum clock drift. */
  readonly driftPerMillionMax: number
  /** The mean interval between nemesis actions. */
  readonly actionEveryMs: number
}

/** If `families` is undefined, a random subset is used. */
export function planFaults(seed: number, families: readonly FaultFamily[] | undefined): FaultPlan {
  const random = new SeededRandom(seed, 'faults')
  const chosen = new Set(families ?? random.sample(OLDER_FAMILIES, random.between(150, 700)))
  if (families === undefined)
    for (const family of LATER_FAMILIES) if (new SeededRandom(seed, family).chance(300)) chosen.add(family)
  const has = (family: FaultFamily): boolean => chosen.has(family)
  const delayUsMax = has('delay') ? random.between(1_000, 20_000) : FAULTLESS_NETWORK.delayUsMax
  return {
    families: chosen,
    network: {
      lostPerMille: has('loss') ? random.between(1, 80) : 0,
      repeatedPerMille: has('duplication') ? random.between(1, 100) : 0,
      reorderedPerMille: has('reordering') ? random.between(1, 150) : 0,
      delayUsMin: FAULTLESS_NETWORK.delayUsMin,
      delayUsMax,
      spikePerMille: has('delay') ? random.between(0, 30) : 0,
      spikeUsMax: has('delay') ? random.between(20_000, 800_000) : 0,
      pendingBytesMax: has('disconnect') ? random.between(8_000, 60_000) : FAULTLESS_NETWORK.pendingBytesMax,
    },
    disk: {
      syncUsMin: 100,
      syncUsMax: has('disk-slow') ? random.between(1_000, 30_000) : 500,
      stallPerMille: has('disk-slow') ? random.between(1, 30) : 0,
      stallUsMax: has('disk-slow') ? random.between(50_000, 1_500_000) : 0,
    },
    driftPerMillionMax: has('clock') ? random.between(100, 50_000) : 0,
    actionEveryMs: random.between(300, 4_000),
  }
}
