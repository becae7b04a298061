/**
 * Paces conflict responses for a hot key to avoid a thundering herd. If all losers were rejected together, they would
 * retry together, and n clients would make n attempts per commit. The leader therefore rejects the first loser
 * immediately, and one more, the one with the earliest deadline, after each write to the key. If no write follows, the
 * losers are not retrying, and the number released doubles with every sweep.
 *
 * During a loser's turn (`retry-turn.ts`), younger transactions wait here before they are proposed.
 *
 * A scanned range is paced in the same way. It has no record to observe, so only transactions count as its writes.
 *
 * Only timing changes: held results are final, waiting transactions are validated as usual, and neither holds locks.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { Clock, Timer } from '../../base/index.ts'
import type { KeySpan, Reply } from '../../protocol/index.ts'
import type { DataStore } from '../../storage/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { draining, notLeader } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { insertByDeadline } from './deadline-order.ts'
import { RetryTurn } from './retry-turn.ts'

/** Roughly the time a client needs to read again and commit. */
const SWEEP_MS = 5
const HELD_MS_MAX = 100
/** Every turn checks each paced key or range. Responses beyond either limit are sent immediately. */
const KEYS_MAX = 64
const HELD_PER_KEY_MAX = 1_000

interface Held {
  readonly call: Call
  readonly reply: Reply
  readonly deadlineMs: number
  readonly untilMs: number
}

interface Waiting {
  readonly replica: Replica
  readonly call: Call
}

interface Writer {
  /** The ranges that it has scanned. */
  readonly ranges: readonly KeySpan[]
  readonly written: readonly Key[]
}

interface Queue {
  /** Earliest deadline first. */
  losers: Held[]
  waiting: Waiting[]
  /** The queue exists at least until the turn is over. */
  readonly turn: RetryTurn
  /** The key's record at the last check. Writes are detected by object identity. */
  record: Uint8Array | null | undefined
  /** Sweeps since the last write. */
  quietSweeps: number
}

export class ConflictPacing {
  readonly #clock: Clock
  readonly #data: Pick<DataStore, 'peek'>
  readonly #resubmit: (replica: Replica, call: Call) => void
  readonly #queues = new Map<Key | KeySpan, Queue>()
  #timer: Timer | undefined

  constructor(clock: Clock, data: Pick<DataStore, 'peek'>, resubmit: (replica: Replica, call: Call) => void) {
    this.#clock = clock
    this.#data = data
    this.#resubmit = resubmit
  }

  /** Whether no key or range has had a recent conflict. */
  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  /** Sends `reply`, a conflict on `read`, now or after a short delay. */
  reject(read: Key | KeySpan, call: Call, reply: Reply): void {
    const queue = this.#queueOf(read)
    const nowMs = this.#clock.nowMs()
    const { deadlineMs } = call
    const turn = queue?.turn ?? new RetryTurn()
    turn.claim(deadlineMs, nowMs)
    if (queue !== undefined) {
      if (hasTime(call, nowMs) && queue.losers.length < HELD_PER_KEY_MAX) {
        insertByDeadline(queue.losers, { call, reply, deadlineMs, untilMs: nowMs + HELD_MS_MAX })
        return
      }
    } else if (this.#queues.size < KEYS_MAX) {
      const record = typeof read === 'string' ? this.#data.peek(read) : undefined
      this.#queues.set(read, { losers: [], waiting: [], turn, record, quietSweeps: 0 })
      this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
    }
    call.respond(reply)
  }

  /** Whether a transaction must wait for a loser's turn. If so, it is resubmitted later. */
  defers(writer: Writer, replica: Replica, call: Call): boolean {
    const nowMs = this.#clock.nowMs()
    const queues = [...this.#keyQueues(writer), ...this.#rangeQueues(writer)]
    const queue = queues.find((each) => each.waiting.length < HELD_PER_KEY_MAX && mustYield(each, call, nowMs))
    queue?.waiting.push({ replica, call })
    return queue !== undefined
  }

  /** Passes the turn on after a commit, and releases one response for each range that it has written. */
  committed(writer: Writer, call: Call): void {
    const ranges = this.#rangeQueues(writer)
    for (const { turn, losers } of [...this.#keyQueues(writer), ...ranges]) {
      turn.use(call.deadlineMs)
      const [next] = losers
      if (next !== undefined) turn.claim(next.deadlineMs, this.#clock.nowMs())
    }
    for (const queue of ranges) releaseNext(queue)
  }

  /** Releases one response for each key that was written since the last call. */
  releaseWritten(): void {
    if (this.isEmpty) return
    for (const [key, queue] of this.#queues) {
      if (typeof key !== 'string') continue
      const record = this.#data.peek(key)
      if (record === queue.record) continue
      queue.record = record
      releaseNext(queue)
    }
  }

  replicaRemoved(replica: Replica): void {
    for (const queue of this.#queues.values())
      for (const { call } of takeWaiting(queue, (each) => each.replica === replica))
        respondWithError(call, notLeader(replica.group, undefined))
  }

  /** Releases all responses, and rejects the waiting transactions. */
  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    for (const { losers, waiting } of this.#queues.values()) {
      respond(losers)
      for (const { call } of waiting) respondWithError(call, draining('none'))
    }
    this.#queues.clear()
  }

  #keyQueues({ written }: Writer): Queue[] {
    return written.flatMap((key) => this.#queues.get(key) ?? [])
  }

  #rangeQueues(writer: Writer): Queue[] {
    const queues: Queue[] = []
    for (const [read, queue] of this.#queues)
      if (typeof read !== 'string' && writesRange(writer, read)) queues.push(queue)
    return queues
  }

  #queueOf(read: Key | KeySpan): Queue | undefined {
    if (typeof read === 'string') return this.#queues.get(read)
    for (const [other, queue] of this.#queues) if (typeof other !== 'string' && sharesBound(read, other)) return queue
    return undefined
  }

  readonly #sweep = (): void => {
    const nowMs = this.#clock.nowMs()
    const nextMs = nowMs + SWEEP_MS
    for (const [key, queue] of this.#queues) {
      // A write has probably invalidated the waiting transactions, which then join the losers.
      const due = takeWaiting(queue, ({ call }) => queue.quietSweeps === 0 || !mustYield(queue, call, nowMs))
      for (const { replica, call } of due) this.#resubmit(replica, call)
      if (queue.quietSweeps > 0) respond(queue.losers.splice(0, 2 ** (queue.quietSweeps - 1)))
      queue.quietSweeps++
      queue.losers = releaseDue(queue.losers, nextMs)
      if (queue.turn.isOver(nextMs) && queue.losers.length + queue.waiting.length === 0) this.#queues.delete(key)
    }
    this.#timer = this.isEmpty ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }
}

/** A scan that stops early covers its range only up to the last key, so one bound changes between attempts. */
function sharesBound(one: KeySpan, other: KeySpan): boolean {
  return one.start === other.start || one.end === other.end
}

/** Whether the transaction writes a key in `range`, or in its own version of that scan. */
function writesRange({ ranges, written }: Writer, range: KeySpan): boolean {
  const isWritten = ({ start, end }: KeySpan): boolean =>
    written.some((key) => key >= start && (end === undefined || key < end))
  const scanned = ranges.find((own) => sharesBound(own, range))
  return isWritten(range) || (scanned !== undefined && isWritten(scanned))
}

function mustYield({ turn }: Queue, call: Call, nowMs: number): boolean {
  return turn.delays(call.deadlineMs, call.arrivedMs, nowMs) && hasTime(call, nowMs)
}

function takeWaiting(queue: Queue, isDue: (waiting: Waiting) => boolean): Waiting[] {
  const due = queue.waiting.filter(isDue)
  queue.waiting = queue.waiting.filter((each) => !isDue(each))
  return due
}

function releaseNext(queue: Queue): void {
  queue.quietSweeps = 0
  respond(queue.losers.splice(0, 1))
}

/** A timeout would turn the caller's definite result into an unknown outcome. */
function hasTime({ deadlineMs }: Call, nowMs: number): boolean {
  return nowMs + 2 * HELD_MS_MAX < deadlineMs
}

/** Sends the responses that are due before `nextMs`, and returns the others. */
function releaseDue(held: readonly Held[], nextMs: number): Held[] {
  respond(held.filter(({ untilMs }) => untilMs < nextMs))
  return held.filter(({ untilMs }) => untilMs >= nextMs)
}

function respond(held: readonly Held[]): void {
  for (const { call, reply } of held) call.respond(reply)
}
