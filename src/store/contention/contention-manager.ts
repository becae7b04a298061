/**
 * The store loop's only interface to transaction contention handling. None of its three mechanisms is needed for
 * safety: the state machine still validates every transaction that it applies.
 *
 * | mechanism        | effect                                                                    |
 * |------------------|---------------------------------------------------------------------------|
 * | `Reservations`   | requests that meet a lock or lose a conflict get their keys, oldest first |
 * | `ConflictFilter` | a transaction that is certain to fail is rejected without a log entry     |
 * | `DeferredWrites` | intent resolution shares the log write of the next transaction            |
 *
 * Without contention, the methods called per write and per turn only check for emptiness and allocate nothing.
 */

import type { Clock, Timer } from '../../base/index.ts'
import { type Access, accessOf } from '../../machine/index.ts'
import type { Reply, RequestOf, Ticket } from '../../protocol/index.ts'
import type { DataReader } from '../../storage/index.ts'
import type { Call } from '../replica/call.ts'
import { draining, notLeader } from '../replica/errors.ts'
import { type Replica, unloggedWriteReply } from '../replica/replica.ts'
import { stepOf } from '../replica/write-barrier.ts'
import { ConflictFilter, findInvalidatedRead } from './conflict-filter.ts'
import { type ReservationOptions, Reservations } from './reservations.ts'

export interface ContentionOptions extends Omit<ReservationOptions, 'onBlocked'> {
  readonly data: Pick<DataReader, 'peek'>
  /** Handles a write again after it has waited for another transaction. */
  readonly resubmit: (call: Call) => void
  /** Schedules the proposal of a replica's queued writes. */
  readonly proposeSoon: (replica: Replica) => void
}

export class ContentionManager {
  readonly #data: Pick<DataReader, 'peek'>
  readonly #clock: Clock
  readonly #resubmit: (call: Call) => void
  readonly #reservations: Reservations
  readonly #deferred: DeferredWrites
  /** The calls that have waited for a lock. */
  readonly #waited = new WeakSet<Call>()
  /** Contains only replicas with recent conflicts. */
  readonly #filters = new Map<Replica, ConflictFilter>()

  constructor(options: ContentionOptions) {
    this.#data = options.data
    this.#clock = options.clock
    this.#resubmit = options.resubmit
    this.#deferred = new DeferredWrites(options.clock, options.proposeSoon)
    // A deferred write may be the one that releases the lock.
    this.#reservations = new Reservations({ ...options, onBlocked: () => this.#deferred.release() })
  }

  /** Whether the replica's proposals currently pass through a conflict filter. */
  isContended(replica: Replica): boolean {
    return this.#filters.has(replica)
  }

  /** Defers an incoming write and returns true, or releases all deferred writes so that they are proposed with it. */
  tryDefer(replica: Replica, call: Call): boolean {
    const { request } = call
    const mayDefer = request.kind === 'write' && request.isDeferrable === true && !replica.writes.hasQueued
    // A request or a snapshot may be waiting for the locks that this write releases.
    if (mayDefer && replica.barrier === undefined && !this.#reservations.isLockAwaited(replica)) {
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

  /** Whether the write may be proposed now. Otherwise it has been rejected, parked or queued again. */
  admitWrite(replica: Replica, call: Call, command: Uint8Array): boolean {
    if (!this.#reservations.admits(replica, call)) {
      if (stepOf(replica.machine, call) === undefined)
        this.#waitForTurn(replica, call, ticketOf(call), () => this.#resubmit(call))
      else call.respond(unloggedWriteReply(replica, call, { kind: 'locks-full' }))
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

  /** Stops waiting for admitted writes that may never be applied, after a failed proposal. */
  abandonProposals(replica: Replica): void {
    this.#filters.delete(replica)
  }

  /**
   * Rejects queued transactions whose reads the newly applied entries have invalidated; this need not wait for the log.
   */
  afterApply(replica: Replica): void {
    if (!this.#filters.has(replica) || !replica.writes.hasQueued) return
    for (const call of replica.writes.takeQueued()) {
      const index = call.request.kind === 'write' ? this.#invalidatedRead(replica, call.request.command) : undefined
      if (index === undefined) replica.writes.enqueue(call)
      else this.#reject(replica, call, index)
    }
  }

  /** Responds to an applied write. After a conflict, the replica's proposals are filtered. */
  respond(replica: Replica, call: Call, reply: Reply & { readonly kind: 'write' }): void {
    const { result } = reply
    this.#reservations.applied(replica, call, result)
    if (result.kind !== 'conflict') {
      call.respond(reply)
      return
    }
    if (!this.#filters.has(replica)) this.#filters.set(replica, new ConflictFilter(this.#data))
    this.#respondInTurn(replica, call, reply, result.index)
  }

  /** Parks a read that has met a lock. */
  waitToRead(replica: Replica, call: Call, access: Access, resume: () => void): void {
    this.#reservations.waitForLock(replica, { call, access, resume }, this.#waited.has(call))
    this.#waited.add(call)
  }

  /** Parks a write that has met a lock, and resubmits it once its keys are free. */
  waitToWrite(replica: Replica, call: Call, isOvertaken = this.#waited.has(call)): void {
    call.observer?.release(call)
    const wait = { call, access: this.#reservations.accessOf(call), resume: () => this.#resubmit(call) }
    this.#reservations.waitForLock(replica, wait, isOvertaken)
    this.#waited.add(call)
  }

  /** Responds when a coordinator may try again, or with the first of its reads that has become outdated by then. */
  awaitTurn(replica: Replica, call: Call, { ticket, command, takesLocks }: RequestOf<'await-barrier'>): void {
    if (ticket === undefined || command === undefined) {
      if (ticket !== undefined) this.#reservations.release(replica, call, ticket)
      call.respond({ kind: 'done' })
      return
    }
    const invalidated = (): number | undefined => this.#invalidatedRead(replica, command)
    const resume = (): void => call.respond({ kind: 'turn', gainedMs, invalidated: invalidated() })
    const turn = { takesLocks: takesLocks === true, isOptional: false, isLost: () => invalidated() !== undefined }
    const wait = { call, access: accessOf(command), resume, ...turn }
    const gainedMs = this.#reservations.waitForTurn(replica, wait, ticket)
  }

  /** Resumes the replica's requests whose keys have become free. */
  wakeWaiters(replica: Replica): void {
    this.#reservations.advance(replica)
  }

  /** Redirects the parked requests of a replica that has lost its leadership or has left the store. */
  leadershipLost(replica: Replica): void {
    this.#filters.delete(replica)
    this.#reservations.drop(replica, notLeader(replica.group, replica.isRetired ? undefined : replica.leaderStore))
  }

  /** Responds to all parked requests at shutdown. Deferred writes are failed with their replica's other writes. */
  close(): void {
    this.#reservations.close(draining('none'))
  }

  /** Called when the loop stops, after which deferred writes can no longer be proposed. */
  stop(): void {
    this.#deferred.stop()
  }

  #invalidatedRead({ machine }: Replica, command: Uint8Array): number | undefined {
    return findInvalidatedRead(machine.comparison?.(command), this.#data)
  }

  #reject(replica: Replica, call: Call, index: number): void {
    this.#reservations.applied(replica, call, { kind: 'conflict', index })
    this.#respondInTurn(replica, call, unloggedWriteReply(replica, call, { kind: 'conflict', index }), index)
  }

  /**
   * Delays a conflict until its transaction's turn. A coordinator holds locks until it has the response, and an
   * idempotent request has a short timeout, so their routers ask for the turn afterwards. Without a ticket, a key that
   * was expected to be absent is taken for a final answer, as in an election.
   */
  #respondInTurn(replica: Replica, call: Call, reply: Reply, index: number): void {
    const { request } = call
    const isSingleStep = request.kind === 'write' && replica.isLeader && stepOf(replica.machine, call) === undefined
    const sets = isSingleStep ? replica.machine.comparison?.(request.command) : undefined
    let ticket = ticketOf(call)
    if (isSingleStep && ticket?.isReturning === false) {
      this.#reservations.release(replica, call, ticket)
      ticket = undefined
    }
    if (sets === undefined || (ticket === undefined && sets.checks[index]?.revision === 0)) call.respond(reply)
    else this.#waitForTurn(replica, call, ticket, () => call.respond(reply))
  }

  #waitForTurn(replica: Replica, call: Call, ticket: Ticket | undefined, resume: () => void): void {
    call.observer?.release(call)
    const access = this.#reservations.accessOf(call)
    const wait = { call, access, resume, takesLocks: false, isOptional: true, isLost: () => true }
    this.#reservations.waitForTurn(replica, wait, ticket)
  }
}

function ticketOf({ request }: Call): Ticket | undefined {
  return request.kind === 'write' ? request.ticket : undefined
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
