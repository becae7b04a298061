/**
 * Target selection for mandatory moves such as repair and drain: the store with the best isolation, then one with room
 * on its disk, then the emptiest. The balancing schedulers choose their own targets.
 */
import { USAGE_MARGIN } from './disk-usage.ts'
import { canTakeLeader, canTakeReplica, isLowOnDisk, leaderWeight, mayHost } from './eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting } from './index-entries.ts'
import { sharingOf, sharingWith } from './isolation.ts'
import { type PlanRefusal, refusePlan } from './operators/operator.ts'
import { peerCost } from './peers.ts'
import type { Planning } from './planning.ts'
import { isWorking, promotableLearners } from './voters.ts'

const PEER_CANDIDATES = 16

export interface Target {
  readonly ok: true
  readonly store: IndexedStore
  /** The sharing score (see `isolation.ts`) of the remaining replicas together with the target. */
  readonly sharing: number
}

/** Like `chooseTarget`, but chooses a learner if no other store can take the voter or isolates it as well. */
export function chooseReplacement(
  planning: Planning,
  entry: IndexedShard,
  staying: readonly IndexedStore[],
): Target | PlanRefusal {
  const compare = byIsolation(entry, staying)
  const [learner] = promotableLearners(entry, planning.settings).sort(compare)
  if (
    learner === undefined ||
    planning.targets.some((store) => mayHost(store, entry, planning.settings) && compare(store, learner) <= 0)
  )
    return chooseTarget(planning, entry, staying)
  return { ok: true, store: learner, sharing: sharingOf([...staying, learner]) }
}

/** Chooses a store for a new replica, given the stores whose replicas remain. */
export function chooseTarget(
  planning: Planning,
  entry: IndexedShard,
  staying: readonly IndexedStore[],
  isAllowed: (store: IndexedStore) => boolean = () => true,
): Target | PlanRefusal {
  const { settings, disks } = planning
  const compare = byIsolation(entry, staying)
  const isBetter = ({ store, overflow }: Candidate, other: Candidate | undefined): boolean =>
    other === undefined || (compare(store, other.store) || overflow - other.overflow) < 0
  /** The best store that can start now, and the best one regardless of limits. */
  let best: Candidate | undefined
  let ideal: Candidate | undefined
  for (const store of planning.targets) {
    if (!mayHost(store, entry, settings) || !isAllowed(store)) continue
    const candidate = {
      store,
      sharing: sharingWith(store, staying),
      // A mandatory move does not wait because of projected growth.
      overflow: disks.overflow(store, entry.statistics.bytes, 0),
    }
    if (isBetter(candidate, ideal)) ideal = candidate
    if (!isBetter(candidate, best) || !canTakeReplica(store, entry, settings)) continue
    best = candidate
    if (best.sharing === 0 && best.overflow === 0) break
  }
  if (best === undefined || ideal === undefined) return noTarget(planning, entry)
  if (compare(best.store, ideal.store) > 0) {
    // Wait for the better store. Using this one would weaken isolation and require a second move.
    const message = `the stores that best isolate the replicas of shard ${entry.shard.id} are busy with other operators`
    return refusePlan('store-limit', message, { sharing: best.sharing, sharingMin: ideal.sharing })
  }
  if (best.overflow > ideal.overflow + USAGE_MARGIN) {
    return refusePlan('store-limit', `the stores with room for shard ${entry.shard.id} are busy with other operators`)
  }
  const store = preferPeer(planning, entry, staying, best.store)
  return { ok: true, store: isAllowed(store) ? store : best.store, sharing: sharingOf(staying) + best.sharing }
}

interface Candidate {
  readonly store: IndexedStore
  readonly sharing: number
  /** See `DiskUsage.overflow`. */
  readonly overflow: number
}

/** Orders targets, best first. The working voters come first, because only they would survive a further failure. */
function byIsolation(
  entry: IndexedShard,
  staying: readonly IndexedStore[],
): (a: IndexedStore, b: IndexedStore) => number {
  const working = staying.filter((store) => isWorking(entry, store))
  return (a, b) =>
    sharingWith(a, working) - sharingWith(b, working) || sharingWith(a, staying) - sharingWith(b, staying)
}

/** Among the stores that isolate as well as `emptiest` and are about as empty, returns the closest peer. */
function preferPeer(
  { targets, settings, disks }: Planning,
  entry: IndexedShard,
  staying: readonly IndexedStore[],
  emptiest: IndexedStore,
): IndexedStore {
  const { toleranceRatio } = settings.balance
  const bytesToleranceMin = disks.bytesToleranceMin(emptiest)
  const first = targets.indexOf(emptiest)
  const compare = byIsolation(entry, staying)
  let best = emptiest
  for (const store of targets.slice(first + 1, first + PEER_CANDIDATES)) {
    if (!disks.hasRoom(store, entry.statistics.bytes)) continue
    const scale = ((1 + toleranceRatio / 2) * store.statistics.weight) / emptiest.statistics.weight
    const { replicas, bytes } = store.planned
    if (replicas > scale * emptiest.planned.replicas || bytes > scale * emptiest.planned.bytes + bytesToleranceMin)
      continue
    if (!canTakeReplica(store, entry, settings) || compare(store, emptiest) > 0) continue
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
