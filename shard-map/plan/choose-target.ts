/**
 * Target selection for mandatory moves such as repair and drain: the store with the best isolation, then one with room
 * on its disk, then the emptiest. The balancing schedulers choose their own targets.
 */
import { USAGE_MARGIN } from './disk-usage.ts'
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
  isAllowed: (store: IndexedStore) => boolean = () => true,
): Target | PlanRefusal {
  const { settings, disks } = planning
  /** The best store that can start now, and the best one regardless of limits. */
  let best: Candidate | undefined
  let ideal: Candidate | undefined
  for (const store of planning.targets) {
    if (!isEligibleHost(store, entry, settings) || !isAllowed(store)) continue
    const candidate = {
      store,
      sharing: sharingWith(store, staying),
      overflow: disks.overflow(store, entry.statistics.bytes),
    }
    if (isBetter(candidate, ideal)) ideal = candidate
    if (!isBetter(candidate, best) || !canTakeReplica(store, entry, settings)) continue
    best = candidate
    if (best.sharing === 0 && best.overflow === 0) break
  }
  if (best === undefined || ideal === undefined) return noTarget(planning, entry)
  if (best.sharing > ideal.sharing) {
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

function isBetter({ sharing, overflow }: Candidate, other: Candidate | undefined): boolean {
  return other === undefined || sharing < other.sharing || (sharing === other.sharing && overflow < other.overflow)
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
  let best = emptiest
  for (const store of targets.slice(first + 1, first + PEER_CANDIDATES)) {
    if (!disks.hasRoom(store, entry.statistics.bytes)) continue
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
