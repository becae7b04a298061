/**
 * The operator builder, shared by schedulers and manual requests. It expands a goal such as moving a replica into
 * steps, or returns a rejection. A new voter first catches up as a learner and is promoted by joint consensus. A voter
 * is demoted before it is removed. Except in `dropDamaged`, no operator reduces the voters below the replication
 * factor.
 */
import type { StoreId } from '../../types.ts'
import { leaderProblem, replicaProblem } from '../eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting } from '../index-entries.ts'
import { sharingWith } from '../isolation.ts'
import type { PlanSettings } from '../statistics.ts'
import { isWorking, votersOf } from '../voters.ts'
import { isJoint } from './apply-step.ts'
import {
  type Numbers,
  type OperatorKind,
  type OperatorStep,
  type Plan,
  type PlannedOperator,
  type PlanRefusal,
  refusePlan,
} from './operator.ts'

/** The origin of an operator and its justification. */
export interface Rationale {
  readonly scheduler: PlannedOperator['scheduler']
  readonly reason: string
  readonly numbers: Numbers
}

/** Returns the reason why no operator can start on the shard now, if any. */
export function shardProblem(entry: IndexedShard): PlanRefusal | undefined {
  const { id } = entry.shard
  if (entry.operator !== undefined) {
    return refusePlan('shard-busy', `shard ${id} has a running operator: ${entry.operator.kind}`, {}, id)
  }
  if (entry.leader === undefined) return refusePlan('no-leader', `shard ${id} has no leader`, {}, id)
  return isJoint(entry.shard) ? refusePlan('in-joint', `shard ${id} is in a joint membership`, {}, id) : undefined
}

/** Moves a voter from `from` to `to`. If the old voter is the leader, leadership moves with it. A learner on `to` is promoted. */
export function replaceVoter(
  entry: IndexedShard,
  from: IndexedStore,
  to: IndexedStore,
  settings: PlanSettings,
  rationale: Rationale,
): Plan {
  const isPromotion = roleOn(entry, to) === 'learner' && isAccepting(to)
  const problem =
    shardProblem(entry) ?? voterProblem(entry, from) ?? (isPromotion ? undefined : replicaProblem(to, entry, settings))
  if (problem !== undefined) return problem
  const { shard } = entry
  const isOptional = rationale.scheduler === 'isolation' || rationale.scheduler.startsWith('balance-')
  if (isOptional && isWorking(entry, from)) {
    // These schedulers consider the isolation of all voters, but only the working ones would survive a further failure.
    const working = votersOf(entry, from).filter((store) => isWorking(entry, store))
    if (sharingWith(to, working) > sharingWith(from, working))
      return refusePlan('worse-isolation', `the working voters of shard ${shard.id} would be less isolated`)
  }
  const isLeader = entry.leader === from
  const steps: OperatorStep[] = [
    ...addLearnerSteps(shard.id, to.id).slice(isPromotion ? 1 : 0),
    { what: 'enter-joint', shard: shard.id, promote: [to.id], demote: [from.id] },
    // An incoming voter can lead immediately. An outgoing voter must not be leader when the joint configuration ends.
    ...(isLeader ? [{ what: 'transfer-leader', shard: shard.id, to: to.id } as const] : []),
    { what: 'leave-joint', shard: shard.id },
    { what: 'remove-learner', shard: shard.id, store: from.id },
  ]
  const replicas = entry.stores.filter((store) => store !== to).map((store) => (store === from ? to.id : store.id))
  return operatorOf(entry, 'move', rationale, steps, replicas, isLeader ? to.id : entry.leader?.id)
}

export interface Replacement {
  readonly from: IndexedStore
  readonly to: IndexedStore
}

/** Moves several voters in one joint change, after copying them in parallel. `leader` must be a voter afterwards. */
export function replaceVoters(
  entry: IndexedShard,
  replacements: readonly Replacement[],
  leader: IndexedStore,
  settings: PlanSettings,
  rationale: Rationale,
): Plan {
  let problem = shardProblem(entry)
  for (const { from, to } of replacements) problem ??= voterProblem(entry, from) ?? replicaProblem(to, entry, settings)
  if (problem !== undefined) return problem
  const shard = entry.shard.id
  const promote = replacements.map(({ to }) => to.id)
  const demote = replacements.map(({ from }) => from.id)
  const steps: OperatorStep[] = [
    ...promote.map((store) => ({ what: 'add-learner', shard, store }) as const),
    ...promote.map((store) => ({ what: 'wait-caught-up', shard, store }) as const),
    { what: 'enter-joint', shard, promote, demote },
    ...(leader === entry.leader ? [] : [{ what: 'transfer-leader', shard, to: leader.id } as const]),
    { what: 'leave-joint', shard },
    ...demote.map((store) => ({ what: 'remove-learner', shard, store }) as const),
  ]
  const replicas = entry.stores.map(({ id }) => promote[demote.indexOf(id)] ?? id)
  return operatorOf(entry, 'move', rationale, steps, replicas, leader.id)
}

export function addVoter(entry: IndexedShard, to: IndexedStore, settings: PlanSettings, rationale: Rationale): Plan {
  const problem = shardProblem(entry) ?? replicaProblem(to, entry, settings)
  if (problem !== undefined) return problem
  const { id } = entry.shard
  const steps: OperatorStep[] = [
    ...addLearnerSteps(id, to.id),
    { what: 'enter-joint', shard: id, promote: [to.id], demote: [] },
    { what: 'leave-joint', shard: id },
  ]
  return operatorOf(entry, 'add-replica', rationale, steps, [...idsOf(entry.stores), to.id], entry.leader?.id)
}

/** Adds a permanent non-voting replica. Only manual requests do this. */
export function addLearner(entry: IndexedShard, to: IndexedStore, settings: PlanSettings, rationale: Rationale): Plan {
  const problem = shardProblem(entry) ?? replicaProblem(to, entry, settings)
  if (problem !== undefined) return problem
  const replicas = [...idsOf(entry.stores), to.id]
  return operatorOf(entry, 'add-replica', rationale, addLearnerSteps(entry.shard.id, to.id), replicas, entry.leader?.id)
}

/**
 * Removes a voter unless that violates the replication factor. If it is the leader, leadership first moves to
 * `successor` or to the first eligible voter.
 */
export function dropVoter(
  entry: IndexedShard,
  from: IndexedStore,
  settings: PlanSettings,
  rationale: Rationale,
  successor?: IndexedStore,
): Plan {
  const problem = shardProblem(entry) ?? voterProblem(entry, from)
  if (problem !== undefined) return problem
  const { shard } = entry
  const voters = shard.replicas.filter(({ role }) => role === 'voter').length
  if (voters - 1 < settings.replicas) {
    return refusePlan(
      'below-replication-factor',
      `cannot remove a voter: shard ${shard.id} has ${voters} voters and must keep ${settings.replicas}; move it instead`,
      { voters, replicas: settings.replicas },
    )
  }
  const next = successor ?? entry.stores.find((store) => store !== from && leaderProblem(store, entry) === undefined)
  const isLeader = entry.leader === from
  if (isLeader && next === undefined) {
    return refusePlan('no-target', `no other replica of shard ${shard.id} can lead`)
  }
  const steps: OperatorStep[] = [
    ...(isLeader && next !== undefined ? [{ what: 'transfer-leader', shard: shard.id, to: next.id } as const] : []),
    { what: 'enter-joint', shard: shard.id, promote: [], demote: [from.id] },
    { what: 'leave-joint', shard: shard.id },
    { what: 'remove-learner', shard: shard.id, store: from.id },
  ]
  const replicas = idsOf(entry.stores).filter((id) => id !== from.id)
  return operatorOf(entry, 'remove-replica', rationale, steps, replicas, isLeader ? next?.id : entry.leader?.id)
}

/**
 * Removes a corrupt or lost voter even though this goes below the replication factor; the voter no longer contributes
 * to any quorum. A later operator can then recreate it on the same store. The other voters must form a majority.
 */
export function dropDamaged(entry: IndexedShard, from: IndexedStore, rationale: Rationale): Plan {
  const problem = shardProblem(entry) ?? voterProblem(entry, from)
  if (problem !== undefined) return problem
  const { shard } = entry
  const voters = shard.replicas.filter(({ role }) => role === 'voter').length
  if (voters < 3 || entry.leader === from) {
    return refusePlan('no-target', `shard ${shard.id} has too few healthy replicas to remove the one on ${from.id}`)
  }
  const steps: OperatorStep[] = [
    { what: 'enter-joint', shard: shard.id, promote: [], demote: [from.id] },
    { what: 'leave-joint', shard: shard.id },
    { what: 'remove-learner', shard: shard.id, store: from.id },
  ]
  const replicas = idsOf(entry.stores).filter((id) => id !== from.id)
  return operatorOf(entry, 'remove-replica', rationale, steps, replicas, entry.leader?.id)
}

export function dropLearner(entry: IndexedShard, from: IndexedStore, rationale: Rationale): Plan {
  const problem = shardProblem(entry)
  if (problem !== undefined) return problem
  if (roleOn(entry, from) !== 'learner') {
    return refusePlan('not-there', `shard ${entry.shard.id} has no learner on store ${from.id}`)
  }
  const steps: OperatorStep[] = [{ what: 'remove-learner', shard: entry.shard.id, store: from.id }]
  const replicas = idsOf(entry.stores).filter((id) => id !== from.id)
  return operatorOf(entry, 'remove-learner', rationale, steps, replicas, entry.leader?.id)
}

/** Promotes a learner once it has caught up. */
export function promoteLearner(entry: IndexedShard, store: IndexedStore, rationale: Rationale): Plan {
  const problem = shardProblem(entry)
  if (problem !== undefined) return problem
  const { id } = entry.shard
  if (roleOn(entry, store) !== 'learner') {
    return refusePlan('not-there', `shard ${id} has no learner on store ${store.id}`)
  }
  const steps: OperatorStep[] = [
    { what: 'wait-caught-up', shard: id, store: store.id },
    { what: 'enter-joint', shard: id, promote: [store.id], demote: [] },
    { what: 'leave-joint', shard: id },
  ]
  return operatorOf(entry, 'promote-learner', rationale, steps, idsOf(entry.stores), entry.leader?.id)
}

/** Completes an abandoned joint membership change and removes the demoted replicas. */
export function leaveJoint(entry: IndexedShard, rationale: Rationale): Plan {
  const { shard } = entry
  if (entry.operator !== undefined || entry.leader === undefined) return shardProblem(entry) as PlanRefusal
  if (!isJoint(shard)) return refusePlan('nothing-to-do', `shard ${shard.id} is not in a joint membership`)
  const demoted = shard.replicas.filter(({ role }) => role === 'outgoing').map(({ store }) => store)
  const successor = shard.replicas.find(
    ({ role }, i) =>
      (role === 'voter' || role === 'incoming') && leaderProblem(entry.stores[i] as IndexedStore, entry) === undefined,
  )
  const isLeaving = demoted.includes(entry.leader.id)
  if (isLeaving && successor === undefined)
    return refusePlan('no-target', `no remaining voter can lead shard ${shard.id}`)
  const steps: OperatorStep[] = [
    ...(isLeaving && successor !== undefined
      ? [{ what: 'transfer-leader', shard: shard.id, to: successor.store } as const]
      : []),
    { what: 'leave-joint', shard: shard.id },
    ...demoted.map((store) => ({ what: 'remove-learner', shard: shard.id, store }) as const),
  ]
  const replicas = idsOf(entry.stores).filter((id) => !demoted.includes(id))
  return operatorOf(entry, 'leave-joint', rationale, steps, replicas, isLeaving ? successor?.store : entry.leader.id)
}

export function transferLeader(entry: IndexedShard, to: IndexedStore, rationale: Rationale): Plan {
  const problem = shardProblem(entry) ?? leaderProblem(to, entry)
  if (problem !== undefined) return problem
  if (entry.leader === to) {
    return refusePlan('nothing-to-do', `store ${to.id} already leads shard ${entry.shard.id}`)
  }
  const steps: OperatorStep[] = [{ what: 'transfer-leader', shard: entry.shard.id, to: to.id }]
  return operatorOf(entry, 'transfer-leader', rationale, steps, idsOf(entry.stores), to.id)
}

/**
 * Returns the steps that co-locate the replicas and leader of `moved` with those of `anchor` before a merge. All new
 * replicas are added as learners first, then swapped in with one joint change.
 */
export function alignSteps(
  moved: IndexedShard,
  anchor: IndexedShard,
  settings: PlanSettings,
):
  | { readonly ok: true; readonly steps: readonly OperatorStep[]; readonly arriving: readonly IndexedStore[] }
  | PlanRefusal {
  const { id } = moved.shard
  const promote = anchor.stores.filter((store) => !moved.stores.includes(store))
  const demote = moved.stores.filter((store) => !anchor.stores.includes(store))
  for (const entry of [moved, anchor]) {
    const problem = shardProblem(entry) ?? learnerProblem(entry, entry === moved ? anchor : moved)
    if (problem !== undefined) return problem
  }
  for (const store of promote) {
    const problem = replicaProblem(store, moved, settings)
    if (problem !== undefined) return problem
  }
  if (demote.length > promote.length && votersOf(anchor).length < settings.replicas) {
    return refusePlan('below-replication-factor', `shard ${anchor.shard.id} has only ${votersOf(anchor).length} voters`)
  }
  const leader = anchor.leader as IndexedStore
  const steps: OperatorStep[] = promote.flatMap((store) => addLearnerSteps(id, store.id))
  const transfer = moved.leader === leader ? [] : [{ what: 'transfer-leader', shard: id, to: leader.id } as const]
  if (promote.length + demote.length === 0) return { ok: true, steps: [...steps, ...transfer], arriving: [] }
  steps.push({ what: 'enter-joint', shard: id, promote: idsOf(promote), demote: idsOf(demote) })
  steps.push(...transfer, { what: 'leave-joint', shard: id })
  for (const store of demote) steps.push({ what: 'remove-learner', shard: id, store: store.id })
  return { ok: true, steps, arriving: promote }
}

/** A merge must neither remove a learner nor extend it to a range for which it was not requested. */
function learnerProblem(entry: IndexedShard, other: IndexedShard): PlanRefusal | undefined {
  const isShared = (store: IndexedStore): boolean =>
    roleOn(other, store) === 'learner' && other.statistics.wantedLearners.includes(store.id)
  const learner = entry.stores.find((store) => roleOn(entry, store) === 'learner' && !isShared(store))
  if (learner === undefined) return undefined
  const { id } = entry.shard
  const message = `shard ${id} has a learner on store ${learner.id}; remove it, or add it to shard ${other.shard.id} too`
  return refusePlan('replica-unfit', message, {}, id)
}

function operatorOf(
  entry: IndexedShard,
  kind: OperatorKind,
  rationale: Rationale,
  steps: readonly OperatorStep[],
  replicas: readonly StoreId[],
  leader: StoreId | undefined,
): Plan {
  const { shard, statistics } = entry
  const bytesToSend = steps.some(({ what }) => what === 'add-learner') ? statistics.bytes : 0
  const influence = [{ shard: shard.id, replicas, leader }]
  return {
    ok: true,
    operator: { kind, shard: shard.id, epoch: shard.epoch, ...rationale, steps, bytesToSend, influence },
  }
}

function addLearnerSteps(shard: number, store: StoreId): OperatorStep[] {
  return [
    { what: 'add-learner', shard, store },
    { what: 'wait-caught-up', shard, store },
  ]
}

function roleOn(entry: IndexedShard, store: IndexedStore) {
  return entry.shard.replicas[entry.stores.indexOf(store)]?.role
}

function voterProblem(entry: IndexedShard, store: IndexedStore): PlanRefusal | undefined {
  const role = roleOn(entry, store)
  if (role === 'voter') return undefined
  if (role === undefined) return refusePlan('not-there', `store ${store.id} has no replica of shard ${entry.shard.id}`)
  return refusePlan('not-a-voter', `the replica of shard ${entry.shard.id} on store ${store.id} is not a voter`)
}

function idsOf(stores: readonly IndexedStore[]): StoreId[] {
  return stores.map((store) => store.id)
}
