/**
 * Message handling for followers: log replication (Raft §5.3), snapshots (Raft §7), and forwarding requests to the
 * leader. A candidate that discovers the leader of its term steps down and continues here (Raft §5.2).
 */
import type { RaftCore } from './core.ts'
import { startCampaign } from './elections.ts'
import { LogRollbackError } from './log-rollback.ts'
import { isVoter, restoreMembership } from './membership.ts'
import { handleReadIndexReply } from './read-index.ts'
import { STEPPED, type StepResult } from './results.ts'
import { type Message, NO_REPLICA, type ReplicaId, type SnapshotMeta } from './types.ts'

const DROPPED: StepResult = { ok: false, error: 'proposal-dropped' }

export function stepFollower(core: RaftCore, message: Message): StepResult {
  switch (message.type) {
    case 'AppendEntries':
      recordLeaderContact(core, message.from)
      handleAppendEntries(core, message)
      return STEPPED
    case 'Heartbeat':
      recordLeaderContact(core, message.from)
      handleHeartbeat(core, message)
      return STEPPED
    case 'InstallSnapshot':
      recordLeaderContact(core, message.from)
      handleInstallSnapshot(core, message)
      return STEPPED
    case 'TimeoutNow':
      // Thesis §3.10: a transfer skips PreVote, which would fail because the voters still have a leader.
      startCampaign(core, 'transfer')
      return STEPPED
    case 'Propose':
      if (!core.options.forwardProposals || core.leader === NO_REPLICA) return DROPPED
      core.send({ ...message, to: core.leader })
      return STEPPED
    case 'TransferLeader':
      if (core.leader !== NO_REPLICA) core.send({ ...message, to: core.leader })
      return STEPPED
    case 'ReadIndex':
      if (core.options.forwardReads && core.leader !== NO_REPLICA) core.send({ ...message, to: core.leader })
      return STEPPED
    case 'ReadIndexReply':
      handleReadIndexReply(core, message)
      return STEPPED
    case 'RequestVote':
    case 'PreVote':
    case 'RequestVoteReply':
    case 'PreVoteReply':
    case 'AppendEntriesReply':
    case 'HeartbeatReply':
      // These responses belong to a previous role. Vote requests are handled in `step.ts`.
      return STEPPED
  }
}

function recordLeaderContact(core: RaftCore, leader: ReplicaId): void {
  core.electionElapsed = 0
  core.leader = leader
}

function handleAppendEntries(core: RaftCore, message: Extract<Message, { type: 'AppendEntries' }>): void {
  const { log } = core
  // Committed entries are identical on both sides, so the logs match at least through the commit index.
  if (message.prevLogIndex < log.commitIndex) {
    acknowledge(core, message.from, log.commitIndex)
    return
  }
  const lastNew = log.tryAppend(message.prevLogIndex, message.prevLogTerm, message.entries)
  if (lastNew === undefined) {
    rejectAppend(core, message)
    return
  }
  // Raft, Figure 2, AppendEntries step 5: commit only entries that this message has shown to match.
  log.commitTo(Math.min(message.leaderCommit, lastNew))
  acknowledge(core, message.from, lastNew)
}

function acknowledge(core: RaftCore, leader: ReplicaId, index: number): void {
  core.sendAfterAppend({
    type: 'AppendEntriesReply',
    from: core.id,
    to: leader,
    term: core.term,
    index,
    rejected: false,
    hintIndex: 0,
    hintTerm: 0,
  })
}

function rejectAppend(core: RaftCore, message: Extract<Message, { type: 'AppendEntries' }>): void {
  core.options.trace?.({ kind: 'append-refused', leader: message.from, prevLogIndex: message.prevLogIndex })
  const hint = core.log.conflictHint(Math.min(message.prevLogIndex, core.log.lastIndex), message.prevLogTerm)
  core.sendAfterAppend({
    type: 'AppendEntriesReply',
    from: core.id,
    to: message.from,
    term: core.term,
    index: message.prevLogIndex,
    rejected: true,
    hintIndex: hint.index,
    hintTerm: hint.term,
  })
}

function handleHeartbeat(core: RaftCore, message: Extract<Message, { type: 'Heartbeat' }>): void {
  // The leader caps this commit index at the index that this replica has acknowledged.
  if (message.commitIndex > core.log.lastIndex) throw new LogRollbackError(message.commitIndex, core.log.lastIndex)
  core.log.commitTo(message.commitIndex)
  core.send({ type: 'HeartbeatReply', from: core.id, to: message.from, term: core.term, readId: message.readId })
}

function handleInstallSnapshot(core: RaftCore, message: Extract<Message, { type: 'InstallSnapshot' }>): void {
  const restored = restore(core, message.snapshot)
  acknowledge(core, message.from, restored ? core.log.lastIndex : core.log.commitIndex)
}

/** Raft §7, InstallSnapshot. Returns true if the snapshot replaced the log. */
function restore(core: RaftCore, snapshot: SnapshotMeta): boolean {
  const { log } = core
  const { membership } = snapshot
  const isMember = isVoter(membership, core.id) || membership.learners.includes(core.id)
  const isKnown = snapshot.index > log.commitIndex && log.term(snapshot.index) === snapshot.term
  if (snapshot.index <= log.commitIndex || !isMember || isKnown) {
    // Step 6: if the log contains the snapshot's last entry, keep the log and only advance the commit index.
    if (isKnown && isMember) log.commitTo(snapshot.index)
    core.options.trace?.({ kind: 'snapshot-ignored', index: snapshot.index, term: snapshot.term })
    return false
  }
  log.restore(snapshot)
  core.tracker.replaceMembers(restoreMembership(membership), undefined, log.lastIndex)
  core.options.trace?.({ kind: 'membership-switched', membership: core.membership })
  core.options.trace?.({ kind: 'snapshot-restored', index: snapshot.index, term: snapshot.term })
  return true
}
