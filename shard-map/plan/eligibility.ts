/**
 * Filters that decide whether a store may receive a replica or a leader. A *problem* is a hard constraint. A *limit*
 * only throttles the schedulers, and manual requests bypass it.
 */

import { type IndexedShard, type IndexedStore, isAccepting } from './index-entries.ts'
import { type PlanRefusal, refusePlan } from './operators/operator.ts'
import type { PlanSettings } from './statistics.ts'

/** Returns the reason why the store cannot hold a replica of the shard, if any. */
export function replicaProblem(
  store: IndexedStore,
  shard: IndexedShard,
  settings: PlanSettings,
): PlanRefusal | undefined {
  const { state, liveness } = store.statistics
  if (state !== 'up' || liveness !== 'up') {
    return refusePlan(
      'store-not-up',
      `store ${store.id} is ${state === 'up' ? liveness : state} and cannot receive replicas`,
    )
  }
  if (shard.stores.includes(store)) {
    return refusePlan('already-there', `store ${store.id} already has a replica of shard ${shard.shard.id}`)
  }
  if (!hasFreeSpace(store, shard.statistics.bytes, settings)) {
    const { availableBytes, capacityBytes } = store.statistics
    return refusePlan(
      'no-room',
      `store ${store.id} has no room for the ${shard.statistics.bytes} bytes of shard ${shard.shard.id}`,
      { availableBytes, capacityBytes, receivingBytes: store.receivingBytes, bytes: shard.statistics.bytes },
    )
  }
  return undefined
}

/**
 * Whether the store keeps its minimum free space after receiving `bytes` and all replicas in transit, and its reserve
 * while it holds both their staging files and the installed data.
 */
export function hasFreeSpace(store: IndexedStore, bytes: number, settings: PlanSettings): boolean {
  const { availableBytes, capacityBytes, reserveBytes = 0 } = store.statistics
  if (capacityBytes === 0) return true
  return bytes <= spareBytes(store, settings) && availableBytes - 2 * (store.receivingBytes + bytes) >= reserveBytes
}

/** The free space above the minimum, after all replicas in transit have arrived. Negative below the minimum. */
export function spareBytes(store: IndexedStore, settings: PlanSettings): number {
  const { availableBytes, capacityBytes, reserveBytes = 0 } = store.statistics
  if (capacityBytes === 0) return Number.POSITIVE_INFINITY
  return availableBytes - store.receivingBytes - Math.max(capacityBytes * settings.freeRatioMin, 2 * reserveBytes)
}

/**
 * Whether the store is about to reject writes. The threshold lies between its reserve and the threshold of
 * `hasFreeSpace`, which provides hysteresis. Departing replicas and `returningBytes` count as free.
 */
export function isLowOnDisk(store: IndexedStore, settings: PlanSettings, returningBytes = 0): boolean {
  const { state, liveness, availableBytes, capacityBytes, reserveBytes = 0 } = store.statistics
  if (capacityBytes === 0 || state !== 'up' || liveness !== 'up') return false
  const line = Math.max((capacityBytes * settings.freeRatioMin) / 2, 1.5 * reserveBytes)
  return availableBytes + store.leavingBytes + returningBytes < line
}

/** Returns a rejection if the shard's replicas differ, because a move or merge could discard the only right copy. */
export function consistencyProblem({ shard, statistics }: IndexedShard): PlanRefusal | undefined {
  if (statistics.isInconsistent !== true) return undefined
  return refusePlan(
    'replica-unfit',
    `the replicas of shard ${shard.id} differ, so it is neither moved nor merged; run flotilla check consistency`,
  )
}

/** Returns a rejection if the store's operator limit prevents moving another replica off it. */
export function sourceLimit(store: IndexedStore, settings: PlanSettings): PlanRefusal | undefined {
  const { limits } = settings
  if (store.replicaOperators < limits.operatorsPerStore) return undefined
  const count = `${store.replicaOperators} ${store.replicaOperators === 1 ? 'operator' : 'operators'}`
  return refusePlan('store-limit', `store ${store.id} already has ${count} running`, {
    operators: store.replicaOperators,
    operatorsPerStore: limits.operatorsPerStore,
  })
}

/** Returns a rejection during a repair or decommission, because a balancing move would compete for the same stores. */
export function balancingLimit({ hasUrgentCopies }: { readonly hasUrgentCopies: boolean }): PlanRefusal | undefined {
  return hasUrgentCopies
    ? refusePlan('store-limit', 'balancing moves wait for the running repair or decommission')
    : undefined
}

/** Returns the reason why the store's replica cannot become leader, if any. */
export function leaderProblem(store: IndexedStore, shard: IndexedShard): PlanRefusal | undefined {
  const index = shard.stores.indexOf(store)
  const role = shard.shard.replicas[index]?.role
  if (role === undefined) return refusePlan('not-there', `store ${store.id} has no replica of shard ${shard.shard.id}`)
  if (role !== 'voter' && role !== 'incoming') {
    return refusePlan('not-a-voter', `the replica of shard ${shard.shard.id} on store ${store.id} is not a voter`)
  }
  const { state, liveness } = store.statistics
  if (state !== 'up' || liveness !== 'up') {
    return refusePlan(
      'store-not-up',
      `store ${store.id} is ${state === 'up' ? liveness : state} and cannot receive leaders`,
    )
  }
  const { downReplicas, pendingReplicas } = shard.statistics
  if (downReplicas.includes(store.id) || pendingReplicas.includes(store.id)) {
    return refusePlan('replica-unfit', `the replica of shard ${shard.shard.id} on store ${store.id} is down or behind`)
  }
  return undefined
}

/** Whether a scheduler could place the replica here, ignoring limits. Builds no message, so it suits long searches. */
export function isEligibleHost(store: IndexedStore, shard: IndexedShard, settings: PlanSettings): boolean {
  return isAccepting(store) && !shard.stores.includes(store) && hasFreeSpace(store, shard.statistics.bytes, settings)
}

/**
 * Like `isEligibleHost`, but disregards other shards' staging files, which only delay the copy. The measurement may
 * include the replicas in transit, so this is optimistic until they have arrived.
 */
export function mayHost(store: IndexedStore, shard: IndexedShard, settings: PlanSettings): boolean {
  const staged = stagedBytes(store)
  const { availableBytes, capacityBytes, reserveBytes = 0 } = store.statistics
  if (staged === 0 || capacityBytes === 0) return isEligibleHost(store, shard, settings)
  if (availableBytes + staged - 2 * shard.statistics.bytes < reserveBytes) return false
  const spare = spareBytes(store, settings) + store.receivingBytes + staged
  return isAccepting(store) && !shard.stores.includes(store) && shard.statistics.bytes <= spare
}

/** The most space that staging files can take in the store's last measurement. */
export function stagedBytes({ receivingBytes, disk }: IndexedStore): number {
  return Math.max(receivingBytes, disk?.stagedBytes ?? 0)
}

/** Whether the store is below its limits on concurrent operators and snapshots. */
export function isWithinLimits(store: IndexedStore, { limits }: PlanSettings): boolean {
  return (
    store.replicaOperators < limits.operatorsPerStore &&
    store.statistics.snapshots < limits.snapshotsPerStore &&
    store.receiving < limits.snapshotsPerStore
  )
}

export function canTakeReplica(store: IndexedStore, shard: IndexedShard, settings: PlanSettings): boolean {
  if (!isWithinLimits(store, settings) || !isEligibleHost(store, shard, settings)) return false
  return shard.statistics.bytes + (store.disk?.unmeasuredBytes ?? 0) <= spareBytes(store, settings)
}

/** Whether a scheduler may transfer leadership to the store, considering both constraints and limits. */
export function canTakeLeader(store: IndexedStore, shard: IndexedShard, settings: PlanSettings): boolean {
  return (
    isAccepting(store) &&
    store.statistics.refusesLeaders !== true &&
    store.transfers < settings.limits.transfersPerStore &&
    store !== shard.leader &&
    leaderProblem(store, shard) === undefined
  )
}

/**
 * Whether a transfer would move leadership from a healthy disk to a slow or nearly full one, or out of the preferred zone.
 * Balancing never does this, but a drain may have no alternative.
 */
export function isWorseLeader(to: IndexedStore, { leader }: IndexedShard, settings: PlanSettings): boolean {
  if (leader === undefined) return false
  if (to.isOutsideLeaderZone === true && leaderWeight(leader) > 0) return true
  return (isLowOnDisk(to, settings) && !isLowOnDisk(leader, settings)) || (isSlow(to) && !isSlow(leader))
}

function isSlow({ statistics }: IndexedStore): boolean {
  return statistics.slowSyncMs !== undefined
}

/** The store's weight for its share of writes, which is 0 while its disk is slow. */
export function writeWeight(store: IndexedStore): number {
  return isSlow(store) ? 0 : store.statistics.weight
}

/** The store's weight for leader balancing, which is also 0 outside the preferred zone. */
export function leaderWeight(store: IndexedStore): number {
  return store.isOutsideLeaderZone === true ? 0 : writeWeight(store)
}
