/**
 * ReadIndex: linearizable reads that bypass the log (Thesis §6.4). The leader records its commit index and confirms its
 * leadership with a heartbeat round; the read is served once that index is applied. One round confirms all earlier
 * requests. In `lease` mode (Thesis §6.4.1), a recent round is sufficient.
 */
import type { RaftCore } from './core.ts'
import { LOCAL_READ, type PendingRead, type RemoteRead } from './pending-reads.ts'
import type { ReadIndexResult } from './results.ts'
import { type Message, NO_REPLICA, type ReplicaId } from './types.ts'

/** Starts a ReadIndex request, forwarding it if this is a follower. On success a ReadState has the same id. */
export function requestRead(core: RaftCore, voters?: readonly ReplicaId[]): ReadIndexResult {
  if (core.role !== 'leader') {
    if (!core.options.forwardReads || core.leader === NO_REPLICA || core.role !== 'follower') {
      return { ok: false, reason: 'not-leader', leader: core.leader }
    }
    const readId = freshRemoteId(core)
    const senderTerm = core.options.vouchedReads ? vouchingTerm(core) : 0
    core.send({ type: 'ReadIndex', from: core.id, to: core.leader, term: 0, readId, senderTerm })
    return { ok: true, readId }
  }
  if (!hasCommittedInTerm(core)) return { ok: false, reason: 'no-commit-in-term', leader: core.leader }
  const readId = core.reads.nextId()
  begin(core, { readId, index: core.log.commitIndex, ...LOCAL_READ }, voters)
  return { ok: true, readId }
}

/** Repeats the round of a request to all voters. Returns false if the request is no longer pending. */
export function widenReadRound(core: RaftCore, readId: number): boolean {
  if (!core.reads.has(readId)) return false
  core.reads.requestRound()
  return true
}

/**
 * The voucher for a forwarded read: this replica's current term. A replica enters a term before voting in it, so it has
 * not voted for any leader of a later term. Term and vote are durable, so this also holds across restarts.
 */
export function vouchingTerm(core: RaftCore): number {
  return core.term
}

/**
 * Returns the read index if a voucher confirms leadership, or undefined if a heartbeat round is required.
 *
 * The voucher states that `voter` was in `term` at some time after the read started. If that is the leader's term and
 * the two replicas form a quorum, no later leader existed at that time: it would have needed a vote from one of them,
 * and voting advances the term. The voucher is therefore equivalent to a heartbeat response. Its age does not matter,
 * provided that it was taken after the read started.
 */
export function vouchedReadIndex(core: RaftCore, voter: ReplicaId, term: number): number | undefined {
  if (core.role !== 'leader' || term !== core.term || !hasCommittedInTerm(core)) return undefined
  return core.tracker.isQuorumOf(core.id, voter) ? core.log.commitIndex : undefined
}

/** Handles a follower's ReadIndex. Before the term's first commit, it waits for `resumeRemoteReads`. */
export function handleRemoteRead(core: RaftCore, message: RemoteRead): void {
  if (!hasCommittedInTerm(core)) {
    core.reads.postpone(message)
    return
  }
  const read = {
    readId: core.reads.nextId(),
    index: core.log.commitIndex,
    from: message.from,
    remoteReadId: message.readId,
  }
  if (vouchedReadIndex(core, message.from, message.senderTerm) === undefined) begin(core, read)
  else completeRead(core, read)
}

/** Handles the postponed requests as if they had just arrived. The leader must have committed an entry of its term. */
export function resumeRemoteReads(core: RaftCore): void {
  for (let read = core.reads.takePostponed(); read !== undefined; read = core.reads.takePostponed())
    handleRemoteRead(core, read)
}

/** Handles the leader's response to a forwarded ReadIndex request. */
export function handleReadIndexReply(core: RaftCore, message: Extract<Message, { type: 'ReadIndexReply' }>): void {
  core.readStates.push({ readId: message.readId, index: message.index })
  const { log } = core
  // If the last entry is from the current term, the whole log matches the leader's (Raft §5.3, Log Matching).
  if (core.options.vouchedReads && log.lastTerm === core.term) log.commitTo(Math.min(message.index, log.lastIndex))
}

/** Raft §8: a leader's commit index may be stale until it has committed an entry in its own term. */
export function hasCommittedInTerm(core: RaftCore): boolean {
  return core.log.term(core.log.commitIndex) === core.term
}

function begin(core: RaftCore, read: PendingRead, voters?: readonly ReplicaId[]): void {
  if (holdsLease(core)) {
    completeRead(core, read)
    return
  }
  core.reads.add(read)
  confirmReads(core)
  // A sole voter has already confirmed the read and needs no round.
  if (!core.reads.isEmpty) core.reads.requestRound(voters)
}

/** Completes the reads that a quorum has confirmed. A leader that is a voter counts towards that quorum. */
export function confirmReads(core: RaftCore): void {
  const own = core.tracker.get(core.id)
  if (own !== undefined) own.confirmedReadId = core.reads.newestId
  const confirmed = core.tracker.confirmedReadId()
  renewLease(core, confirmed)
  if (core.reads.isEmpty) return
  for (const read of core.reads.take(confirmed)) completeRead(core, read)
}

function completeRead(core: RaftCore, read: PendingRead): void {
  if (read.from === NO_REPLICA) {
    core.readStates.push({ readId: read.readId, index: read.index })
    return
  }
  core.send({
    type: 'ReadIndexReply',
    from: core.id,
    to: read.from,
    term: core.term,
    readId: read.remoteReadId,
    index: read.index,
  })
}

// ---- Heartbeat-based lease ----

function holdsLease(core: RaftCore): boolean {
  return core.options.readMode === 'lease' && !core.reads.isLeaseBroken && core.reads.ticks < core.reads.leaseUntilTicks
}

/** Uses the next heartbeats to renew the lease. An unconfirmed round is replaced after one election timeout. */
export function startLeaseRound(core: RaftCore): void {
  if (core.options.readMode !== 'lease') return
  const { reads } = core
  if (reads.leaseRoundId !== 0 && reads.ticks - reads.leaseRoundSentTicks < core.options.electionTicks) return
  reads.leaseRoundId = reads.nextId()
  reads.leaseRoundSentTicks = reads.ticks
}

/**
 * Each responder ignores candidates for `electionTicks` after receiving the heartbeat, and thus for at least that long
 * after it was sent. The last valid tick is two ticks earlier, because each side may start counting just before a tick.
 */
function renewLease(core: RaftCore, confirmed: number): void {
  const { reads } = core
  if (reads.leaseRoundId === 0 || confirmed < reads.leaseRoundId) return
  reads.leaseUntilTicks = reads.leaseRoundSentTicks + core.options.electionTicks - 1
  reads.leaseRoundId = 0
}

/**
 * Returns a random 48-bit id. With sequential ids, a restarted follower could mistake a delayed response to its
 * previous process for the response to a new request.
 */
function freshRemoteId(core: RaftCore): number {
  const half = 2 ** 24
  return 1 + core.options.random.below(half) * half + core.options.random.below(half)
}
