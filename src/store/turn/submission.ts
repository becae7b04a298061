import type { StoreId } from '../../../shard-map/index.ts'
import { assert, type ClusterTime, LIMITS, present } from '../../base/index.ts'
import { encodeKvCommand, withLargerSlice, withReadLimit, withTouchRevision } from '../../machine/index.ts'
import type { ContentionManager } from '../contention/contention-manager.ts'
import { type Call, type LogWrite, respondWithError } from '../replica/call.ts'
import { deadlinePassed, notLeader, overloaded, staleEpoch, timeUnknown } from '../replica/errors.ts'
import { type Replica, unloggedWriteReply } from '../replica/replica.ts'
import type { WriteBarrier } from '../replica/write-barrier.ts'
import { inTurns } from './admission.ts'
import type { ReadRounds } from './read-rounds.ts'
import type { TracedWrites } from './traced-writes.ts'

/** `leasedReadIndex` returns the index that a read must wait for, or undefined if the replica holds no valid lease. */
interface Leases {
  leasedReadIndex(replica: Replica): number | undefined
}

/**
 * Passes a replica's queued requests to its Raft core: writes as one batch of proposals, and reads as one ReadIndex
 * round. Requests that the replica cannot serve are rejected. Called during a turn; performs no I/O.
 */

/** Proposes the queued writes and returns their number. Writes that are not proposed are rejected or queued again. */
export function proposeWrites(
  replica: Replica,
  traces: TracedWrites,
  time: ClusterTime,
  logWrite: LogWrite,
  contention: ContentionManager,
  nowMs: number,
): number {
  if (!replica.writes.hasQueued) return 0
  const calls: Call[] = []
  const commands: Uint8Array[] = []
  const ordersTouches = replica.machine.valueKeys !== undefined
  const queued = inTurns(replica.writes.takeQueued())
  for (const call of replica.barrier === undefined ? queued : passBarrier(replica, replica.barrier, queued)) {
    assert(call.request.kind === 'write', 'the write queue must contain only writes')
    if (call.request.rangeEpoch !== replica.shard.epoch.range) {
      respondWithError(call, staleEpoch(replica.group, replica.successors))
      continue
    }
    // After a pause, a turn can precede the sweep that fails overdue writes.
    if (call.deadlineMs <= nowMs) {
      respondWithError(call, deadlinePassed(replica.group, 'none'))
      continue
    }
    const { command: requested, withPlace } = call.request
    const bounded = withPlace === true ? sizedSlice(replica, requested) : withReadLimit(requested, call.valueReads)
    const command = withTimestamp(replica, bounded, time)
    if (command === undefined) {
      respondWithError(call, timeUnknown(replica.group, replica.leaderStore))
      continue
    }
    if (!contention.admitWrite(replica, call, command)) continue
    calls.push(call)
    commands.push(ordersTouches ? withTouchRevision(command, call.valueReads) : command)
  }
  if (calls.length === 0) return 0
  const raise = revisionFloorCommand(replica)
  const proposed = replica.raft.propose(raise === undefined ? commands : [raise, ...commands])
  if (!proposed.ok) {
    contention.abandonProposals(replica)
    const rejection =
      proposed.reason === 'overloaded'
        ? overloaded(replica.group)
        : notLeader(replica.group, replica.storeOf(proposed.leader))
    for (const call of calls) respondWithError(call, rejection)
    return 0
  }
  if (proposed.forwarded) assert(false, `group ${replica.group}: a proposal was forwarded`)
  const firstIndex = proposed.firstIndex + (raise === undefined ? 0 : 1)
  contention.proposed(replica, firstIndex + calls.length - 1)
  for (let i = 0; i < calls.length; i++) {
    const call = present(calls[i], 'call')
    call.logWrite = logWrite
    call.observer?.onProposed(call, firstIndex + i)
    propose(replica, firstIndex + i, proposed.term, call, traces)
  }
  return calls.length
}

/** Returns the command that must precede each proposal until the counter has reached the replica's floor. */
export function revisionFloorCommand({ revisionFloor: revision, machine, shard }: Replica): Uint8Array | undefined {
  if (revision <= (machine.revision ?? 0)) return undefined
  return encodeKvCommand({ kind: 'raise-revision', rangeEpoch: shard.epoch.range, revision })
}

/** The slices of a range delete stay small if watches want previous values, whose size is limited per entry. */
function sizedSlice({ changes }: Replica, command: Uint8Array): Uint8Array {
  return changes?.keepsPrevious === true ? command : withLargerSlice(command)
}

/** Makes the coordinator release its locks on other shards, which would block the snapshot, and retry. */
const NO_LOCKS = { kind: 'locks-full' } as const

/** Returns the writes that may pass the barrier, and requeues or rejects the others. */
function passBarrier(replica: Replica, barrier: WriteBarrier, calls: readonly Call[]): readonly Call[] {
  const { proposed, waiting, refused } = barrier.partition(replica.machine, calls)
  for (const call of waiting) replica.writes.enqueue(call)
  for (const call of refused) call.respond(unloggedWriteReply(replica, call, NO_LOCKS))
  return proposed
}

/**
 * Stamps a command that needs the time with the upper bound of cluster time. That bound is never before the request was
 * sent, so a TTL cannot expire early despite clock skew. Returns undefined if cluster time is unknown.
 */
function withTimestamp({ machine }: Replica, command: Uint8Array, time: ClusterTime): Uint8Array | undefined {
  if (machine.needsTime?.(command) !== true || machine.stamped === undefined) return command
  const highMs = time.high()
  return highMs === undefined ? undefined : machine.stamped(command, highMs + LIMITS.ttlGraceMs)
}

function propose(replica: Replica, index: number, term: number, call: Call, traces: TracedWrites): void {
  replica.writes.proposed(index, term, call)
  if (call.request.kind === 'write' && call.request.trace !== undefined) traces.proposed(replica, index, term, call)
}

/** Confirms a forwarded read without a ReadIndex round if its voucher proves leadership. Returns whether it did. */
export function confirmVouched(replica: Replica, call: Call): boolean {
  const { request } = call
  if ((request.kind !== 'get' && request.kind !== 'scan') || request.voucher === undefined) return false
  const index = replica.raft.vouchedReadIndex(request.voucher.replica, request.voucher.term)
  if (index === undefined) return false
  replica.reads.vouched(index, call)
  return true
}

/**
 * Confirms a get that follows a read which this store has confirmed. As a leader that has applied an entry of its term, it
 * has at least the data of that read, even after a restart. Returns whether it did.
 */
export function confirmSequel(replica: Replica, call: Call, store: StoreId): boolean {
  const { request } = call
  if (request.kind !== 'get' || request.confirmedBy !== store) return false
  if (!replica.isLeader || replica.appliedTerm !== replica.raft.term) return false
  replica.reads.vouched(replica.raft.commitIndex, call)
  return true
}

/** Confirms queued reads by lease or starts a ReadIndex round. Returns false if a round cannot be started yet. */
export function beginReads(replica: Replica, leases: Leases, rounds: ReadRounds, nowMs: number): boolean {
  if (!replica.reads.hasQueued) return true
  const leased = leases.leasedReadIndex(replica)
  if (leased !== undefined) {
    replica.reads.confirmQueued(leased)
    return true
  }
  if (!replica.reads.wantsRound) return true
  const round = rounds.start(replica, nowMs)
  if (round.ok) {
    replica.reads.roundStarted(round.readId)
    return true
  }
  if (round.reason === 'not-leader') {
    rejectReads(replica)
    return true
  }
  // A new leader must first commit an entry of its term (Raft §8). That commit wakes the replica again.
  return false
}

export function rejectReads(replica: Replica): void {
  for (const call of replica.reads.takeUnconfirmed())
    respondWithError(call, notLeader(replica.group, replica.leaderStore))
}
