/** Transitions between follower, pre-candidate, candidate and leader (Raft §5.1, §5.2, Figure 4). */
import { assert, EMPTY_BYTES } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { appendOwnEntries } from './proposals.ts'
import { NO_REPLICA, type ReplicaId } from './types.ts'

export function becomeFollower(core: RaftCore, term: number, leader: ReplicaId): void {
  // A leader of a later term proves that the fortified leader is deposed. A later term alone does not.
  if (leader !== NO_REPLICA && term > core.fortifiedTerm) core.fortifiedTerm = 0
  reset(core, term)
  core.role = 'follower'
  core.leader = leader
  core.options.trace?.({ kind: 'became-follower', term, leader })
}

/** Thesis §9.6: PreVote changes neither the term nor the vote. */
export function becomePreCandidate(core: RaftCore): void {
  assert(core.role !== 'leader', 'a leader must not campaign')
  core.votes.clear()
  core.role = 'pre-candidate'
  core.leader = NO_REPLICA
  core.options.trace?.({ kind: 'became-pre-candidate', term: core.term })
}

export function becomeCandidate(core: RaftCore): void {
  assert(core.role !== 'leader', 'a leader must not campaign')
  reset(core, core.term + 1)
  if (core.term > core.fortifiedTerm) core.fortifiedTerm = 0
  core.votedFor = core.id
  core.role = 'candidate'
  core.options.trace?.({ kind: 'became-candidate', term: core.term })
}

export function becomeLeader(core: RaftCore): void {
  assert(core.role === 'candidate', `invalid transition from ${core.role} to leader`)
  reset(core, core.term)
  core.role = 'leader'
  core.leader = core.id
  const own = core.tracker.get(core.id)
  if (own !== undefined) {
    own.becomeReplicate()
    own.recentlyActive = true
  }
  // Assume that the log tail contains a membership change. This avoids a scan and only delays the next change.
  core.pendingMembershipIndex = core.log.lastIndex
  core.options.trace?.({ kind: 'became-leader', term: core.term })
  // Raft §8: a no-op entry in the new term commits all entries of earlier terms.
  appendOwnEntries(core, [{ type: 'normal', data: EMPTY_BYTES }])
}

function reset(core: RaftCore, term: number): void {
  if (core.term !== term) {
    assert(term > core.term, `term must not decrease from ${core.term} to ${term}`)
    core.term = term
    core.votedFor = NO_REPLICA
  }
  core.leader = NO_REPLICA
  core.electionElapsed = 0
  core.heartbeatElapsed = 0
  core.electionTimeoutTicks = core.options.electionTicks + core.options.random.below(core.options.electionTicks)
  core.transferee = NO_REPLICA
  core.hasSentTimeoutNow = false
  core.votes.clear()
  core.pendingMembershipIndex = 0
  core.uncommittedBytes = 0
  core.appendsDue = false
  core.reads.reset()
  const lastIndex = core.log.lastIndex
  for (let i = 0; i < core.tracker.ids.length; i++) {
    const isSelf = core.tracker.ids[i] === core.id
    core.tracker.all[i]?.reset(lastIndex, isSelf ? lastIndex : 0)
  }
}
