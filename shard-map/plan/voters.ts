/** The voters of a shard. They alone determine which failures it tolerates, so isolation ignores learners. */
import { isLowOnDisk, stagedBytes } from './eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting, isLost } from './index-entries.ts'
import type { PlanSettings } from './statistics.ts'

/** The stores whose replica votes, without `except`. */
export function votersOf({ shard, stores }: IndexedShard, except?: IndexedStore): IndexedStore[] {
  return stores.filter((store, i) => store !== except && shard.replicas[i]?.role !== 'learner')
}

/** Whether the replica must be replaced. */
export function isFailing({ statistics }: IndexedShard, store: IndexedStore): boolean {
  return isLost(store) || statistics.downReplicas.includes(store.id)
}

/** Whether the replica can contribute to a quorum now. One that cannot is replaced only once it is failing. */
export function isWorking(entry: IndexedShard, store: IndexedStore): boolean {
  const isSilent = entry.statistics.silentReplicas?.includes(store.id) === true
  return store.statistics.liveness === 'up' && !isSilent && !isFailing(entry, store)
}

/** The voters whose removal leaves the most tolerated failures: those that do not work, or else all. */
export function removableVoters(entry: IndexedShard): IndexedStore[] {
  const voters = votersOf(entry)
  const unavailable = voters.filter((store) => !isWorking(entry, store))
  return unavailable.length > 0 ? unavailable : voters
}

/** The learners that could replace a voter without a copy. One that is behind might never catch up. */
export function promotableLearners(entry: IndexedShard, settings: PlanSettings): IndexedStore[] {
  return entry.stores.filter(
    (store, i) =>
      entry.shard.replicas[i]?.role === 'learner' &&
      isAccepting(store) &&
      !isLowOnDisk(store, settings, stagedBytes(store)) &&
      isWorking(entry, store) &&
      !entry.statistics.pendingReplicas.includes(store.id),
  )
}
