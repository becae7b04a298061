/**
 * Implements `flotilla explain`: runs each scheduler's planning function for one shard or store and returns its current
 * decision with the reason. The placement driver keeps the history of past decisions.
 */
import type { ShardId, StoreId } from '../types.ts'
import { consistencyProblem } from './eligibility.ts'
import type { IndexedShard, IndexedStore } from './index-entries.ts'
import { type Decision, type Plan, refusePlan, type SchedulerName } from './operators/operator.ts'
import type { PlacementIndex } from './placement-index.ts'
import { decisionOf, Planning } from './planning.ts'
import type { PlanOptions } from './round.ts'
import { LoadBalance } from './schedulers/balance-load.ts'
import { ReplicaBalance } from './schedulers/balance-replicas.ts'
import { drainPlan } from './schedulers/drain.ts'
import { isolationPlan } from './schedulers/isolate.ts'
import { leaderZonePlan } from './schedulers/leader-zone.ts'
import { mergePlan } from './schedulers/merge.ts'
import { reliefPlan } from './schedulers/relieve-disk.ts'
import { repairPlan } from './schedulers/repair.ts'
import { splitPlan } from './schedulers/split.ts'
import { LeaderBalance } from './schedulers/spread-leaders.ts'

/**
 * Returns each scheduler's current decision for a shard, or undefined if the shard does not exist.
 *
 * @example
 * const decisions = explainShard(index, 2, { nowMs, round: 0 })
 */
export function explainShard(
  index: PlacementIndex,
  id: ShardId,
  options: PlanOptions,
): readonly Decision[] | undefined {
  const entry = index.shard(id)
  if (entry === undefined) return undefined
  const planning = new Planning(index, options)
  const subject = { shard: id }
  const { operator, hold } = entry
  if (operator !== undefined || hold !== undefined) {
    const reason =
      operator === undefined
        ? `shard ${id} is in cooldown after its last operator`
        : `shard ${id} has a running operator: ${operator.kind} (${operator.reason})`
    return [{ scheduler: schedulerOf(operator?.scheduler), ...subject, action: null, reason, numbers: {} }]
  }
  const leaving = entry.stores.find(({ statistics: { state } }) => state === 'draining' || state === 'decommissioning')
  const held = consistencyProblem(entry)
  const balance = [
    toDecision('balance-replicas', subject, held ?? replicaBalanceOf(planning, entry)),
    toDecision('balance-leaders', subject, held ?? leaderBalanceOf(planning, entry)),
    ...(index.settings.leaderZone === undefined
      ? []
      : [toDecision('balance-leaders', subject, held ?? leaderZonePlan(planning, entry))]),
  ]
  const decisions = [
    toDecision('repair', subject, repairPlan(planning, entry)),
    toDecision('isolation', subject, held ?? isolationPlan(planning, entry)),
    ...(leaving === undefined ? [] : [toDecision('drain', subject, drainPlan(planning, entry, leaving))]),
    toDecision('split', subject, splitPlan(planning, entry)),
    toDecision('merge', subject, mergePlan(planning, entry)),
    ...balance,
  ]
  return decisions.map((decision) => unlessPaused(decision, options))
}

/**
 * Returns the balancing decisions for a store, or undefined if the store does not exist.
 *
 * @example
 * const decisions = explainStore(index, 's1', { nowMs, round: 0 })
 */
export function explainStore(
  index: PlacementIndex,
  id: StoreId,
  options: PlanOptions,
): readonly Decision[] | undefined {
  const store = index.store(id)
  if (store === undefined) return undefined
  const planning = new Planning(index, options)
  const subject = { store: id }
  const { state, liveness } = store.statistics
  if (state !== 'up' || liveness !== 'up') {
    const { replicas, leaders } = store.planned
    const reason = `store ${id} ${unavailabilityText(store)}; it is excluded from balancing and receives no new replicas or leaders`
    return [{ scheduler: 'drain', ...subject, action: null, reason, numbers: { replicas, leaders } }]
  }
  const load = new LoadBalance(planning)
  const decisions = [
    toDecision('balance-load', subject, load.plan(store, 'ops')),
    toDecision('balance-load', subject, load.plan(store, 'writes')),
    ...replicasOf(planning, store).map((plan) => toDecision('balance-replicas', subject, plan)),
    toDecision('balance-leaders', subject, leaderPlan(new LeaderBalance(planning), store)),
  ]
  return decisions.map((decision) => unlessPaused(decision, options))
}

/** Removes the action of a paused scheduler and mentions it in the reason instead. */
function unlessPaused(decision: Decision, { paused }: PlanOptions): Decision {
  const { scheduler, action, reason } = decision
  if (paused?.has(scheduler) !== true) return decision
  const suffix = action === null ? `in addition, ${reason}` : `otherwise it would act (${action}), because: ${reason}`
  return { ...decision, action: null, reason: `scheduler ${scheduler} is paused; ${suffix}` }
}

function unavailabilityText({ statistics: { state, liveness } }: IndexedStore): string {
  const livenessText =
    liveness === 'suspect' ? 'is unreachable (its replicas are replaced once it is marked down)' : 'is down'
  if (state === 'up') return livenessText
  return liveness === 'up' ? `is ${state}` : `is ${state} and ${livenessText}`
}

function replicasOf(planning: Planning, store: IndexedStore): readonly Plan[] {
  const { disks } = planning
  const balance = new ReplicaBalance(planning)
  const moves = [nextMoveFrom(balance, store, 'replicas'), nextMoveFrom(balance, store, 'bytes')]
  const needsRelief = disks.needsRelief(store)
  if (!needsRelief && disks.roomBytes(store) > 0) return moves
  return [needsRelief ? reliefPlan(planning, store) : lowDiskReason(store), ...moves.filter(({ ok }) => ok)]
}

function lowDiskReason({ id, statistics: { availableBytes, capacityBytes } }: IndexedStore): Plan {
  const free = Math.floor((availableBytes / capacityBytes) * 100)
  const message = `the disk of store ${id} has ${free} % free, so balancing moves no replica to it`
  return refusePlan('no-room', message, { availableBytes, capacityBytes })
}

/** Returns the next move off a store, with a specific reason for a store that is at or below its share. */
function nextMoveFrom(balance: ReplicaBalance, store: IndexedStore, amount: 'replicas' | 'bytes'): Plan {
  const plan = balance.preview(store, amount)
  const has = store.planned[amount]
  if (plan.ok || plan.code !== 'nothing-to-do' || has > (plan.numbers.ideal ?? has)) return plan
  return refusePlan(
    plan.code,
    `store ${store.id} has no more ${amount} than its share, so nothing is moved off it`,
    plan.numbers,
  )
}

/** Explains replica balancing for a shard, using the first of its stores that is a balancing source. */
function replicaBalanceOf(planning: Planning, { shard, stores }: IndexedShard): Plan {
  const balance = new ReplicaBalance(planning)
  for (const store of stores) {
    for (const amount of ['replicas', 'bytes'] as const) {
      const { state, liveness } = store.statistics
      if (state !== 'up' || liveness !== 'up') continue
      const relief = planning.disks.needsRelief(store) ? reliefPlan(planning, store) : undefined
      const plan = relief?.ok ? relief : balance.preview(store, amount)
      if (plan.ok && plan.operator.shard === shard.id) return plan
      if (plan.ok)
        return refusePlan('nothing-to-do', `shard ${plan.operator.shard} will be moved off store ${store.id} first`)
      if (plan.code !== 'nothing-to-do') return plan
    }
  }
  const message = `no store of shard ${shard.id} has more replicas or bytes than its share, within the tolerance`
  return refusePlan('nothing-to-do', message)
}

function leaderBalanceOf(planning: Planning, { shard, leader }: IndexedShard): Plan {
  if (leader === undefined) return refusePlan('no-leader', `shard ${shard.id} has no leader`)
  const { state, liveness } = leader.statistics
  if (state !== 'up' || liveness !== 'up')
    return refusePlan('store-not-up', `store ${leader.id} ${unavailabilityText(leader)}`)
  const plan = leaderPlan(new LeaderBalance(planning), leader)
  if (!plan.ok || plan.operator.shard === shard.id) return plan
  const message = `the leader of shard ${plan.operator.shard} will be moved off store ${leader.id} first`
  return refusePlan('nothing-to-do', message)
}

function toDecision(
  scheduler: SchedulerName,
  subject: { readonly shard?: ShardId; readonly store?: StoreId },
  plan: Plan,
): Decision {
  if (plan.ok) return { ...subject, ...decisionOf(scheduler, plan.operator) }
  return { scheduler, ...subject, action: null, reason: plan.message, numbers: plan.numbers }
}

function leaderPlan(balance: LeaderBalance, store: IndexedStore): Plan {
  const direct = balance.direct(store)
  return direct.ok ? direct : (balance.path(store)[0] ?? direct)
}

/** Manual operators and cooldowns are reported under repair, the highest-priority scheduler. */
function schedulerOf(scheduler: SchedulerName | 'by-hand' | undefined): SchedulerName {
  return scheduler === undefined || scheduler === 'by-hand' ? 'repair' : scheduler
}
