/**
 * The drain scheduler. It moves leaders off draining stores, and both leaders and replicas off decommissioning stores,
 * including those of the placement driver. Stores that are down are handled by repair.
 */
import { chooseReplacement, chooseSuccessor } from '../choose-target.ts'
import { consistencyProblem, sourceLimit } from '../eligibility.ts'
import { type IndexedShard, type IndexedStore, isIdle, isLost } from '../index-entries.ts'
import { dropLearner, dropVoter, replaceVoter, transferLeader } from '../operators/expand.ts'
import { type Plan, refusePlan } from '../operators/operator.ts'
import { type Planning, SCANNED_MAX } from '../planning.ts'
import { removableVoters, votersOf } from '../voters.ts'

const SCHEDULER = 'drain'

export function planDrain(planning: Planning): void {
  for (const store of planning.index.stores()) {
    const { state } = store.statistics
    if ((state !== 'draining' && state !== 'decommissioning') || isLost(store)) continue
    visit(planning, store, store.led)
    if (state === 'decommissioning') visit(planning, store, store.followed)
  }
}

function visit(planning: Planning, store: IndexedStore, shards: IndexedStore['led']): void {
  for (const entry of shards.some(SCANNED_MAX, planning.round)) {
    if (!planning.hasBudget(SCHEDULER)) return
    if (!isIdle(entry)) continue
    const plan = drainPlan(planning, entry, store)
    planning.record(SCHEDULER, { shard: entry.shard.id, store: store.id }, plan)
    // The limit is per store, so the remaining shards would be rejected too.
    if (!plan.ok && plan.code === 'store-limit') return
  }
}

/** Plans the next operator that moves a shard's leader or replica off a draining or decommissioning store. */
export function drainPlan(planning: Planning, entry: IndexedShard, from: IndexedStore): Plan {
  const { state } = from.statistics
  // The decommission waits for a consistency repair, during which the kept replica must lead.
  const awaitsRepair = state === 'decommissioning' && entry.statistics.isInconsistent === true
  if (entry.leader === from && !awaitsRepair) {
    const successor = chooseSuccessor(planning, entry)
    if (successor !== undefined) {
      const reason = `store ${from.id} is ${state}, so its leaders are transferred`
      const numbers = { leaders: from.planned.leaders, heirLeaders: successor.planned.leaders }
      return transferLeader(entry, successor, { scheduler: SCHEDULER, reason, numbers })
    }
    if (state === 'draining') {
      return refusePlan('no-target', `no other replica of shard ${entry.shard.id} can lead now`, {
        replicas: entry.stores.length,
      })
    }
  }
  return state === 'decommissioning'
    ? leavePlan(planning, entry, from)
    : refusePlan('nothing-to-do', `a draining store keeps its replica of shard ${entry.shard.id}`)
}

function leavePlan(planning: Planning, entry: IndexedShard, from: IndexedStore): Plan {
  const { shard, stores } = entry
  const { settings } = planning
  const problem = consistencyProblem(entry) ?? sourceLimit(from, settings)
  if (problem !== undefined) return problem
  const voters = shard.replicas.filter(({ role }) => role === 'voter').length
  const numbers = { replicas: from.planned.replicas, voters }
  const rationale = { scheduler: SCHEDULER, reason: `store ${from.id} is decommissioning`, numbers } as const
  const role = shard.replicas[stores.indexOf(from)]?.role
  if (role === 'learner') return dropLearner(entry, from, rationale)
  // If another voter does not work, that one is the surplus, and this one needs a replacement.
  if (voters > settings.replicas && removableVoters(entry).includes(from))
    return dropVoter(entry, from, settings, rationale, chooseSuccessor(planning, entry))
  const target = chooseReplacement(planning, entry, votersOf(entry, from))
  return target.ok ? replaceVoter(entry, from, target.store, settings, rationale) : target
}
