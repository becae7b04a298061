import { assert, type ClusterTime, LIMITS, present } from '../../base/index.ts'
import type { KvResult } from '../../machine/index.ts'
import type { Reply } from '../../protocol/index.ts'
import type { ConflictPacing } from '../contention/conflict-pacing.ts'
import { answerError, type Call, type LogWrite } from '../replica/call.ts'
import type { ConflictFilter, InvalidatedRead } from '../replica/conflict-filter.ts'
import { notLeader, overloaded, staleEpoch, timeUnknown } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { WriteBarrier } from '../replica/write-barrier.ts'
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
  pacing: ConflictPacing,
): number {
  if (!replica.writes.hasQueued) return 0
  const calls: Call[] = []
  const commands: Uint8Array[] = []
  const queued = replica.writes.takeQueued()
  for (const call of replica.barrier === undefined ? queued : passBarrier(replica, replica.barrier, queued)) {
    assert(call.request.kind === 'write', 'the write queue must contain only writes')
    if (call.request.rangeEpoch !== replica.shard.epoch.range) {
      answerError(call, staleEpoch(replica.group, replica.successors))
      continue
    }
    const command = withTimestamp(replica, call.request.command, time)
    if (command === undefined) {
      answerError(call, timeUnknown(replica.group, replica.leaderStore))
      continue
    }
    if (replica.contention !== undefined && !mayCompete(replica, replica.contention, call, command, pacing)) continue
    calls.push(call)
    commands.push(command)
  }
  if (replica.contention?.isUnneeded === true) replica.contention = undefined
  if (calls.length === 0) return 0
  const proposed = replica.raft.propose(commands)
  if (!proposed.ok) {
    replica.contention = undefined
    const refusal =
      proposed.reason === 'overloaded'
        ? overloaded(replica.group)
        : notLeader(replica.group, replica.storeOf(proposed.leader))
    for (const call of calls) answerError(call, refusal)
    return 0
  }
  if (proposed.forwarded) assert(false, `group ${replica.group}: a proposal was forwarded`)
  replica.contention?.proposed(proposed.firstIndex + calls.length - 1)
  for (let i = 0; i < calls.length; i++) {
    const call = present(calls[i], 'call')
    call.logWrite = logWrite
    propose(replica, proposed.firstIndex + i, proposed.term, call, traces)
  }
  return calls.length
}

/** Of two transactions that have read the same, one that can only fail by now is refused, and one of which nobody knows yet waits. */
function mayCompete(
  replica: Replica,
  contention: ConflictFilter,
  call: Call,
  command: Uint8Array,
  pacing: ConflictPacing,
): boolean {
  const prospect = contention.evaluate(replica.machine, command, replica.appliedIndex)
  if (prospect === 'waits') replica.writes.enqueue(call)
  else if (prospect !== undefined) refuseLoser(replica, call, prospect, pacing)
  return prospect === undefined
}

/** Something has been applied: those that wait may know by now that they fail, whether the log can be written or not. */
export function refuseOvertaken(replica: Replica, contention: ConflictFilter, pacing: ConflictPacing): void {
  for (const call of replica.writes.takeQueued()) {
    const refusal =
      call.request.kind === 'write' && contention.findInvalidatedRead(replica.machine, call.request.command)
    if (refusal) refuseLoser(replica, call, refusal, pacing)
    else replica.writes.enqueue(call)
  }
}

function refuseLoser(replica: Replica, call: Call, { index, key }: InvalidatedRead, pacing: ConflictPacing): void {
  const reply = refusalOf(replica, call, { kind: 'conflict', index })
  const { request } = call
  // A transaction over several shards holds locks elsewhere until it hears.
  if (request.kind === 'write' && replica.machine.transactionStep?.(request.command) !== undefined) call.answer(reply)
  else pacing.reject(key, call, reply)
}

/** The answer to a write that gets no entry in the log. It counts as load all the same. */
function refusalOf({ shard, load }: Replica, call: Call, result: KvResult): Reply {
  if (call.request.kind === 'write') load.wrote(call.request.command)
  return { kind: 'write', result, timing: { raftMs: 0, applyMs: 0 }, epoch: shard.epoch }
}

/** Makes the coordinator release its locks on other shards, which would block the snapshot, and retry. */
const NO_LOCKS = { kind: 'locks-full' } as const

/** Returns the writes that may pass the barrier, and requeues or rejects the others. */
function passBarrier(replica: Replica, barrier: WriteBarrier, calls: readonly Call[]): readonly Call[] {
  const { proposed, waiting, refused } = barrier.partition(replica.machine, calls)
  for (const call of waiting) replica.writes.enqueue(call)
  for (const call of refused) call.answer(refusalOf(replica, call, NO_LOCKS))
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

/** Confirms queued reads by lease or starts a ReadIndex round. Returns false if a round cannot be started yet. */
export function beginReads(replica: Replica, leases: Leases): boolean {
  if (!replica.reads.hasQueued) return true
  const leased = leases.leasedReadIndex(replica)
  if (leased !== undefined) {
    replica.reads.confirmQueued(leased)
    return true
  }
  if (!replica.reads.wantsRound) return true
  const round = replica.raft.readIndex()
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
  for (const call of replica.reads.takeUnconfirmed()) answerError(call, notLeader(replica.group, replica.leaderStore))
}
