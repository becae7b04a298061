/**
 * Membership changes, simple and by joint consensus (Raft §6, Thesis §4), as pure functions from one configuration to
 * the next. Every result is checked against the invariants. `membership-apply.ts` installs a result on a replica.
 */
import { assert, unreachable } from '../base/index.ts'
import type { MembershipChange, MembershipOperation, MembershipState, ReplicaId } from './types.ts'
import { NO_REPLICA } from './types.ts'

export const EMPTY_MEMBERSHIP: MembershipState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

export type MembershipError =
  | 'removed all voters'
  | 'more than one voter changed without entering joint config'
  | "can't apply simple config change in joint config"
  | 'config is already joint'
  | "can't make a zero-voter config joint"
  | "can't leave a non-joint config"

/** `fresh` lists members that are new, or were removed and added again. The leader resets their Progress. */
export type MembershipResult =
  | { readonly ok: true; readonly membership: MembershipState; readonly fresh: ReadonlySet<ReplicaId> }
  | { readonly ok: false; readonly error: MembershipError }

export function isJoint(membership: MembershipState): boolean {
  return membership.votersOutgoing.length > 0
}

export function isVoter(membership: MembershipState, replica: ReplicaId): boolean {
  return membership.voters.includes(replica) || membership.votersOutgoing.includes(replica)
}

/** Returns all voters and learners in ascending order. */
export function membersOf(membership: MembershipState): readonly ReplicaId[] {
  const all = new Set([...membership.voters, ...membership.votersOutgoing, ...membership.learners])
  return ascending(all)
}

/** Computes the next membership: leaves a joint configuration, enters one, or makes a simple change. */
export function changeMembership(membership: MembershipState, change: MembershipChange): MembershipResult {
  if (isLeaving(change)) return leaveJoint(membership)
  if (change.transition !== 'auto' || change.operations.length > 1) {
    return enterJoint(membership, change.operations, change.transition !== 'joint-explicit')
  }
  return simpleChange(membership, change.operations)
}

/** Whether the change requests leaving a joint configuration. */
export function isLeaving(change: MembershipChange): boolean {
  return change.transition === 'auto' && change.operations.length === 0
}

/** Thesis §4.1: at most one voter changes, so the old and new majorities overlap without joint consensus. */
export function simpleChange(
  membership: MembershipState,
  operations: readonly MembershipOperation[],
): MembershipResult {
  if (isJoint(membership)) return { ok: false, error: "can't apply simple config change in joint config" }
  const draft = new Draft(membership)
  for (const operation of operations) draft.perform(operation)
  if (draft.voters.size === 0) return { ok: false, error: 'removed all voters' }
  if (symmetricDifference(draft.voters, membership.voters) > 1) {
    return { ok: false, error: 'more than one voter changed without entering joint config' }
  }
  return draft.finish()
}

/** Raft §6: in a joint configuration, a quorum needs a majority of both the old and the new voters. */
export function enterJoint(
  membership: MembershipState,
  operations: readonly MembershipOperation[],
  autoLeave: boolean,
): MembershipResult {
  if (isJoint(membership)) return { ok: false, error: 'config is already joint' }
  if (membership.voters.length === 0) return { ok: false, error: "can't make a zero-voter config joint" }
  const draft = new Draft(membership)
  for (const voter of membership.voters) draft.outgoing.add(voter)
  draft.autoLeave = autoLeave
  for (const operation of operations) draft.perform(operation)
  if (draft.voters.size === 0) return { ok: false, error: 'removed all voters' }
  return draft.finish()
}

/** Raft §6: drops the outgoing voter set. Demoted voters become learners. */
export function leaveJoint(membership: MembershipState): MembershipResult {
  if (!isJoint(membership)) return { ok: false, error: "can't leave a non-joint config" }
  const draft = new Draft(membership)
  for (const replica of draft.learnersNext) draft.learners.add(replica)
  draft.learnersNext.clear()
  draft.outgoing.clear()
  draft.autoLeave = false
  return draft.finish()
}

/** Sorts a membership read from disk or from a snapshot, and asserts that it is valid. */
export function restoreMembership(stored: MembershipState): MembershipState {
  const membership: MembershipState = {
    voters: ascending(stored.voters),
    votersOutgoing: ascending(stored.votersOutgoing),
    learners: ascending(stored.learners),
    learnersNext: ascending(stored.learnersNext),
    autoLeave: stored.autoLeave,
  }
  checkInvariants(membership)
  return membership
}

/** A mutable copy of a membership, to which operations are applied. */
class Draft {
  readonly voters: Set<ReplicaId>
  readonly outgoing: Set<ReplicaId>
  readonly learners: Set<ReplicaId>
  readonly learnersNext: Set<ReplicaId>
  readonly fresh = new Set<ReplicaId>()
  autoLeave: boolean

  constructor(membership: MembershipState) {
    checkInvariants(membership)
    this.voters = new Set(membership.voters)
    this.outgoing = new Set(membership.votersOutgoing)
    this.learners = new Set(membership.learners)
    this.learnersNext = new Set(membership.learnersNext)
    this.autoLeave = membership.autoLeave
  }

  perform(operation: MembershipOperation): void {
    const replica = operation.replica
    if (replica === NO_REPLICA) return
    switch (operation.kind) {
      case 'add-voter':
        this.#addVoter(replica)
        break
      case 'add-learner':
        this.#addLearner(replica)
        break
      case 'remove':
        this.#remove(replica)
        break
      case 'update':
        break
      default:
        unreachable(operation.kind)
    }
  }

  #isMember(replica: ReplicaId): boolean {
    return this.voters.has(replica) || this.outgoing.has(replica) || this.learners.has(replica)
  }

  #addVoter(replica: ReplicaId): void {
    if (!this.#isMember(replica)) this.fresh.add(replica)
    this.learners.delete(replica)
    this.learnersNext.delete(replica)
    this.voters.add(replica)
  }

  #addLearner(replica: ReplicaId): void {
    if (!this.#isMember(replica)) this.fresh.add(replica)
    this.voters.delete(replica)
    // An outgoing voter keeps its vote until the joint configuration ends, and becomes a learner only then.
    if (this.outgoing.has(replica)) this.learnersNext.add(replica)
    else this.learners.add(replica)
  }

  #remove(replica: ReplicaId): void {
    this.voters.delete(replica)
    this.learners.delete(replica)
    this.learnersNext.delete(replica)
  }

  finish(): MembershipResult {
    const membership: MembershipState = {
      voters: ascending(this.voters),
      votersOutgoing: ascending(this.outgoing),
      learners: ascending(this.learners),
      learnersNext: ascending(this.learnersNext),
      autoLeave: this.autoLeave,
    }
    checkInvariants(membership)
    return { ok: true, membership, fresh: this.fresh }
  }
}

function checkInvariants(membership: MembershipState): void {
  const { voters, votersOutgoing, learners, learnersNext } = membership
  for (const replica of learnersNext) {
    assert(votersOutgoing.includes(replica), `future learner ${replica} must be an outgoing voter`)
    assert(!voters.includes(replica), `future learner ${replica} must not be an incoming voter`)
  }
  for (const replica of learners) {
    assert(!voters.includes(replica), `learner ${replica} is a voter`)
    assert(!votersOutgoing.includes(replica), `learner ${replica} is an outgoing voter`)
  }
  assert(votersOutgoing.length > 0 || !membership.autoLeave, 'autoLeave requires a joint configuration')
}

function ascending(replicas: Iterable<ReplicaId>): readonly ReplicaId[] {
  return [...replicas].sort((a, b) => a - b)
}

function symmetricDifference(changed: ReadonlySet<ReplicaId>, before: readonly ReplicaId[]): number {
  let kept = 0
  for (const replica of before) if (changed.has(replica)) kept += 1
  return before.length - kept + (changed.size - kept)
}
