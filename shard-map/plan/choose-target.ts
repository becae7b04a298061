/**
 * Target selection for mandatory moves such as repair and drain: the store with the best isolation, then the emptiest.
 * The balancing schedulers choose their own targets.
 */
import { canTakeLeader, canTakeReplica, isEligibleHost, isLowOnDisk, leaderWeight } from './eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting } from './index-entries.ts'
import { sharingOf, sharingWith } from './isolation.ts'
import { type PlanRefusal, refusePlan } from './operators/operator.ts'
import { peerCost } from './peers.ts'
import type { Planning } from './planning.ts'

const PEER_CANDIDATES = 16

export interface Target {
  readonly ok: true
  readonly store: IndexedStore
  /** The sharing score (see `isolation.ts`) of the remaining replicas together with the target. */
  readonly sharing: number
}

/** Chooses a store for a new replica, given the stores whose replicas remain. */
export function chooseTarget(
  planning: Planning,
  entry: IndexedShard,
  staying: readonly IndexedStore[],
): Target | PlanRefusal {
  const { settings } = planning
  let best: IndexedStore | undefined
  let bestSharing = Number.POSITIVE_INFINITY
  let leastSharing = Number.POSITIVE_INFINITY
  for (const store of planning.targets) {
    if (!isEligibleHost(store, entry, settings)) continue
    const sharing = sharingWith(store, staying)
    leastSharing = Math.min(leastSharing, sharing)
    if (sharing >= bestSharing || !canTakeReplica(store, entry, settings)) continue
    best = store
    bestSharing = sharing
    if (sharing === 0) break
  }
  if (best === undefined) return noTarget(planning, entry)
  if (bestSharing > leastSharing) {
    // Wait for the better store. Using this one would weaken isolation and require a second move.
    const message = `the stores that best isolate the replicas of shard ${entry.shard.id} are busy with other operators`
    return refusePlan('store-limit', message, { sharing: bestSharing, sharingMin: leastSharing })
  }
  return { ok: true, store: preferPeer(planning, entry, staying, best), sharing: sharingOf(staying) + bestSharing }
}

/** Among the stores that isolate as well as `emptiest` and are about as empty, returns the closest peer. */
function preferPeer(
  { targets, settings }: Planning,
  entry: IndexedShard,
  staying: readonly IndexedStore[],
  emptiest: IndexedStore,
): IndexedStore {
  const { toleranceRatio, bytesToleranceMin } = settings.balance
  const first = targets.indexOf(emptiest)
  let best = emptiest
  for (const store of targets.slice(first + 1, first + PEER_CANDIDATES)) {
    const scale = ((1 + toleranceRatio / 2) * store.statistics.weight) / emptiest.statistics.weight
    const { replicas, bytes } = store.planned
    if (replicas > scale * emptiest.planned.replicas || bytes > scale * emptiest.planned.bytes + bytesToleranceMin)
      continue
    if (!canTakeReplica(store, entry, settings) || sharingWith(store, staying) > sharingWith(emptiest, staying))
      continue
    if (peerCost(store, staying) < peerCost(best, staying)) best = store
  }
  return best
}

/** Chooses the eligible voter with the fewest leaders per weight. A store low on disk space is the last resort. */
export function chooseSuccessor(planning: Planning, entry: IndexedShard): IndexedStore | undefined {
  let best: IndexedStore | undefined
  for (const store of entry.stores) {
    if (!canTakeLeader(store, entry, planning.settings)) continue
    const isShort = isLowOnDisk(store, planning.settings)
    const isBestShort = best !== undefined && isLowOnDisk(best, planning.settings)
    if (best === undefined || (isBestShort && !isShort)) best = store
    else if (isShort === isBestShort && leadersPerWeight(store) < leadersPerWeight(best)) best = store
  }
  return best
}

function leadersPerWeight(store: IndexedStore): number {
  return (store.planned.leaders + 1) / leaderWeight(store)
}

function noTarget({ index }: Planning, entry: IndexedShard): PlanRefusal {
  let stores = 0
  let accepting = 0
  for (const store of index.stores()) {
    stores++
    if (isAccepting(store) && !entry.stores.includes(store)) accepting++
  }
  const reason = accepting === 0 ? 'no other store is up' : `the ${accepting} other stores are busy or full`
  return refusePlan('no-target', `no store can take a replica of shard ${entry.shard.id}: ${reason}`, {
    stores,
    accepting,
  })
}
