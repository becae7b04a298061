/**
 * Paces conflict responses for a hot key to avoid a thundering herd. If all losers were rejected together, they would
 * retry together, and n clients would make n attempts per commit. The leader therefore rejects the first loser
 * immediately, and one more, the one with the earliest deadline, after each write to the key. If no write follows, the
 * losers are not retrying, and the number released doubles with every sweep.
 *
 * A winner that starts its next transaction at once would beat every loser that is farther from the leader. Its
 * response is therefore delayed if a recent loser outranks it.
 *
 * A scanned range is paced in the same way, but more slowly, because each of its attempts costs a scan and a log
 * entry. It has no record to observe, so only transactions count as its writes.
 *
 * Only the timing of responses changes: their results are final, and the transactions hold no locks.
 */
import type { Key } from '../../../shard-map/index.ts'
import { type Clock, rangeContains, type Timer } from '../../base/index.ts'
import { recordRevision } from '../../machine/index.ts'
import type { KeySpan, Reply } from '../../protocol/index.ts'
import type { DataReader } from '../../storage/index.ts'
import type { Call } from '../replica/call.ts'
import { insertByDeadline, outranks } from './deadline-order.ts'

/** Roughly the time a client needs to read again and commit. */
const SWEEP_MS = 5
const HELD_MS_MAX = 100
/** Without a write, each sweep after `quietSweeps` releases losers. Their number doubles every `doublingSweeps`. */
const KEY_PACE = { quietSweeps: 1, doublingSweeps: 1, heldMsMax: HELD_MS_MAX }
const RANGE_PACE = { quietSweeps: 10, doublingSweeps: 4, heldMsMax: 1_000 }
/** The time that a loser gets to read again and commit before the winner receives its response. */
const HEAD_START_MS = 25
/** Every turn checks each paced key or range. Responses beyond either limit are sent immediately. */
const KEYS_MAX = 64
const HELD_PER_KEY_MAX = 1_000

interface Held {
  readonly call: Call
  readonly reply: Reply
  readonly deadlineMs: number
  readonly untilMs: number
}

interface Writer {
  /** The ranges that it has scanned. */
  readonly ranges: readonly KeySpan[]
  readonly written: readonly Key[]
}

interface Queue {
  /** Earliest deadline first. */
  losers: Held[]
  winners: Held[]
  /** Of the recent losers, the one with the earliest deadline. The queue exists until this entry expires. */
  urgent: Pick<Held, 'deadlineMs' | 'untilMs'>
  /** The key's revision at the last check. */
  revision: number | undefined
  /** Sweeps since the last write. */
  quietSweeps: number
}

export class ConflictPacing {
  readonly #clock: Clock
  readonly #data: Pick<DataReader, 'peek'>
  readonly #queues = new Map<Key | KeySpan, Queue>()
  #timer: Timer | undefined

  constructor(clock: Clock, data: Pick<DataReader, 'peek'>) {
    this.#clock = clock
    this.#data = data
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
    const urgent = { deadlineMs, untilMs: nowMs + HELD_MS_MAX }
    if (queue !== undefined) {
      if (queue.urgent.untilMs <= nowMs || !outranks(queue.urgent, call)) queue.urgent = urgent
      if (hasTime(call, nowMs) && queue.losers.length < HELD_PER_KEY_MAX) {
        const untilMs = nowMs + Math.min(paceOf(read).heldMsMax, (deadlineMs - nowMs) / 2)
        insertByDeadline(queue.losers, { call, reply, deadlineMs, untilMs })
        return
      }
    } else if (this.#queues.size < KEYS_MAX) {
      const revision = typeof read === 'string' ? this.#revisionOf(read) : undefined
      this.#queues.set(read, { losers: [], winners: [], urgent, revision, quietSweeps: 0 })
      this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
    }
    call.respond(reply)
  }

  /** Sends `reply` to a transaction that has committed, now or after the losers' head start. */
  acknowledge(writer: Writer, call: Call, reply: Reply): void {
    const nowMs = this.#clock.nowMs()
    const ranges = this.#rangeQueues(writer)
    for (const each of ranges) releaseNext(each)
    const queue = [...writer.written.map((key) => this.#queues.get(key)), ...ranges].find(
      (each) => each !== undefined && each.urgent.untilMs > nowMs && outranks(each.urgent, call),
    )
    if (queue === undefined || queue.winners.length >= HELD_PER_KEY_MAX || !hasTime(call, nowMs)) call.respond(reply)
    else queue.winners.push({ call, reply, deadlineMs: call.deadlineMs, untilMs: nowMs + HEAD_START_MS })
  }

  /** Releases one response for each key that was written since the last call. */
  releaseWritten(): void {
    if (this.isEmpty) return
    for (const [key, queue] of this.#queues) {
      if (typeof key !== 'string') continue
      const revision = this.#revisionOf(key)
      if (revision === queue.revision) continue
      queue.revision = revision
      releaseNext(queue)
    }
  }

  /** Returns 0 for an absent key, and undefined if it is not in memory. */
  #revisionOf(key: Key): number | undefined {
    const record = this.#data.peek(key, 'uncounted')
    return record === null ? 0 : record && recordRevision(record)
  }

  /** Releases all responses. */
  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    for (const { losers, winners } of this.#queues.values()) respond([...losers, ...winners])
    this.#queues.clear()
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
    const nextMs = this.#clock.nowMs() + SWEEP_MS
    for (const [key, queue] of this.#queues) {
      const { quietSweeps, doublingSweeps } = paceOf(key)
      respond(queue.losers.splice(0, Math.floor(2 ** ((queue.quietSweeps - quietSweeps) / doublingSweeps))))
      queue.quietSweeps++
      queue.losers = releaseDue(queue.losers, nextMs)
      queue.winners = releaseDue(queue.winners, nextMs)
      if (queue.urgent.untilMs < nextMs && queue.losers.length + queue.winners.length === 0) this.#queues.delete(key)
    }
    this.#timer = this.isEmpty ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }
}

function paceOf(read: Key | KeySpan): typeof KEY_PACE {
  return typeof read === 'string' ? KEY_PACE : RANGE_PACE
}

/** A scan that stops early covers its range only up to the last key, so one bound changes between attempts. */
function sharesBound(one: KeySpan, other: KeySpan): boolean {
  return one.start === other.start || one.end === other.end
}

/** Whether the transaction writes a key in `range`, or in its own version of that scan. */
export function writesRange({ ranges, written }: Writer, range: KeySpan): boolean {
  const isWritten = (span: KeySpan): boolean => written.some((key) => rangeContains(span, key))
  const scanned = ranges.find((own) => sharesBound(own, range))
  return isWritten(range) || (scanned !== undefined && isWritten(scanned))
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
