/**
 * The store loop's only interface to transaction contention handling. Six mechanisms reduce the work that conflicting
 * transactions waste. None is needed for safety: the state machine still validates every transaction that it applies.
 *
 * | mechanism        | effect                                                                          |
 * |------------------|---------------------------------------------------------------------------------|
 * | `LockWaits`      | a request that hits a lock waits briefly at the leader instead of failing       |
 * | `LockPriority`   | a request that overlapping locks would starve gets its keys drained             |
 * | `ConflictFilter` | a transaction that is certain to fail is rejected without a log entry           |
 * | `ConflictPacing` | conflicts on a key or range are spread out, so that the losers retry in turn    |
 * | `HotKeyQueue`    | cross-shard transactions on one key prepare one at a time                       |
 * | `DeferredWrites` | intent resolution shares the log write of the next transaction                  |
 *
 * Without contention, the methods called per write and per turn only check for emptiness and allocate nothing.
 */

import type { Key } from '../../../shard-map/index.ts'
import type { Clock, Timer } from '../../base/index.ts'
import type { Access, LockConflict } from '../../machine/index.ts'
import type { KeySpan, QueueTicket, Reply } from '../../protocol/index.ts'
import type { DataReader } from '../../storage/index.ts'
import type { Call } from '../replica/call.ts'
import { respondWithError } from '../replica/call.ts'
import { draining, locked } from '../replica/errors.ts'
import { type Replica, unloggedWriteReply } from '../replica/replica.ts'
import { ConflictFilter, type InvalidatedRead } from './conflict-filter.ts'
import { ConflictPacing, writesRange } from './conflict-pacing.ts'
import { HotKeyQueue } from './hot-key-queue.ts'
import { HOLD_MS_MAX, LockPriority, lastWaitMs } from './lock-priority.ts'

export interface ContentionOptions {
  readonly storeId: string
  readonly clock: Clock
  readonly data: Pick<DataReader, 'peek'>
  /** Submits a request again after it has waited for another transaction. */
  readonly resubmit: (replica: Replica, call: Call) => void
  /** Schedules the proposal of a replica's queued writes. */
  readonly proposeSoon: (replica: Replica) => void
}

export class ContentionManager {
  readonly #data: Pick<DataReader, 'peek'>
  readonly #locks: LockWaits
  readonly #priority: LockPriority
  readonly #pacing: ConflictPacing
  readonly #hotKeys: HotKeyQueue
  readonly #deferred: DeferredWrites
  /** The calls that have waited for a lock. */
  readonly #waited = new WeakSet<Call>()
  /** Contains only replicas with recent conflicts. */
  readonly #filters = new Map<Replica, ConflictFilter>()

  constructor({ storeId, clock, data, resubmit, proposeSoon }: ContentionOptions) {
    this.#data = data
    this.#locks = new LockWaits(clock, storeId, resubmit)
    this.#priority = new LockPriority(clock, storeId, resubmit)
    this.#pacing = new ConflictPacing(clock, data)
    this.#hotKeys = new HotKeyQueue(clock, data, resubmit)
    this.#deferred = new DeferredWrites(clock, proposeSoon)
  }

  /** Whether the replica's proposals currently pass through a conflict filter. */
  isContended(replica: Replica): boolean {
    return this.#filters.has(replica)
  }

  /** Defers an incoming write and returns true, or releases all deferred writes so that they are proposed with it. */
  tryDefer(replica: Replica, call: Call): boolean {
    const { request } = call
    // A request or a snapshot may be waiting for the locks that this write releases.
    const isAwaited = !this.#locks.isEmpty || !this.#priority.isEmpty || replica.barrier !== undefined
    if (request.kind === 'write' && request.isDeferrable === true && !isAwaited && !replica.writes.hasQueued) {
      this.#deferred.add(replica, call)
      return true
    }
    this.#deferred.release()
    return false
  }

  /** Called at the start of a replica's turn. A snapshot must not wait for deferred writes to release their locks. */
  beforePropose(replica: Replica): void {
    if (replica.barrier !== undefined) this.#deferred.release()
  }

  /** Whether the write may be proposed now. Otherwise it has been rejected or queued again. */
  admitWrite(replica: Replica, call: Call, command: Uint8Array): boolean {
    if (!this.#priority.isEmpty && !isOverdue(call) && this.#priority.rejects(replica, command)) {
      call.respond(unloggedWriteReply(replica, call, { kind: 'locks-full' }))
      return false
    }
    const verdict = this.#filters.get(replica)?.evaluate(replica.machine, command, replica.appliedIndex)
    if (verdict === 'waits') replica.writes.enqueue(call)
    else if (verdict !== undefined) this.#reject(replica, call, verdict)
    return verdict === undefined
  }

  /** Records that the admitted writes were appended to the log, ending at `lastIndex`. */
  proposed(replica: Replica, lastIndex: number): void {
    const filter = this.#filters.get(replica)
    if (filter?.isUnneeded === true) this.#filters.delete(replica)
    else filter?.proposed(lastIndex)
  }

  /** Stops waiting for admitted writes that may never be applied, after a failed proposal or a loss of leadership. */
  abandonProposals(replica: Replica): void {
    this.#filters.delete(replica)
  }

  /** Starts filtering the replica's proposals, because one of them failed validation when it was applied. */
  conflictApplied(replica: Replica): void {
    if (!this.#filters.has(replica)) this.#filters.set(replica, new ConflictFilter(this.#data))
  }

  /**
   * Rejects queued transactions whose reads the newly applied entries have invalidated; this need not wait for the log.
   */
  afterApply(replica: Replica): void {
    const filter = this.#filters.get(replica)
    if (filter === undefined || !replica.writes.hasQueued) return
    for (const call of replica.writes.takeQueued()) {
      const read = call.request.kind === 'write' && filter.findInvalidatedRead(replica.machine, call.request.command)
      if (read) this.#reject(replica, call, read)
      else replica.writes.enqueue(call)
    }
  }

  /** Responds to an applied write. Range conflicts are paced here, because only applying the entry detects them. */
  respond(replica: Replica, call: Call, reply: Reply & { readonly kind: 'write' }): void {
    const { request } = call
    const { result } = reply
    const mayBePaced = result.kind === 'conflict' || (result.kind === 'operations' && !this.#pacing.isEmpty)
    const sets = mayBePaced && request.kind === 'write' ? replica.machine.comparison?.(request.command) : undefined
    const range = result.kind === 'conflict' ? sets?.ranges[result.index - sets.checks.length] : undefined
    // Losers that only read the range cannot invalidate each other, so they may all retry at once.
    if (sets !== undefined && range !== undefined && writesRange(sets, range))
      this.#pace(replica, { start: range.start, end: range.end }, call, reply)
    else if (sets !== undefined && result.kind === 'operations') this.#pacing.acknowledge(sets, call, reply)
    else call.respond(reply)
  }

  /** Whether a read that asks for precedence on a hot key is served now. Otherwise it is resubmitted later. */
  admitRead(replica: Replica, call: Call, key: Key, precedence: QueueTicket): boolean {
    return this.#hotKeys.admits(replica, call, key, precedence)
  }

  /** Parks a request that has hit a lock. Deferred writes are released, since one of them may resolve that lock. */
  waitForLock(replica: Replica, call: Call, conflict: LockConflict, access: Access): void {
    call.observer?.release(call)
    if (!this.#priority.tryWait(replica, call, access, this.#waited.has(call)))
      this.#locks.wait(replica, call, conflict)
    this.#waited.add(call)
    this.#deferred.release()
  }

  /** Resubmits the replica's requests whose lock or hot key has become free. */
  wakeWaiters(replica: Replica): void {
    if (!this.#locks.isEmpty) this.#locks.wakeWaiters(replica)
    if (!this.#priority.isEmpty) this.#priority.wakeWaiters(replica)
    if (!this.#hotKeys.isEmpty) this.#hotKeys.wakeWaiters(replica)
  }

  /** Called once per turn, after all replicas have applied their entries. */
  endTurn(): void {
    this.#pacing.releaseWritten()
  }

  replicaRemoved(replica: Replica): void {
    this.#filters.delete(replica)
    this.#locks.replicaRemoved(replica)
    this.#priority.replicaRemoved(replica)
    this.#hotKeys.replicaRemoved(replica)
  }

  /** Responds to all parked requests at shutdown. Deferred writes are failed with their replica's other writes. */
  close(): void {
    this.#locks.close()
    this.#priority.close()
    this.#hotKeys.close()
    this.#pacing.close()
  }

  /** Called when the loop stops, after which deferred writes can no longer be proposed. */
  stop(): void {
    this.#deferred.stop()
  }

  #reject(replica: Replica, call: Call, { index, key }: InvalidatedRead): void {
    this.#pace(replica, key, call, unloggedWriteReply(replica, call, { kind: 'conflict', index }))
  }

  #pace(replica: Replica, read: Key | KeySpan, call: Call, reply: Reply): void {
    const { request } = call
    call.observer?.release(call)
    // A cross-shard transaction holds locks elsewhere until it receives the response, so it is never paced.
    if (request.kind === 'write' && replica.machine.transactionStep?.(request.command) !== undefined)
      call.respond(reply)
    else this.#pacing.reject(read, call, reply)
  }
}

/** Slightly longer than a cross-shard transaction takes. */
const DEFERRED_MS_MAX = 15

/**
 * Holds back writes that no client waits for until the store has another write to propose, so that both share messages
 * and log writes. Coordinators request this for intent resolution on a hot key, where a separate Raft round would delay
 * the next transaction.
 *
 * Deferred writes stay in their replica's `WaitingWrites`, so deadlines and shutdown apply to them as usual.
 *
 * A coordinator asks for this if all contended keys are in the primary shard. The write is proposed after 15 ms at the
 * latest, or when a request or read snapshot needs the lock.
 */
class DeferredWrites {
  readonly #clock: Clock
  readonly #queued: (replica: Replica) => void
  readonly #replicas = new Set<Replica>()
  /** Set exactly while writes are deferred. */
  #timer: Timer | undefined

  /** `queued` is called when a replica's deferred writes are ready to be proposed. */
  constructor(clock: Clock, queued: (replica: Replica) => void) {
    this.#clock = clock
    this.#queued = queued
  }

  add(replica: Replica, call: Call): void {
    replica.writes.defer(call)
    this.#replicas.add(replica)
    this.#timer ??= this.#clock.after(DEFERRED_MS_MAX, () => this.release())
  }

  /** Moves all deferred writes into their replicas' queues. */
  release(): void {
    if (this.#timer === undefined) return
    this.stop()
    for (const replica of this.#replicas) {
      replica.writes.resume()
      this.#queued(replica)
    }
    this.#replicas.clear()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}

function isOverdue({ request }: Call): boolean {
  return request.kind === 'write' && request.isOverdue === true
}

const SWEEP_MS = 10

interface Waiting {
  readonly replica: Replica
  readonly call: Call
  readonly conflict: LockConflict
  readonly untilMs: number
}

/**
 * Parks requests at the leader when they hit a transaction's lock. Locks are usually released within milliseconds, and
 * the request is then resubmitted. After a timeout, the response names the lock holder, so that the router can resolve
 * it.
 *
 * A parked request has had no effect and holds no locks here, and its wait is bounded, so it cannot deadlock.
 */
class LockWaits {
  readonly #clock: Clock
  readonly #storeId: string
  readonly #resubmit: (replica: Replica, call: Call) => void
  #waiting: Waiting[] = []
  #timer: Timer | undefined

  constructor(clock: Clock, storeId: string, resubmit: (replica: Replica, call: Call) => void) {
    this.#clock = clock
    this.#storeId = storeId
    this.#resubmit = resubmit
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  wait(replica: Replica, call: Call, conflict: LockConflict): void {
    // The wait outlasts most live holders, because only a request that sees the release can get priority.
    const untilMs = Math.min(this.#clock.nowMs() + HOLD_MS_MAX, lastWaitMs(call))
    if (untilMs <= this.#clock.nowMs()) {
      this.#reject({ replica, call, conflict, untilMs })
      return
    }
    this.#waiting.push({ replica, call, conflict, untilMs })
    this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
  }

  /** Resubmits the replica's requests whose lock holder has been resolved. */
  wakeWaiters(replica: Replica): void {
    const { locks } = replica.machine
    this.#take(
      (waiting) => waiting.replica === replica && locks?.get(waiting.conflict.holder) === undefined,
      ({ call }) => this.#resubmit(replica, call),
    )
  }

  replicaRemoved(replica: Replica): void {
    this.#take((waiting) => waiting.replica === replica, this.#reject)
  }

  close(): void {
    this.#timer?.cancel()
    this.#take(
      () => true,
      ({ call }) => respondWithError(call, draining('none')),
    )
  }

  readonly #sweep = (): void => {
    const nowMs = this.#clock.nowMs()
    this.#take(({ untilMs }) => untilMs <= nowMs, this.#reject)
    this.#timer = this.isEmpty ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }

  readonly #reject = ({ replica, call, conflict }: Waiting): void => {
    respondWithError(call, locked(replica.group, this.#storeId, conflict))
  }

  /** Removes waiters before handling them, because `handle` may park them again synchronously. */
  #take(isDue: (waiting: Waiting) => boolean, handle: (waiting: Waiting) => void): void {
    const due = this.#waiting.filter(isDue)
    if (due.length === 0) return
    this.#waiting = this.#waiting.filter((waiting) => !isDue(waiting))
    for (const waiting of due) handle(waiting)
  }
}
