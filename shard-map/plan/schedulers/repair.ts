/**
 * The repair scheduler, which has the highest priority. It restores the replication factor and cleans up abandoned
 * membership changes and merges. A replica is replaced if its store is down or decommissioned, or if the replica is
 * corrupt or unresponsive on a live store.
 *
 * The replacement is added before the old voter is removed. The exception is a replica that is confirmed lost when no
 * other store can take it: that replica is removed first and then recreated on the same store.
 */

import { chooseReplacement } from '../choose-target.ts'
import { consistencyProblem } from '../eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting, isLost, mayBeRepaired } from '../index-entries.ts'
import { sharingOf } from '../isolation.ts'
import { isJoint } from '../operators/apply-step.ts'
import {
  addVoter,
  dropDamaged,
  dropLearner,
  dropVoter,
  leaveJoint,
  promoteLearner,
  type Rationale,
  replaceVoter,
} from '../operators/expand.ts'
import { type Plan, refusePlan } from '../operators/operator.ts'
import { type Planning, SCANNED_MAX } from '../planning.ts'
import { isFailing, isWorking, removableVoters, votersOf } from '../voters.ts'
import { rollBackOrphanedMerge } from './merge.ts'

const SCHEDULER = 'repair'

export function planRepair(planning: Planning): void {
  const { index, round } = planning
  for (const store of index.stores()) {
    if (!isLost(store)) continue
    for (const shards of [store.followed, store.led]) visit(planning, shards.some(SCANNED_MAX, round))
  }
  visit(planning, index.irregular.some(SCANNED_MAX, round))
}

function visit(planning: Planning, shards: Iterable<IndexedShard>): void {
  for (const entry of shards) {
    if (!planning.hasBudget(SCHEDULER)) return
    if (!mayBeRepaired(entry)) continue
    const plan = repairPlan(planning, entry)
    if (plan.ok || plan.code !== 'nothing-to-do') planning.record(SCHEDULER, { shard: entry.shard.id }, plan)
  }
}

/** Plans the shard's next repair. Any further repair is planned after this one completes. */
export function repairPlan(planning: Planning, entry: IndexedShard): Plan {
  const { shard, leader } = entry
  if (leader === undefined || isLost(leader)) {
    return refusePlan(
      'no-leader',
      `shard ${shard.id} has no leader; its membership cannot change until it regains a quorum`,
    )
  }
  const { stoppedFor } = entry.statistics
  // The membership of a frozen shard cannot change, so unfreeze it first.
  if (stoppedFor !== undefined) {
    const reason = `it is frozen for an abandoned merge into shard ${stoppedFor}`
    return rollBackOrphanedMerge(entry, planning.index.shard(stoppedFor), stoppedFor, rationaleFor(reason))
  }
  if (isJoint(shard)) return leaveJoint(entry, rationaleFor('a membership change was left unfinished'))
  const leftOver = leftOverLearner(entry)
  const voters = votersOf(entry)
  const failing = voters.filter((store) => isFailing(entry, store))
  const { replicas } = planning.settings
  if (leftOver !== undefined) return learnerPlan(entry, leftOver, voters.length < replicas)
  const numbers = { voters: voters.length, failing: failing.length, replicas }
  const lost = failing[0]
  if (voters.length > replicas) {
    const reason = `${voters.length} voters instead of ${replicas}`
    return dropOne(planning, entry, { scheduler: SCHEDULER, reason, numbers })
  }
  if (lost !== undefined) {
    const target = chooseReplacement(planning, entry, votersOf(entry, lost))
    if (!target.ok) {
      // The same store can host the replacement, but only after the lost replica is removed.
      if (!mayRemoveFirst(entry, lost) || failing.length > 1) return target
      const reason = `the replica on live store ${lost.id} is lost and is removed so that it can be recreated`
      return dropDamaged(entry, lost, { scheduler: SCHEDULER, reason, numbers })
    }
    const rationale = {
      scheduler: SCHEDULER,
      reason: `${lossOf(entry, lost)}, so its replica is replaced`,
      numbers,
    } as const
    return replaceVoter(entry, lost, target.store, planning.settings, rationale)
  }
  if (voters.length < replicas) {
    const target = chooseReplacement(planning, entry, voters)
    if (!target.ok) return target
    const reason = `${voters.length} voters instead of ${replicas}`
    const rationale = { scheduler: SCHEDULER, reason, numbers } as const
    if (entry.stores.includes(target.store)) return promoteLearner(entry, target.store, rationale)
    return addVoter(entry, target.store, planning.settings, rationale)
  }
  const silent = voters.find((store) => store.statistics.liveness !== 'up')
  const caveat =
    silent === undefined
      ? ''
      : `; the one on unreachable store ${silent.id} will be replaced once that store is marked down`
  return refusePlan('nothing-to-do', `shard ${shard.id} has its ${replicas} voters${caveat}`, numbers)
}

function rationaleFor(reason: string): Rationale {
  return { scheduler: SCHEDULER, reason, numbers: {} }
}

/**
 * Removing a voter first leaves the shard one failure away from losing its quorum, so the loss must be confirmed. An
 * unreachable store may return with an intact replica that the quorum then needs.
 */
function mayRemoveFirst({ statistics }: IndexedShard, store: IndexedStore): boolean {
  return store.statistics.liveness === 'up' && !isLost(store) && statistics.lostReplicas.includes(store.id)
}

function lossOf({ statistics }: IndexedShard, store: IndexedStore): string {
  if (isLost(store)) return `store ${store.id} is ${store.statistics.state === 'gone' ? 'gone' : 'down'}`
  const isConfirmedLost = statistics.lostReplicas.includes(store.id)
  return `the replica on store ${store.id} ${isConfirmedLost ? 'is lost although the store is up' : 'does not respond to its leader'}`
}

/** Finds a learner that has failed or was not requested manually. */
function leftOverLearner(entry: IndexedShard): IndexedStore | undefined {
  const { shard, statistics, stores } = entry
  return stores.find(
    (store, i) =>
      shard.replicas[i]?.role === 'learner' &&
      (!statistics.wantedLearners.includes(store.id) || isFailing(entry, store)),
  )
}

function learnerPlan(entry: IndexedShard, learner: IndexedStore, isNeeded: boolean): Plan {
  const reason = `the learner on store ${learner.id} is left over from an unfinished change`
  const { pendingReplicas } = entry.statistics
  if (isNeeded && isWorking(entry, learner) && !pendingReplicas.includes(learner.id)) {
    return promoteLearner(entry, learner, rationaleFor(`${reason}, and a voter is missing`))
  }
  return dropLearner(entry, learner, rationaleFor(reason))
}

/** The removable voters, with the most dispensable for the isolation of `staying` first. */
export function byDispensability(entry: IndexedShard, staying = votersOf(entry)): IndexedStore[] {
  const rank = (store: IndexedStore): number => sharingOf(staying.filter((other) => other !== store))
  return removableVoters(entry).sort(
    (a, b) =>
      Number(isFailing(entry, b)) - Number(isFailing(entry, a)) ||
      // A leader's report of a silent replica is older than the liveness of its store.
      Number(a.statistics.liveness === 'up') - Number(b.statistics.liveness === 'up') ||
      rank(a) - rank(b) ||
      Number(isAccepting(a)) - Number(isAccepting(b)) ||
      Number(a === entry.leader) - Number(b === entry.leader) ||
      b.planned.replicas - a.planned.replicas,
  )
}

/** Removes the most dispensable voter. The leader can be removed only if it has a successor. */
function dropOne(planning: Planning, entry: IndexedShard, rationale: Rationale): Plan {
  let refusal: Plan | undefined
  for (const store of byDispensability(entry)) {
    const problem = isFailing(entry, store) ? undefined : consistencyProblem(entry)
    const plan = problem ?? dropVoter(entry, store, planning.settings, rationale)
    if (plan.ok) return plan
    refusal ??= plan
  }
  return refusal ?? refusePlan('nothing-to-do', `shard ${entry.shard.id} has no removable voter`)
}
