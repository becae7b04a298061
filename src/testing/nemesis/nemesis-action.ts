/** The nemesis action type, and the limits of the failure model. */
import type { Shard } from '../../../shard-map/index.ts'
import type { SimulatedStore } from '../sim/simulated-store.ts'
import type { World } from '../sim/world.ts'
import type { FaultFamily } from './fault-families.ts'

export interface NemesisAction {
  readonly name: string
  readonly family: FaultFamily
  /** Relative frequency. */
  readonly weight: number
  /** Returns a description for the trace, or undefined if there was no target. */
  run(world: World): string | undefined
}

/** Permanent data loss must leave every group a majority of intact replicas. */
export function mayLoseData(world: World, store: SimulatedStore): boolean {
  const bad = new Set(
    world.stores.filter(
      (each) => each.isLost || each.disk.isDamaged || each.disk.isSetBack || world.hasDuplicate(each),
    ),
  )
  bad.add(store)
  return bad.size <= world.lossesMax && everyGroupKeepsMajority(world, bad)
}

/**
 * Accounts for voters that repair has removed but not replaced, and for learners that may be promoted before their data
 * loss is detected.
 */
function everyGroupKeepsMajority(world: World, bad: ReadonlySet<SimulatedStore>): boolean {
  const lost = new Set([...bad].map(({ id }) => id))
  const newest = new Map<number, Shard>()
  for (const { node } of world.stores) {
    for (const { group, isInitialised, shard } of node?.store.replicas.values() ?? []) {
      const known = newest.get(group)
      if (isInitialised && (known === undefined || known.epoch.membership < shard.epoch.membership))
        newest.set(group, shard)
    }
  }
  // The groups are unknown while no store runs.
  if (newest.size === 0) return false
  return [...newest.values()].every(({ replicas }) =>
    (['incoming', 'outgoing'] as const).every((half) => {
      const members = replicas.filter(({ role }) => role === 'voter' || role === half || role === 'learner')
      const voters = members.filter(({ role }) => role !== 'learner')
      return 2 * members.filter(({ store }) => lost.has(store)).length < voters.length
    }),
  )
}
