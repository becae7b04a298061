/** Leader election (Raft §5.2, §5.4.1) and PreVote (Thesis §9.6). The voting rules are the same in every role. */
import { unreachable } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { isVoter } from './membership.ts'
import { broadcastAppend } from './replication.ts'
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.ts'
import type { CampaignKind } from './trace.ts'
import { type Message, NO_REPLICA, type ReplicaId } from './types.ts'

type VoteRequest = Extract<Message, { type: 'RequestVote' | 'PreVote' }>
type VoteReply = Extract<Message, { type: 'RequestVoteReply' | 'PreVoteReply' }>

/** Starts a campaign if this replica is eligible. Has no effect on a leader. */
export function startCampaign(core: RaftCore, kind: CampaignKind): void {
  if (core.role === 'leader' || (core.isFortifying && kind !== 'transfer')) return
  if (!core.isPromotable) {
    core.options.trace?.({ kind: 'campaign-refused', reason: 'unpromotable' })
    return
  }
  // Thesis §4.1: with a committed but unapplied change, votes would be counted against an outdated membership.
  if (core.log.hasUnappliedMembershipChange()) {
    core.options.trace?.({ kind: 'campaign-refused', reason: 'unapplied-membership-change' })
    return
  }
  campaign(core, kind)
}

function campaign(core: RaftCore, kind: CampaignKind): void {
  const isPreVote = kind === 'pre-election'
  if (isPreVote) becomePreCandidate(core)
  else becomeCandidate(core)
  const term = isPreVote ? core.term + 1 : core.term
  const { ids } = core.tracker
  for (const voter of ids) {
    if (!isVoter(core.membership, voter)) continue
    if (voter === core.id) {
      // The candidate's own vote also counts only after it is durable.
      const type = isPreVote ? 'PreVoteReply' : 'RequestVoteReply'
      core.sendAfterAppend({ type, from: core.id, to: core.id, term, granted: true, commitIndex: 0, commitTerm: 0 })
      continue
    }
    core.send({
      type: isPreVote ? 'PreVote' : 'RequestVote',
      from: core.id,
      to: voter,
      term,
      lastLogIndex: core.log.lastIndex,
      lastLogTerm: core.log.lastTerm,
      leadershipTransfer: kind === 'transfer',
    })
  }
}

/**
 * Raft §5.2, §5.4.1: grants at most one vote per term, and only to a log that is at least as up to date. Learners vote
 * too, because the candidate may know a newer membership in which they are voters.
 */
export function handleVoteRequest(core: RaftCore, request: VoteRequest): void {
  const isPreVote = request.type === 'PreVote'
  const mayVote =
    core.votedFor === request.from ||
    (core.votedFor === NO_REPLICA && core.leader === NO_REPLICA) ||
    (isPreVote && request.term > core.term)
  const granted = mayVote && core.log.isUpToDate(request.lastLogTerm, request.lastLogIndex)
  core.options.trace?.({
    kind: granted ? 'vote-cast' : 'vote-refused',
    candidate: request.from,
    term: core.term,
    isPreVote,
  })
  if (granted && !isPreVote) {
    // A fortifying replica gets here only through a leadership transfer, which ends the fortification.
    if (core.term > core.fortifiedTerm) core.fortifiedTerm = 0
    core.electionElapsed = 0
    core.votedFor = request.from
  }
  // A granted PreVote carries the proposed term, although the voter has not entered it.
  replyToVote(core, request, granted ? request.term : core.term, granted)
}

/** Rejects a request from an older term, so that the candidate learns the current term. */
export function rejectVote(core: RaftCore, request: VoteRequest): void {
  core.options.trace?.({
    kind: 'vote-refused',
    candidate: request.from,
    term: core.term,
    isPreVote: request.type === 'PreVote',
  })
  replyToVote(core, request, core.term, false)
}

/**
 * A rejection from a replica that cannot become leader includes its commit index. This prevents an election deadlock
 * when a joint configuration replaces voters 1 and 2 with voter 3:
 *
 * 1. Leader 1 commits the entry that leaves the joint configuration, replicates one more entry to 2, and steps down.
 * 2. Replica 3 has the leave entry but does not know that it is committed, so it still needs votes from 1 and 2.
 * 3. Both reject it because their logs are longer, and neither can campaign because both were removed.
 *
 * With the commit index, replica 3 applies the change and elects itself.
 */
function replyToVote(core: RaftCore, request: VoteRequest, term: number, granted: boolean): void {
  const includesCommit = !granted && !core.isPromotable
  core.sendAfterAppend({
    type: request.type === 'PreVote' ? 'PreVoteReply' : 'RequestVoteReply',
    from: core.id,
    to: request.from,
    term,
    granted,
    commitIndex: includesCommit ? core.log.commitIndex : 0,
    commitTerm: includesCommit ? core.log.term(core.log.commitIndex) : 0,
  })
}

/** Counts a response to the current election or PreVote round. Ignores responses to earlier ones. */
export function handleVoteReply(core: RaftCore, reply: VoteReply): void {
  const isPreVote = reply.type === 'PreVoteReply'
  if (core.role !== (isPreVote ? 'pre-candidate' : 'candidate')) return
  // A delayed grant from an earlier PreVote round does not count for the term proposed now.
  if (isPreVote && reply.granted && reply.term !== core.term + 1) return
  if (reply.commitIndex > core.log.commitIndex && learnCommit(core, reply)) return
  core.options.trace?.({ kind: 'vote-received', from: reply.from, granted: reply.granted, isPreVote })
  if (!core.votes.has(reply.from)) core.votes.set(reply.from, reply.granted)
  const { outcome } = core.tracker.tally(core.votes)
  switch (outcome) {
    case 'pending':
      return
    case 'lost':
      becomeFollower(core, core.term, NO_REPLICA)
      return
    case 'won':
      if (isPreVote) campaign(core, 'election')
      else if (isOwnVoteDurable(core)) {
        becomeLeader(core)
        broadcastAppend(core)
      }
      return
    default:
      unreachable(outcome)
  }
}

/**
 * Adopts the commit index of a vote rejection if this log has the same entry there (Log Matching). Returns true if that
 * commits a membership change, which aborts the election because its membership is outdated.
 */
function learnCommit(core: RaftCore, reply: VoteReply): boolean {
  if (core.log.term(reply.commitIndex) !== reply.commitTerm) return false
  core.log.commitTo(reply.commitIndex)
  if (!core.log.hasUnappliedMembershipChange()) return false
  becomeFollower(core, core.term, NO_REPLICA)
  return true
}

/**
 * Other voters can form a majority while the candidate's own term and vote are still being written. Becoming leader at
 * that point would violate Log Matching:
 *
 * 1. The candidate becomes leader of term 2 and replicates entry 5.
 * 2. It crashes before its write completes.
 * 3. It restarts in term 1, campaigns for term 2 again, and receives the same votes.
 * 4. It appends a different entry with the same index and term.
 */
function isOwnVoteDurable(core: RaftCore): boolean {
  return core.votes.has(core.id) || !isVoter(core.membership, core.id)
}

/** The kind of campaign that an election timeout starts. */
export function ordinaryCampaign(core: RaftCore): CampaignKind {
  return core.options.preVote ? 'pre-election' : 'election'
}

/** Raft §5.2: followers and candidates campaign when their randomized election timeout expires. */
export function tickElection(core: RaftCore): void {
  if (core.isFortifying) return
  core.electionElapsed += 1
  if (core.electionElapsed < core.electionTimeoutTicks || !core.isPromotable) return
  core.electionElapsed = 0
  startCampaign(core, ordinaryCampaign(core))
}

/** Whether the next tick will start a campaign. */
export function isAboutToCampaign(core: RaftCore): boolean {
  return (
    core.role !== 'leader' &&
    !core.isFortifying &&
    core.electionElapsed + 1 >= core.electionTimeoutTicks &&
    core.isPromotable
  )
}

/**
 * Leader stickiness (Thesis §4.2.3). Returns true if the vote request must be ignored, because this replica fortifies a
 * leader or received a leader message within the last election timeout.
 */
export function isInLease(core: RaftCore, request: VoteRequest): boolean {
  if (request.leadershipTransfer) return false
  if (core.isFortifying) {
    const { electionTicks } = core.options
    core.options.trace?.({ kind: 'vote-ignored-in-lease', candidate: request.from, ticksRemaining: electionTicks })
    return true
  }
  if (!core.options.checkQuorum || core.leader === NO_REPLICA) return false
  if (core.electionElapsed >= core.options.electionTicks) return false
  core.options.trace?.({
    kind: 'vote-ignored-in-lease',
    candidate: request.from,
    ticksRemaining: core.options.electionTicks - core.electionElapsed,
  })
  return true
}

/** Returns the sender if only a leader sends this type of message, otherwise `NO_REPLICA`. */
export function leaderOf(message: Message): ReplicaId {
  const isFromLeader =
    message.type === 'AppendEntries' || message.type === 'Heartbeat' || message.type === 'InstallSnapshot'
  return isFromLeader ? message.from : NO_REPLICA
}
