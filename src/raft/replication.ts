/**
 * The leader side of log replication: AppendEntries, snapshots, heartbeats and advancing the commit index (Raft §5.3,
 * §5.4.2, §7). The per-peer state is in `progress.ts`.
 */
import { assert } from '../base/index.ts'
import type { RaftCore } from './core.ts'
import { EMPTY_SLICE } from './entry.ts'
import { UNKNOWN_TERM } from './log.ts'
import type { AppendDue, Progress } from './progress.ts'
import { confirmReads, resumeRemoteReads, startLeaseRound } from './read-index.ts'
import type { Message, ReplicaId } from './types.ts'

const ONLY_ENTRIES = 1
const EVEN_EMPTY = 2

/** Sends an append to every peer, even if it carries only the commit index. */
export function broadcastAppend(core: RaftCore): void {
  requestAppends(core, EVEN_EMPTY)
}

/** Sends an append only to peers that have unsent entries. */
export function broadcastEntries(core: RaftCore): void {
  requestAppends(core, ONLY_ENTRIES)
}

function requestAppends(core: RaftCore, due: AppendDue): void {
  const { ids, all } = core.tracker
  for (let i = 0; i < ids.length; i++) {
    const peer = ids[i] as ReplicaId
    if (peer !== core.id) requestAppend(core, peer, all[i] as Progress, due)
  }
}

/** Sends an append immediately or, with batching, schedules it for the next Ready. */
export function requestAppend(core: RaftCore, peer: ReplicaId, progress: Progress, due: AppendDue): void {
  if (!core.options.batchAppends) {
    sendAppend(core, peer, progress, due === EVEN_EMPTY)
    return
  }
  // The event that resumes a paused peer requests a new append.
  if (progress.isPaused) return
  if (due > progress.appendDue) progress.appendDue = due
  core.appendsDue = true
}

/** Sends the batched appends: at most one message per peer, up to `maxMessageBytes`. */
export function flushAppends(core: RaftCore): void {
  if (!core.appendsDue) return
  core.appendsDue = false
  const { ids, all } = core.tracker
  for (let i = 0; i < ids.length; i++) {
    const progress = all[i] as Progress
    const due = progress.appendDue
    if (due === 0) continue
    progress.appendDue = 0
    const peer = ids[i] as ReplicaId
    const isSent = sendAppend(core, peer, progress, due === EVEN_EMPTY)
    // A lagging peer catches up over several turns, so that reading its entries from storage does not stall the loop.
    if (isSent && progress.nextIndex <= core.log.lastIndex) requestAppend(core, peer, progress, ONLY_ENTRIES)
  }
}

function sendAllEntries(core: RaftCore, peer: ReplicaId, progress: Progress): void {
  while (progress.nextIndex <= core.log.lastIndex && sendAppend(core, peer, progress, false)) {
    // Continue until the peer is paused or all entries are sent.
  }
}

/** Sends one AppendEntries, or a snapshot if the entries are compacted. Returns whether a message was sent. */
function sendAppend(core: RaftCore, peer: ReplicaId, progress: Progress, evenEmpty: boolean): boolean {
  if (progress.isPaused) return false
  const { log } = core
  const prevLogIndex = progress.nextIndex - 1
  const prevLogTerm = log.term(prevLogIndex)
  if (prevLogTerm === UNKNOWN_TERM) return sendSnapshot(core, peer, progress)
  const isWindowFull = progress.state === 'replicate' && progress.inflight.isFull
  const slice = isWindowFull ? EMPTY_SLICE : log.entriesFrom(progress.nextIndex, core.options.maxMessageBytes)
  if (slice === 'compacted') return sendSnapshot(core, peer, progress)
  if (slice.entries.length === 0 && !evenEmpty) return false
  core.send({
    type: 'AppendEntries',
    from: core.id,
    to: peer,
    term: core.term,
    prevLogIndex,
    prevLogTerm,
    entries: slice.entries,
    leaderCommit: log.commitIndex,
  })
  progress.sent(slice.entries.length, slice.bytes, log.commitIndex)
  return true
}

/** Raft §7. Snapshots are expensive, so they are sent only to peers that have responded recently. */
function sendSnapshot(core: RaftCore, peer: ReplicaId, progress: Progress): boolean {
  if (!progress.recentlyActive) return false
  const snapshot = core.log.snapshot
  if (snapshot === undefined) return false
  assert(snapshot.index > 0, 'cannot send an empty snapshot')
  progress.becomeSnapshot(snapshot.index)
  core.options.trace?.({ kind: 'snapshot-sent', peer, index: snapshot.index })
  core.send({ type: 'InstallSnapshot', from: core.id, to: peer, term: core.term, snapshot })
  return true
}

/** Raft §5.2: heartbeats maintain leadership. They also carry the commit index and confirm reads and the lease. */
export function broadcastHeartbeat(core: RaftCore): void {
  startLeaseRound(core)
  core.reads.isRoundDue = false
  const readId = Math.max(core.reads.newestPendingId, core.reads.leaseRoundId)
  const { ids, all } = core.tracker
  for (let i = 0; i < ids.length; i++) {
    const peer = ids[i] as ReplicaId
    if (peer === core.id) continue
    const progress = all[i] as Progress
    // A fortifying peer that is caught up needs heartbeats only to confirm reads.
    if (progress.isFortifying && readId === 0 && progress.matchIndex === core.log.lastIndex) continue
    progress.repairDue = true
    sendHeartbeat(core, peer, progress, readId)
  }
}

/**
 * Sends one heartbeat round for all new reads, to every voter unless the host has chosen some. If it is lost, the next
 * periodic heartbeat carries the same id.
 */
export function flushReadRound(core: RaftCore): void {
  if (!core.reads.isRoundDue) return
  core.reads.isRoundDue = false
  const { ids, all } = core.tracker
  for (let i = 0; i < ids.length; i++) {
    const progress = all[i] as Progress
    const peer = ids[i] as ReplicaId
    if (peer === core.id || progress.isLearner || core.reads.roundVoters?.includes(peer) === false) continue
    sendHeartbeat(core, peer, progress, core.reads.newestPendingId)
  }
}

function sendHeartbeat(core: RaftCore, peer: ReplicaId, progress: Progress, readId: number): void {
  // The peer's log may diverge beyond matchIndex, so it must not commit past that index.
  const commitIndex = Math.min(progress.matchIndex, core.log.commitIndex)
  progress.sentCommitIndex = commitIndex
  core.send({ type: 'Heartbeat', from: core.id, to: peer, term: core.term, commitIndex, readId })
}

/**
 * Raft §5.3, §5.4.2: commits the highest index stored by a quorum, provided that its entry is from the current term.
 * Entries from older terms are committed only indirectly, never by counting replicas (Figure 8).
 */
export function advanceCommit(core: RaftCore): boolean {
  const index = core.tracker.committedIndex()
  if (index <= core.log.commitIndex || core.log.term(index) !== core.term) return false
  core.log.commitTo(index)
  resumeRemoteReads(core)
  return true
}

/** Broadcasts a new commit index, unless it can be piggybacked on the next append or heartbeat. */
export function announceCommit(core: RaftCore, before: number): void {
  const { pendingMembershipIndex } = core
  // Always broadcast membership and shard changes: a removed member receives no later message to piggyback on.
  const changesMembership = before < pendingMembershipIndex && pendingMembershipIndex <= core.log.commitIndex
  if (!core.options.quietCommits || changesMembership) broadcastAppend(core)
}

/** Returns true if the response advanced matchIndex or confirmed a probe. */
export function handleAppendReply(
  core: RaftCore,
  message: Extract<Message, { type: 'AppendEntriesReply' }>,
  progress: Progress,
): boolean {
  progress.recentlyActive = true
  progress.heardOrder = ++core.responseSequence
  if (message.rejected) {
    handleRejectedAppend(core, message, progress)
    return false
  }
  const hasAdvanced = progress.acknowledge(message.index)
  if (!hasAdvanced && !(progress.matchIndex === message.index && progress.state === 'probe')) return false
  const peer = message.from
  switch (progress.state) {
    case 'probe':
      progress.becomeReplicate()
      break
    case 'snapshot':
      // Resume replication if the log covers the peer's next index, regardless of which snapshot the peer installed.
      if (progress.matchIndex + 1 >= core.log.firstIndex) {
        progress.becomeProbe()
        progress.becomeReplicate()
      }
      break
    case 'replicate':
      progress.inflight.freeTo(message.index)
      break
  }
  const before = core.log.commitIndex
  if (advanceCommit(core)) {
    announceCommit(core, before)
  } else if (peer !== core.id && !core.options.quietCommits && isCommitUnknownTo(core, progress)) {
    requestAppend(core, peer, progress, EVEN_EMPTY)
  }
  if (peer === core.id) return true
  if (!core.options.batchAppends) sendAllEntries(core, peer, progress)
  else if (progress.nextIndex <= core.log.lastIndex) requestAppend(core, peer, progress, ONLY_ENTRIES)
  return true
}

/** Whether the peer was sent entries that are now committed, but not the corresponding commit index. */
function isCommitUnknownTo(core: RaftCore, progress: Progress): boolean {
  return core.log.commitIndex > progress.sentCommitIndex && progress.sentCommitIndex < progress.nextIndex - 1
}

function handleRejectedAppend(
  core: RaftCore,
  message: Extract<Message, { type: 'AppendEntriesReply' }>,
  progress: Progress,
): void {
  // Both sides skip terms that cannot match (Raft §5.3). The follower's hint is its last entry with a term <= the
  // leader's; continue down to the leader's last entry with a term <= the follower's.
  const probeIndex =
    message.hintTerm > 0 ? core.log.conflictHint(message.hintIndex, message.hintTerm).index : message.hintIndex
  if (!progress.backOff(message.index, probeIndex)) return
  core.options.trace?.({ kind: 'peer-backed-off', peer: message.from, nextIndex: progress.nextIndex })
  if (progress.state === 'replicate') progress.becomeProbe()
  requestAppend(core, message.from, progress, EVEN_EMPTY)
}

export function handleHeartbeatReply(
  core: RaftCore,
  message: Extract<Message, { type: 'HeartbeatReply' }>,
  progress: Progress,
): void {
  progress.recentlyActive = true
  progress.heardOrder = ++core.responseSequence
  progress.resume()
  // Read rounds can produce a response every turn. Checking for lost entries once per periodic heartbeat is enough.
  const mayRepair = progress.repairDue || !core.options.batchAppends
  progress.repairDue = false
  if (mayRepair && (progress.matchIndex < core.log.lastIndex || progress.state === 'probe')) {
    requestAppend(core, message.from, progress, EVEN_EMPTY)
  }
  if (message.readId > progress.confirmedReadId) {
    progress.confirmedReadId = message.readId
    confirmReads(core)
  }
}

/** Suspends or resumes entries and snapshots for `peer`. Heartbeats are unaffected. */
export function withhold(core: RaftCore, peer: ReplicaId, isWithheld: boolean): void {
  const progress = core.tracker.get(peer)
  if (core.role !== 'leader' || progress === undefined || progress.isWithheld === isWithheld) return
  progress.isWithheld = isWithheld
  if (!isWithheld) requestAppend(core, peer, progress, EVEN_EMPTY)
}

/** Returns `peer` to probing after a delivery failure, because pipelined entries may have been lost. */
export function reportUnreachable(core: RaftCore, peer: ReplicaId): void {
  const progress = core.tracker.get(peer)
  if (core.role !== 'leader' || progress === undefined) return
  if (progress.state === 'replicate') progress.becomeProbe()
  core.options.trace?.({ kind: 'peer-unreachable', peer })
}

/** Records the result of a snapshot transfer. In both cases probing resumes after the peer's next response. */
export function reportSnapshot(core: RaftCore, peer: ReplicaId, ok: boolean): void {
  const progress = core.tracker.get(peer)
  if (core.role !== 'leader' || progress?.state !== 'snapshot') return
  if (ok) progress.becomeProbe()
  else progress.snapshotFailed()
  progress.pause()
}
