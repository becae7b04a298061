/**
 * Reservations give a contended key to each request that needs it, in bounded time. Without them, overlapping locks
 * starve a request, because one transaction's `finish` and the next one's `prepare` are applied together. Optimistic
 * transactions starve too, because the fastest caller always wins, and n losers that retry together cost n runs per
 * commit.
 *
 * A reservation names the keys that a request reads and writes in one shard. It lives in the leader's memory, ordered
 * by age, and holds back younger commands that would get in its way. There are two kinds:
 *
 * - A *lock wait* is a read, write or expiry that has met a lock. It resumes as soon as its keys are unlocked. Once
 *   another lock has overtaken it, it joins the shard's next *drain*, during which conflicting prepares are rejected.
 *   A longer gap follows each drain, so that many blocked readers cost the writers little.
 * - A *turn* belongs to a transaction that has lost or has met a lock. It is granted when no older reservation, lock or
 *   unapplied write is in its way. From its arrival, it holds back every write to what it has read, and prepares that
 *   write what it writes. It holds back shared locks only once it has met some, so that a reader need not wait for a whole
 *   queue of writers. It ends when its transaction succeeds in this shard, or *lapses* after twice the time that the
 *   transaction expects to need. A turn that lapses or is given up lets two waiting turns go, so callers that do not
 *   retry cost only logarithmic time.
 *
 * A write without a ticket cannot wait for a long queue, and must not go ahead of a running turn, which would starve slow
 * transactions. It follows that turn, so both kinds alternate, and gets an *open* turn. If it has reads and fails, that
 * goes to the first such write that is not much further from its deadline. If it has none, further writes share the
 * turn for as long as it has waited, so they keep half of the time.
 *
 * A holder may be dead or hung, and renewals would not reveal the latter. A first or open turn therefore lapses once it has lasted
 * 1.5 s, and blocks a request of that age. A transaction that returns after that is alive, and its next turn is longer. Any
 * turn ends once a write has outwaited it and changed what it read, because its run can no longer commit.
 *
 * Invariants:
 *
 * - Safety depends on none of this. The state machine validates every command, and a leader change drops everything.
 * - A waiting request holds no locks. A step of two-phase commit may hold some elsewhere, so it is rejected instead of
 *   parked, and its coordinator releases them before it asks for turns.
 * - A transaction has the same age in all shards, and waits only for older ones, so turns do not deadlock. If a
 *   wrong clock makes leaders disagree, one of the turns lapses.
 * - A request waits for at most half of its timeout, so that its outcome stays definite. A turn keeps its place while its
 *   router asks again.
 * - No turn delays the renewal or the expiry of a lease. Their senders declare them as control traffic or overdue.
 * - A reservation behind a stuck lock holds nothing back, because that would not free its keys.
 */
import { type Clock, LIMITS, type Timer } from '../../base/index.ts'
import {
  type Access,
  accessOf,
  blockingLocks,
  excludes,
  invalidates,
  type KvHolder,
  type KvResult,
  type LockConflict,
  NO_ACCESS,
} from '../../machine/index.ts'
import type { ErrorValue, Ticket } from '../../protocol/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { locked } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { stepOf } from '../replica/write-barrier.ts'
import { type Contender, LAST, Reservation, ReservationList, type TurnWait, type Wait } from './reservation-list.ts'

/** Drains take an eighth of the time, as barriers do, and so do long open turns that are not used. */
const GAP_FACTOR = 7
/** Leaves a request time for its drain on a slow network. */
const GAP_MS_MAX = 500
/** A lock that has blocked a request for half of this time is resolved, and one that outlasts it is stuck. */
const STUCK_MS = 1_000
/** Added to the length of every turn. It is the whole length of most open ones. */
const TURN_MARGIN_MS = 20
/** A write without a ticket waits no longer, except for a rerun, because its caller may not intend to retry. */
const PLAIN_WAIT_MS = 100
/** Lets callers who start an equal timeout with each attempt share open turns. */
const DEADLINE_SLACK_MS = 500
const CLOCK_STEP_MS = 2_000
/** Below the first wait of a router's request, which is a second. */
const YIELD_AGE_MS = 500
/** Covers a round trip and the backoff of a router. */
const AWAY_MS = 500
/** How long a first turn may keep a request waiting. */
const PATIENCE_MS = 1_500
const SWEEP_MS = 10
/** Twice the resolution of a rank. */
const RANK_STEP_MS = 2 ** -11

const UNTICKETED = { id: undefined, isReturning: false, turnMs: 0, patienceMs: 0 }

export interface ReservationOptions {
  readonly storeId: string
  readonly clock: Clock
  /** Gives the replica a turn of the loop, which calls `advance`. */
  readonly wake: (replica: Replica) => void
  /** A request has started to wait for a lock. */
  readonly onBlocked: () => void
  /** Starts resolving a lock whose coordinator may be dead. */
  readonly resolve: (lock: LockConflict) => void
}

export class Reservations {
  readonly #options: ReservationOptions
  readonly #clock: Clock
  readonly #queues = new Map<Replica, ReservationList>()
  /** The reservation that a call has used, which ends with its result. */
  readonly #used = new WeakMap<Call, Reservation>()
  readonly #accesses = new WeakMap<Call, Access>()
  /** When each lock first blocked a request. */
  readonly #blocking = new WeakMap<KvHolder, { readonly sinceMs: number; isResolving: boolean }>()
  #lastUnticketedRank = 0
  #timer: Timer | undefined

  constructor(options: ReservationOptions) {
    this.#options = options
    this.#clock = options.clock
  }

  isLockAwaited(replica: Replica): boolean {
    return this.#queues.get(replica)?.all.some(({ locks }) => locks.length > 0) === true
  }

  /** The access of a write request. */
  accessOf(call: Call): Access {
    const access =
      this.#accesses.get(call) ?? (call.request.kind === 'write' ? accessOf(call.request.command) : NO_ACCESS)
    this.#accesses.set(call, access)
    return access
  }

  /** Parks a request until its keys are unlocked. */
  waitForLock(replica: Replica, wait: Wait, isOvertaken: boolean): void {
    const reservation = new Reservation(wait, undefined, lastWaitMs(wait.call))
    reservation.isOvertaken = isOvertaken
    this.#findLocks(replica, reservation)
    this.#add(replica, reservation)
  }

  /**
   * Parks a transaction's request until its turn, which replaces its earlier turn in this shard. Returns the age that it
   * gains by taking an open turn.
   */
  waitForTurn(replica: Replica, wait: TurnWait, ticket: Ticket | undefined): number {
    const { call, access, takesLocks, isOptional, isLost } = wait
    const contender = this.#contenderOf(call, ticket)
    // A loser must not take an open turn, or a loop that always fails would stay the oldest for ever.
    const own = this.#turnOf(replica, contender, isLost() ? undefined : access)
    if (own !== undefined) this.#end(replica, own)
    let rank = own?.isOpen === true ? Math.min(own.rank, contender.rank) : contender.rank
    // Requests that arrive together must still have an order.
    if (ticket === undefined) rank = this.#lastUnticketedRank = Math.max(rank, this.#lastUnticketedRank + RANK_STEP_MS)
    const untilMs = isOptional ? lastOptionalWaitMs(call, ticket) : lastWaitMs(call)
    // The commit of a rerun asks again, and knows less about the time that it needs.
    const earlierMs = own?.isOpen === false ? (own.turn?.turnMs ?? 0) : 0
    const turnMs = Math.max(contender.turnMs, earlierMs)
    const reservation = new Reservation(wait, { ...contender, rank, turnMs, takesLocks, isOptional, isLost }, untilMs)
    reservation.hasMetReaders = own?.hasMetReaders === true
    reservation.followsAtMs = contender.startedMs + (access.reads.size > 0 ? PLAIN_WAIT_MS : 0)
    // The age counts too, because a wait that has timed out may leave no turn behind.
    reservation.yieldsToWriters = own !== undefined || (ticket?.ageMs ?? 0) >= YIELD_AGE_MS
    this.#add(replica, reservation)
    return Math.max(0, Math.ceil(contender.rank - rank))
  }

  /** Ends the turn of a transaction that has given up. */
  release(replica: Replica, call: Call, ticket: Ticket): void {
    const own = this.#turnOf(replica, this.#contenderOf(call, ticket), undefined)
    if (own === undefined || own.isOpen) return
    this.#end(replica, own)
    if (!own.isAway) this.#queues.get(replica)?.lapse(own)
    this.#options.wake(replica)
  }

  /** Whether a write may be proposed now, or is held back by an older reservation. */
  admits(replica: Replica, call: Call): boolean {
    const { request } = call
    const queue = this.#queues.get(replica)
    if (queue === undefined || request.kind !== 'write') return true
    const resumed = this.#used.get(call)
    if (resumed !== undefined && resumed.turn === undefined) resumed.isOver = true
    const { ticket } = request
    const step = stepOf(replica.machine, call)
    const isPlain = ticket === undefined && step === undefined
    if (isPlain && (request.isControl === true || !queue.all.some(({ turn }) => turn))) return true
    const access = this.accessOf(call)
    let own = resumed?.isOpen === true && !resumed.isOver ? resumed : undefined
    if (isPlain && own === undefined && queue.blockerOf(access, false, LAST) === undefined) return true
    const nowMs = this.#clock.nowMs()
    const contender = this.#contenderOf(call, ticket)
    own ??= this.#turnOf(replica, contender, access) ?? (isPlain ? queue.sharedTurnFor(access, nowMs) : undefined)
    const isHeld =
      (isPlain && nowMs < lastWaitMs(call) && queue.holderOf(access) !== undefined) ||
      ((step !== undefined || nowMs < lastOptionalWaitMs(call, ticket)) &&
        queue.blockerOf(access, step === 'prepare', own?.rank ?? contender.rank) !== undefined)
    if (isHeld && request.isOverdue !== true) return false
    if (own !== undefined) this.#use(own, call)
    return true
  }

  /** Ends the turns that a write has passed, and its own unless its caller will try again or further writes share it. */
  applied(replica: Replica, call: Call, result: KvResult): void {
    const queue = this.#queues.get(replica)
    if (queue === undefined) return
    const nowMs = this.#clock.nowMs()
    if (nowMs >= lastWaitMs(call) && hasChangedKeys(result)) queue.endInvalidated(this.accessOf(call))
    const used = this.#used.get(call)
    if (used === undefined) return
    used.hasMetReaders ||= result.kind === 'busy'
    if (nowMs < used.sharedUntilMs) used.untilMs = Math.min(used.sharedUntilMs, nowMs + TURN_MARGIN_MS)
    else if (used.turn !== undefined && mayRetry(result, used.isOpen)) used.untilMs = turnEndMs(used, used.turn, nowMs)
    else used.isOver = true
  }

  /** Grants, rejects and ends the replica's reservations. Called in each of its turns, after applying. */
  advance(replica: Replica): void {
    const queue = this.#queues.size === 0 ? undefined : this.#queues.get(replica)
    if (queue === undefined) return
    const nowMs = this.#clock.nowMs()
    // A resumed request may be parked again at once, so the queue is updated first.
    const actions: (() => void)[] = []
    for (const reservation of queue.all) {
      const { wait, turn } = reservation
      if (reservation.isOver) continue
      if (wait !== undefined && turn?.isReturning === false && nowMs >= reservation.followsAtMs)
        followHolder(queue, reservation, wait.call, nowMs)
      if (wait === undefined && reservation.untilMs > nowMs + PATIENCE_MS) shorten(queue, reservation, nowMs)
      if (wait !== undefined && queue.isNext(reservation) && this.#isUnlocked(replica, reservation, wait)) {
        if (nowMs < queue.nextLongTurnMs) reservation.openMs = 0
        this.#grant(reservation, wait)
        actions.push(wait.resume)
      } else if (nowMs >= reservation.untilMs) {
        reservation.isOver = true
        if (wait === undefined) {
          if (!reservation.isAway) queue.lapse(reservation)
          queue.nextLongTurnMs = Math.max(queue.nextLongTurnMs, nowMs + GAP_FACTOR * reservation.openMs)
        } else if (turn?.isOptional === true && !waitsAgain(wait.call, nowMs)) actions.push(wait.resume)
        else {
          if (turn?.isReturning === true) keepPlace(reservation, Math.min(nowMs + AWAY_MS, turn.deadlineMs))
          actions.push(() => this.#reject(replica, wait.call, reservation.locks.at(-1)))
        }
      }
    }
    queue.prune()
    this.#paceDrains(queue, nowMs)
    if (queue.all.length === 0 && nowMs >= queue.nextDrainMs) this.#queues.delete(replica)
    for (const action of actions) action()
  }

  /** Rejects the waiting requests of a replica that no longer leads. */
  drop(replica: Replica, error: ErrorValue): void {
    const all = this.#queues.get(replica)?.all ?? []
    this.#queues.delete(replica)
    for (const { wait, isOver } of all) if (wait !== undefined && !isOver) respondWithError(wait.call, error)
  }

  close(error: ErrorValue): void {
    this.#timer?.cancel()
    for (const replica of this.#queues.keys()) this.drop(replica, error)
  }

  #add(replica: Replica, reservation: Reservation): void {
    const used = reservation.wait && this.#used.get(reservation.wait.call)
    // A write that must wait again does not keep the turn that it was granted.
    if (used?.isOpen === true) used.isOver = true
    const queue = this.#queues.get(replica) ?? new ReservationList()
    this.#queues.set(replica, queue)
    queue.add(reservation)
    this.#options.wake(replica)
    this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
  }

  /** Ends a turn. Its request may still be waiting, if the transaction has abandoned it. */
  #end(replica: Replica, reservation: Reservation): void {
    reservation.isOver = true
    if (reservation.wait !== undefined) this.#reject(replica, reservation.wait.call, undefined)
  }

  #grant(reservation: Reservation, { call }: Wait): void {
    const { turn } = reservation
    reservation.wait = undefined
    if (turn !== undefined) {
      reservation.isOpen = !turn.isReturning && (turn.id === undefined || turn.isLost())
      reservation.untilMs = turnEndMs(reservation, turn, this.#clock.nowMs())
      reservation.waitedMs = this.#clock.nowMs() - turn.startedMs
      if (reservation.behind !== undefined) reservation.sharedUntilMs = this.#clock.nowMs() + reservation.waitedMs
      if (turn.id === undefined) this.#used.set(call, reservation)
    } else if (reservation.isOvertaken && call.request.kind === 'write') {
      // Prepares that are already queued would take the keys before the write is proposed.
      reservation.rank = Math.min(reservation.rank, this.#clock.wallMs())
      this.#use(reservation, call)
    } else reservation.isOver = true
  }

  /** Keeps a granted reservation for a write. The limit matters only if the write fails before it is applied. */
  #use(reservation: Reservation, call: Call): void {
    reservation.isOver ||= reservation.isAway
    if (reservation.wait !== undefined || reservation.isAway) return
    reservation.untilMs = Math.max(reservation.untilMs, this.#clock.nowMs() + STUCK_MS)
    this.#used.set(call, reservation)
  }

  /** The transaction's own turn or, for its `access`, an open one that it may take. */
  #turnOf(replica: Replica, { id, isReturning, deadlineMs }: Contender, access: Access | undefined) {
    const all = this.#queues.get(replica)?.all ?? []
    const own = id === undefined ? undefined : all.find(({ turn, isOver }) => turn?.id === id && !isOver)
    if (own !== undefined || isReturning || access === undefined) return own
    return all.find(
      (each) =>
        each.isOpen &&
        deadlineMs <= (each.turn?.deadlineMs ?? 0) + each.waitedMs + DEADLINE_SLACK_MS &&
        each.blocks(access, false),
    )
  }

  /** Corrects a wrong clock only in coarse steps, so that all leaders give all runs of a transaction the same rank. */
  #contenderOf({ arrivedMs, deadlineMs }: Call, ticket: Ticket | undefined): Contender {
    const arrivedWallMs = this.#clock.wallMs() - (this.#clock.nowMs() - arrivedMs)
    if (ticket === undefined) return { ...UNTICKETED, rank: arrivedWallMs, startedMs: arrivedMs, deadlineMs }
    const { id, isReturning, startedMs, ageMs, remainingMs, workMs } = ticket
    const errorMs = arrivedWallMs - ageMs - startedMs
    // The fraction breaks ties.
    const rank = startedMs + CLOCK_STEP_MS * Math.round(errorMs / CLOCK_STEP_MS) + id / 2 ** 32
    const turnMs = Math.min(2 * workMs, LIMITS.requestTimeoutMsMax)
    // A transaction without time for a further run gets its whole turn.
    const patienceMs = remainingMs <= turnMs ? turnMs : PATIENCE_MS + 2 * ageMs
    const times = { startedMs: arrivedMs - ageMs, deadlineMs: arrivedMs + remainingMs, turnMs, patienceMs }
    return { id, isReturning, rank, ...times }
  }

  #isUnlocked(replica: Replica, reservation: Reservation, { call }: Wait): boolean {
    const { machine, writes, barrier } = replica
    const { locks, access } = reservation
    const hadLocks = locks.length > 0
    for (let last = locks.at(-1); last && machine.locks?.get(last.holder) === undefined; last = locks.at(-1))
      locks.pop()
    if (locks.length === 0) {
      this.#findLocks(replica, reservation)
      reservation.isOvertaken ||= hadLocks && reservation.locks.length > 0
    }
    const lock = reservation.locks.at(-1)
    reservation.isStuck = lock !== undefined && this.#examine(lock) >= STUCK_MS
    if (lock !== undefined) return false
    // A read is served in this turn. Anything else comes after the prepares that are already in the log.
    if (call.request.kind !== 'write' && reservation.turn === undefined) return true
    if (call.request.kind === 'await-barrier' && barrier !== undefined) return false
    // A rerun must also read the result of the writes that are in the log.
    const isPending = writes.hasProposed((other) =>
      stepOf(machine, other) === 'prepare'
        ? excludes(this.accessOf(other), access)
        : reservation.turn?.isReturning === true && invalidates(this.accessOf(other), access),
    )
    reservation.isOvertaken ||= isPending
    return !isPending
  }

  #findLocks({ machine: { locks } }: Replica, reservation: Reservation): void {
    reservation.locks = locks === undefined ? [] : blockingLocks(locks, reservation.access)
    for (const lock of reservation.locks) this.#examine(lock)
    reservation.hasMetReaders ||= reservation.locks.some(({ key }) => locks?.against(key, 'read') === undefined)
    if (reservation.locks.length > 0) this.#options.onBlocked()
  }

  /** Returns how long a lock has blocked requests, and has it resolved if that is too long for a live coordinator. */
  #examine(lock: LockConflict): number {
    const nowMs = this.#clock.nowMs()
    const blocking = this.#blocking.get(lock.holder) ?? { sinceMs: nowMs, isResolving: false }
    this.#blocking.set(lock.holder, blocking)
    if (!blocking.isResolving && nowMs - blocking.sinceMs >= STUCK_MS / 2) {
      blocking.isResolving = true
      this.#options.resolve(lock)
    }
    return nowMs - blocking.sinceMs
  }

  /** Ends a drain whose requests have gone, and starts the next one after the gap. */
  #paceDrains(queue: ReservationList, nowMs: number): void {
    if (queue.drainStartedMs !== undefined) {
      if (queue.all.some(({ isDraining }) => isDraining)) return
      queue.nextDrainMs = nowMs + Math.min(GAP_MS_MAX, GAP_FACTOR * (nowMs - queue.drainStartedMs))
      queue.drainStartedMs = undefined
    }
    if (nowMs < queue.nextDrainMs) return
    for (const reservation of queue.all) {
      if (reservation.rank !== LAST || !reservation.isOvertaken || reservation.isStuck) continue
      reservation.rank = this.#clock.wallMs()
      queue.drainStartedMs = nowMs
    }
  }

  /** Names the lock, if any, so that the router resolves it too. */
  #reject({ group }: Replica, call: Call, lock: LockConflict | undefined): void {
    respondWithError(call, locked(group, this.#options.storeId, lock))
  }

  readonly #sweep = (): void => {
    for (const replica of this.#queues.keys()) this.#options.wake(replica)
    this.#timer = this.#queues.size === 0 ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }
}

/** Moves a write without a ticket right behind the rerun that holds its keys, if there is one, and gives it as much time. */
function followHolder(queue: ReservationList, reservation: Reservation, call: Call, nowMs: number): void {
  reservation.followsAtMs = nowMs + PLAIN_WAIT_MS
  const holder = queue.holderOf(reservation.access)
  if (holder === undefined || reservation.turn?.isLost() !== true) return
  // After a lapse, the holder can be the younger one, and wait in another shard for a turn that this write would hold back.
  reservation.rank = holder.rank + RANK_STEP_MS
  reservation.blocker = holder
  if (reservation.access.reads.size === 0) reservation.behind = holder.access
  else reservation.openMs = (holder.turn?.turnMs ?? 0) / 2
  // It keeps this place while it waits for the holder's locks, or it would have to follow the next turn too.
  reservation.untilMs = lastWaitMs(call)
}

/** Limits a long turn that is in the way. A waiter that cannot go ahead by itself keeps half of its time. */
function shorten(queue: ReservationList, holder: Reservation, nowMs: number): void {
  for (const { wait, turn, access } of queue.all) {
    if (wait === undefined || turn === undefined || !holder.blocks(access, turn.takesLocks)) continue
    const spareMs = turn.isOptional ? LAST : (turn.deadlineMs - nowMs) / 2
    // The waiter may already have waited for the same holder in another shard.
    const sinceMs = Math.max(turn.startedMs, (holder.turn?.startedMs ?? 0) + holder.waitedMs)
    // Nothing shows that an open turn will be used, however old its request was.
    const patienceMs = holder.isOpen ? 0 : (holder.turn?.patienceMs ?? 0)
    const limitMs = Math.min(sinceMs + patienceMs, nowMs + spareMs)
    holder.untilMs = Math.min(holder.untilMs, Math.max(sinceMs + PATIENCE_MS, limitMs))
  }
}

function hasChangedKeys(result: KvResult): boolean {
  if (result.kind === 'delete-range' || result.kind === 'range-deleted') return result.deleted > 0
  return (
    result.kind === 'operations' &&
    result.results.some((each) => (each.kind === 'delete' ? each.deleted : ['put', 'increment'].includes(each.kind)))
  )
}

/** The holder of an open turn may also repeat a write whose own condition has failed. */
function mayRetry(result: KvResult, isOpen: boolean): boolean {
  if (result.kind === 'operations') return isOpen && result.results.some(({ kind }) => kind === 'condition-failed')
  return result.kind === 'conflict' || result.kind === 'busy' || (isOpen && result.kind === 'aborted')
}

/** Whether a write has waited for as long as this attempt can, and its router has time for a longer one. */
function waitsAgain(call: Call, nowMs: number): boolean {
  return call.request.kind === 'write' && call.request.isResendable === true && nowMs >= lastWaitMs(call)
}

/** Otherwise, a younger turn would be granted during the retry, and its run would be wasted. */
function keepPlace(reservation: Reservation, untilMs: number): void {
  reservation.isOver = false
  reservation.isAway = true
  reservation.wait = undefined
  reservation.untilMs = untilMs
}

function turnEndMs({ isOpen, openMs }: Reservation, { turnMs, deadlineMs }: Contender, nowMs: number): number {
  return TURN_MARGIN_MS + (isOpen ? nowMs + openMs : Math.min(nowMs + turnMs, Math.max(nowMs, deadlineMs)))
}

function lastWaitMs({ arrivedMs, deadlineMs }: Call): number {
  return (arrivedMs + deadlineMs) / 2
}

function lastOptionalWaitMs(call: Call, ticket: Ticket | undefined): number {
  return Math.min(lastWaitMs(call), ticket === undefined ? call.arrivedMs + PLAIN_WAIT_MS : LAST)
}
