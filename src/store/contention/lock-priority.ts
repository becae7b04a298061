/**
 * Prevents overlapping locks from starving a request. The keys of a busy page are never all unlocked at once, and neither
 * is a key that many cross-shard transactions read, such as the definition of a collection. Even one caller that writes
 * in a loop can keep a key locked, because the `finish` of one transaction and the `prepare` of the next are applied
 * together.
 *
 * A read or a single-shard write waits here instead of in `LockWaits` if several transactions block it, or if it is
 * blocked again after a wait. In a *round*, the leader rejects the prepares that would block the waiting requests, and
 * resubmits each request once its keys are free. Prepares are rejected rather than queued, because their transactions
 * may hold locks in other shards. A longer gap follows, and requests that arrive meanwhile share the next round.
 *
 * Shards time their rounds independently, so a transaction over many shards would rarely miss them all. Once two shards
 * have rejected it, its coordinator marks its prepares as overdue, and rounds admit them.
 *
 * A transaction that outlasts a round is probably stuck. Requests that it blocks get no further round, because rejecting
 * other transactions would not help them. Safety depends on none of this.
 */
import type { Key } from '../../../shard-map/index.ts'
import { type Clock, present, rangeContains, type Timer } from '../../base/index.ts'
import type { Access, Comparison, KvHolder, LockConflict } from '../../machine/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { draining, locked } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'

/** With fewer holders, the keys are likely to be free after one wait. */
const STARVING_HOLDERS = 4
/** Shorter than the time for which a coordinator retries a rejected prepare. */
const ROUND_MS_MAX = 500
/** A transaction holds its locks for two log writes and three messages, which rarely take longer than this. */
export const HOLD_MS_MAX = 200
/** How much of a shard's round limit remains after a short round. */
const LIMIT_DECAY = 0.9
/**
 * A limit is forgotten after this long without a round, because an orphan may have raised it. A stale limit delays
 * writers by 300 ms per orphan, whereas learning it again delays a request on a slow network by seconds.
 */
const LIMIT_TTL_MS = 600_000
/** Rounds take an eighth of the time, as barriers do, because a transaction must miss those of all its shards. */
const GAP_FACTOR = 7
/** Keeps the keys free until the resubmitted requests have had their turn. */
const GRACE_MS = 3
const WAIT_MS_MAX = 1_000
const SWEEP_MS = 10

interface Waiter {
  readonly call: Call
  readonly access: Access
  readonly untilMs: number
  readonly hasFewHolders: boolean
  /** The locks that blocked it when it last looked. */
  conflicts: readonly LockConflict[]
  isInRound: boolean
}

interface Queue {
  waiters: Waiter[]
  /** The accesses of the current or last round. */
  reserved: readonly Access[]
  /** Set while a round is running. */
  startedMs: number | undefined
  rejectsUntilMs: number
  nextRoundMs: number
}

export class LockPriority {
  readonly #clock: Clock
  readonly #storeId: string
  readonly #resubmit: (replica: Replica, call: Call) => void
  readonly #queues = new Map<Replica, Queue>()
  /** The holders that have outlasted a request's wait in a round. */
  readonly #stuck = new WeakMap<Replica, readonly KvHolder[]>()
  /**
   * The limit of a round against few holders, one of which may be the orphan of a dead coordinator. It follows twice the
   * length of recent rounds, so that live holders on a slow network fit into it. A failed round raises it to the maximum.
   */
  readonly #limits = new WeakMap<Replica, { readonly ms: number; readonly untilMs: number }>()
  #timer: Timer | undefined

  constructor(clock: Clock, storeId: string, resubmit: (replica: Replica, call: Call) => void) {
    this.#clock = clock
    this.#storeId = storeId
    this.#resubmit = resubmit
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  /** Parks the request if it is likely to starve, and returns whether it did. */
  tryWait(replica: Replica, call: Call, access: Access, hasWaited: boolean): boolean {
    const holdersMin = hasWaited ? 1 : STARVING_HOLDERS
    if ((replica.machine.locks?.holds.length ?? 0) < holdersMin) return false
    const conflicts = conflictsOf(replica, access)
    const holders = new Set(conflicts.map(({ holder }) => holder.id))
    if (holders.size < holdersMin || this.#stuck.get(replica)?.some(({ id }) => holders.has(id))) return false
    const untilMs = lastWaitMs(call)
    if (untilMs <= this.#clock.nowMs()) return false
    const idle = { waiters: [], reserved: [], startedMs: undefined, rejectsUntilMs: 0, nextRoundMs: 0 }
    const queue: Queue = this.#queues.get(replica) ?? idle
    this.#queues.set(replica, queue)
    const hasFewHolders = holders.size < STARVING_HOLDERS
    queue.waiters.push({ call, access, untilMs, hasFewHolders, conflicts, isInRound: false })
    this.#advance(replica, queue)
    this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
    return true
  }

  /** Whether the command is a prepare that would block a request of the current round. */
  rejects(replica: Replica, command: Uint8Array): boolean {
    const queue = this.#queues.get(replica)
    if (queue === undefined || this.#clock.nowMs() >= queue.rejectsUntilMs) return false
    const sets = replica.machine.lockedBy?.(command)
    return sets !== undefined && queue.reserved.some((access) => blocks(sets, access))
  }

  /** Resubmits the replica's requests whose keys are free. Called after it may have applied entries. */
  wakeWaiters(replica: Replica): void {
    const queue = this.#queues.get(replica)
    if (queue === undefined) return
    const { locks } = replica.machine
    const free = take(queue, (waiter) => {
      if (waiter.conflicts.some(({ holder }) => locks?.get(holder) !== undefined)) return false
      // Further prepares may have been applied meanwhile.
      waiter.conflicts = conflictsOf(replica, waiter.access)
      return waiter.conflicts.length === 0
    })
    this.#advance(replica, queue)
    for (const { call } of free) this.#resubmit(replica, call)
  }

  replicaRemoved(replica: Replica): void {
    const queue = this.#queues.get(replica)
    this.#queues.delete(replica)
    for (const waiter of queue?.waiters ?? []) this.#reject(replica, waiter)
  }

  close(): void {
    this.#timer?.cancel()
    const waiters = [...this.#queues.values()].flatMap((queue) => queue.waiters)
    this.#queues.clear()
    for (const { call } of waiters) respondWithError(call, draining('none'))
  }

  /** Ends the round once it has no waiters, and starts the next one after the gap. */
  #advance(replica: Replica, queue: Queue): void {
    const nowMs = this.#clock.nowMs()
    const limit = this.#limits.get(replica)
    let limitMs = limit !== undefined && nowMs < limit.untilMs ? limit.ms : HOLD_MS_MAX
    if (queue.startedMs !== undefined) {
      if (queue.waiters.some(({ isInRound }) => isInRound)) return
      const neededMs = nowMs < queue.rejectsUntilMs ? 2 * (nowMs - queue.startedMs) : ROUND_MS_MAX
      limitMs = Math.min(ROUND_MS_MAX, Math.max(HOLD_MS_MAX, LIMIT_DECAY * limitMs, neededMs))
      this.#limits.set(replica, { ms: limitMs, untilMs: nowMs + LIMIT_TTL_MS })
      queue.rejectsUntilMs = nowMs + GRACE_MS
      queue.nextRoundMs = nowMs + GAP_FACTOR * (queue.rejectsUntilMs - queue.startedMs)
      queue.startedMs = undefined
    }
    if (nowMs < queue.nextRoundMs) return
    if (queue.waiters.length === 0) {
      this.#queues.delete(replica)
      return
    }
    for (const waiter of queue.waiters) waiter.isInRound = true
    queue.reserved = queue.waiters.map(({ access }) => access)
    queue.startedMs = nowMs
    queue.rejectsUntilMs = nowMs + (queue.waiters.every(({ hasFewHolders }) => hasFewHolders) ? limitMs : ROUND_MS_MAX)
  }

  readonly #sweep = (): void => {
    const nowMs = this.#clock.nowMs()
    for (const [replica, queue] of this.#queues) {
      const hasFailed = queue.startedMs !== undefined && nowMs >= queue.rejectsUntilMs
      const late = take(queue, ({ untilMs, isInRound }) => untilMs <= nowMs || (isInRound && hasFailed))
      const outlasting = late.flatMap(({ isInRound, conflicts }) =>
        isInRound ? conflicts.map(({ holder }) => holder) : [],
      )
      if (outlasting.length > 0) {
        const holders = new Set([...(this.#stuck.get(replica) ?? []), ...outlasting])
        this.#stuck.set(
          replica,
          [...holders].filter((holder) => replica.machine.locks?.get(holder) !== undefined),
        )
      }
      this.#advance(replica, queue)
      for (const waiter of late) this.#reject(replica, waiter)
    }
    this.#timer = this.isEmpty ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }

  /** Names a lock that is still held, so that the router resolves it. */
  #reject({ group, machine }: Replica, { call, conflicts }: Waiter): void {
    const conflict = conflicts.find(({ holder }) => machine.locks?.get(holder) !== undefined) ?? conflicts[0]
    respondWithError(call, locked(group, this.#storeId, present(conflict, 'the lock that blocks a waiter')))
  }
}

/** When a call must stop waiting. A timeout at the router would turn a definite rejection into an unknown outcome. */
export function lastWaitMs({ arrivedMs, deadlineMs }: Call): number {
  return arrivedMs + Math.min(WAIT_MS_MAX, (deadlineMs - arrivedMs) / 2)
}

export function getAccess(keys: readonly Key[]): Access {
  return { keys: new Map(keys.map((key) => [key, 'read'])), ranges: [] }
}

export function scanAccess(start: Key, end: Key | undefined): Access {
  return { keys: new Map(), ranges: [{ start, end }] }
}

function conflictsOf({ machine: { locks } }: Replica, { keys, ranges }: Access): readonly LockConflict[] {
  const conflicts = ranges.flatMap((range) => locks?.within(range, 'read') ?? [])
  for (const [key, mode] of keys) {
    const holder = locks?.against(key, mode)
    if (holder !== undefined) conflicts.push({ key, holder })
  }
  return conflicts
}

/** Whether the locks of a prepare would conflict with the access. */
function blocks({ checks, ranges, written }: Comparison, { keys, ranges: read }: Access): boolean {
  if (written.some((key) => keys.has(key) || read.some((range) => rangeContains(range, key)))) return true
  if (checks.some(({ key }) => keys.get(key) === 'write')) return true
  if (ranges.length > 0)
    for (const [key, mode] of keys)
      if (mode === 'write' && ranges.some((range) => rangeContains(range, key))) return true
  return false
}

/** Removes waiters before they are handled, because a resubmitted request may be parked again synchronously. */
function take(queue: Queue, isDue: (waiter: Waiter) => boolean): Waiter[] {
  const due = new Set(queue.waiters.filter(isDue))
  if (due.size > 0) queue.waiters = queue.waiters.filter((waiter) => !due.has(waiter))
  return [...due]
}
