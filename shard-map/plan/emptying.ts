/**
 * Finds the stores of weight 0 that balancing is emptying. The ideals of the other stores must include their replicas.
 * Otherwise those stores look too full, and give away replicas that they must take back after a cooldown. A store whose
 * replicas cannot leave must not count, because the others would then all stay below their ideals and never balance.
 */
import { isEligibleHost } from './eligibility.ts'
import { type IndexedShard, type IndexedStore, isMovable } from './index-entries.ts'
import { sharingWith } from './isolation.ts'
import type { Planning } from './planning.ts'
import { votersOf } from './voters.ts'

/** Shards sampled per store and role. */
const SAMPLE_MAX = 32

export function emptyingStores(planning: Planning): readonly IndexedStore[] {
  return [...planning.index.stores()].filter((store) => {
    const { state, liveness, weight } = store.statistics
    if (weight > 0 || state !== 'up' || liveness !== 'up') return false
    const sample = [store.followed, store.led].flatMap((shards) => [...shards.some(SAMPLE_MAX, planning.round)])
    return sample.some((entry) => canLeave(planning, entry, store))
  })
}

/** Whether some store could take the voter without worsening isolation, regardless of the limits on operators. */
function canLeave({ targets, settings }: Planning, entry: IndexedShard, from: IndexedStore): boolean {
  if (!isMovable(entry) || !votersOf(entry).includes(from)) return false
  const staying = votersOf(entry, from)
  const sharingMax = sharingWith(from, staying)
  return targets.some((to) => isEligibleHost(to, entry, settings) && sharingWith(to, staying) <= sharingMax)
}
