/**
 * The entry point for all messages, including self-addressed ones. Applies the term rules (Raft §5.1; Figure 2, "Rules
 * for Servers"), then dispatches by role.
 */
import { unreachable } from '../base/index.ts'
import { stepCandidate } from './candidate.ts'
import type { RaftCore } from './core.ts'
import { handleVoteRequest, isInLease, leaderOf, rejectVote } from './elections.ts'
import { stepFollower } from './follower.ts'
import { stepLeader } from './leader.ts'
import { STEPPED, type StepResult } from './results.ts'
import { becomeFollower } from './roles.ts'
import type { Message } from './types.ts'

const UNKNOWN_SENDER: StepResult = { ok: false, error: 'unknown-sender' }
const LOCAL_MESSAGE: StepResult = { ok: false, error: 'local-message' }
const MISADDRESSED: StepResult = { ok: false, error: 'misaddressed' }

/** Validates the sender and recipient of a message. */
export function checkAddress(core: RaftCore, message: Message): StepResult {
  if (message.to !== core.id) return MISADDRESSED
  switch (message.type) {
    case 'AppendEntriesReply':
    case 'RequestVoteReply':
    case 'PreVoteReply':
      // With asynchronous storage, a replica also sends these to itself.
      return core.tracker.has(message.from) ? STEPPED : UNKNOWN_SENDER
    case 'HeartbeatReply':
    case 'ReadIndexReply':
      if (message.from === core.id) return LOCAL_MESSAGE
      return core.tracker.has(message.from) ? STEPPED : UNKNOWN_SENDER
    case 'Propose':
    case 'TransferLeader':
    case 'ReadIndex':
      // Forwarded requests keep their original sender, and can return to it if replicas disagree about the leader.
      return STEPPED
    default:
      return message.from === core.id ? LOCAL_MESSAGE : STEPPED
  }
}

export function step(core: RaftCore, message: Message): StepResult {
  // Forwarded requests have term 0 and are exempt from the term rules.
  if (message.term > core.term) {
    if (stepNewerTerm(core, message) === 'ignore') return STEPPED
  } else if (message.term < core.term && message.term !== 0) {
    stepOlderTerm(core, message)
    return STEPPED
  }
  if (message.type === 'RequestVote' || message.type === 'PreVote') {
    // Fortification also blocks votes in the current term, which this replica may have entered without a leader.
    if (!core.isFortifying || !isInLease(core, message)) handleVoteRequest(core, message)
    return STEPPED
  }
  switch (core.role) {
    case 'follower':
      return stepFollower(core, message)
    case 'pre-candidate':
    case 'candidate':
      return stepCandidate(core, message)
    case 'leader':
      return stepLeader(core, message)
    default:
      return unreachable(core.role)
  }
}

function stepNewerTerm(core: RaftCore, message: Message): 'go-on' | 'ignore' {
  if (message.type === 'RequestVote' || message.type === 'PreVote') {
    if (isInLease(core, message)) return 'ignore'
    // PreVote never changes the recipient's term.
    if (message.type === 'PreVote') return 'go-on'
  }
  // A granted PreVote carries a proposed term, which has not started yet.
  if (message.type === 'PreVoteReply' && message.granted) return 'go-on'
  becomeFollower(core, message.term, leaderOf(message))
  return 'go-on'
}

function stepOlderTerm(core: RaftCore, message: Message): void {
  switch (message.type) {
    case 'AppendEntries':
    case 'Heartbeat':
      // Respond with the current term to depose the stale leader. Otherwise this replica could never rejoin: leader
      // stickiness makes the voters ignore its campaigns, and PreVote does not propagate its term.
      if (core.options.checkQuorum || core.options.preVote) replyWithCurrentTerm(core, message)
      return
    case 'PreVote':
      // Without this rejection, the sender would never learn the higher term and could repeat PreVote forever.
      rejectVote(core, message)
      return
    default:
      return
  }
}

function replyWithCurrentTerm(core: RaftCore, message: Message): void {
  core.sendAfterAppend({
    type: 'AppendEntriesReply',
    from: core.id,
    to: message.from,
    term: core.term,
    index: 0,
    rejected: false,
    hintIndex: 0,
    hintTerm: 0,
  })
}
