/** Switches a replica to a new membership when the host applies a committed change (Raft §6, Thesis §4). */
import { assert } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { changeMembership, isVoter } from './membership.ts'
import { confirmReads } from './read-index.ts'
import { advanceCommit, announceCommit, broadcastEntries } from './replication.ts'
import { becomeFollower } from './roles.ts'
import { abortTransfer } from './transfer.ts'
import { type MembershipChange, type MembershipState, NO_REPLICA } from './types.ts'

export function applyMembership(core: RaftCore, change: MembershipChange): MembershipState {
  // A pending snapshot has already installed a membership that includes this change and possibly later ones.
  if (core.log.pendingSnapshot !== undefined) return core.membership
  const result = changeMembership(core.membership, change)
  // All replicas apply the same sequence of changes, so a failure here means that a leader skipped validation.
  assert(result.ok, result.ok ? '' : `committed membership change is invalid: ${result.error}`)
  core.tracker.replaceMembers(result.membership, result.fresh, core.log.lastIndex)
  core.options.trace?.({ kind: 'membership-switched', membership: core.membership })
  if (core.role === 'leader') adjustLeader(core)
  return core.membership
}

function adjustLeader(core: RaftCore): void {
  const own = core.tracker.get(core.id)
  if (own === undefined || own.isLearner) {
    // Raft §6: a removed or demoted leader keeps leading only until the change is committed.
    if (core.options.stepDownOnRemoval) becomeFollower(core, core.term, NO_REPLICA)
    return
  }
  if (core.membership.voters.length === 0) return
  // A smaller quorum may already have acknowledged pending entries and reads.
  const before = core.log.commitIndex
  if (advanceCommit(core)) announceCommit(core, before)
  // Probe new members immediately.
  else broadcastEntries(core)
  confirmReads(core)
  if (core.transferee !== NO_REPLICA && !isVoter(core.membership, core.transferee)) abortTransfer(core)
}
