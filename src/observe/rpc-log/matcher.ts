/**
 * Matches responses to requests in send order, with one queue per group, peer and message kind. Append
 * acknowledgements are cumulative. Unanswered calls time out, which bounds memory.
 */
import { RPC_KIND } from '../../base/index.ts'
import { CALL_ERRORS, CALL_TYPES, type CompletedCall, newCompletedCall } from './call.ts'

const NO_ANSWER_AFTER_MS = 10_000
const SNAPSHOT_NO_ANSWER_AFTER_MS = 600_000
/** Bounds the calls that accumulate for an unreachable follower. */
const QUEUE_CALLS_MAX = 1_024

const ERROR = {
  none: CALL_ERRORS.indexOf('none'),
  notSent: CALL_ERRORS.indexOf('not-sent'),
  noAnswer: CALL_ERRORS.indexOf('no-answer'),
  rejected: CALL_ERRORS.indexOf('rejected'),
  refused: CALL_ERRORS.indexOf('refused'),
} as const

/** Message kinds with the same response type share a queue. */
const QUEUES = 5
const QUEUE_OF = byKind(
  [RPC_KIND.RequestVote, 0],
  [RPC_KIND.PreVote, 1],
  [RPC_KIND.AppendEntries, 2],
  [RPC_KIND.InstallSnapshot, 2],
  [RPC_KIND.Heartbeat, 3],
  [RPC_KIND.TimeoutNow, 4],
  [RPC_KIND.RequestVoteReply, 0],
  [RPC_KIND.PreVoteReply, 1],
  [RPC_KIND.AppendEntriesReply, 2],
  [RPC_KIND.HeartbeatReply, 3],
)

const TYPE_OF = byKind(
  [RPC_KIND.RequestVote, CALL_TYPES.indexOf('RequestVote')],
  [RPC_KIND.PreVote, CALL_TYPES.indexOf('PreVote')],
  [RPC_KIND.AppendEntries, CALL_TYPES.indexOf('AppendEntries')],
  // A heartbeat is an AppendEntries without entries (Raft §5.2); a flag tells it apart.
  [RPC_KIND.Heartbeat, CALL_TYPES.indexOf('AppendEntries')],
  [RPC_KIND.InstallSnapshot, CALL_TYPES.indexOf('InstallSnapshot')],
  [RPC_KIND.TimeoutNow, CALL_TYPES.indexOf('TimeoutNow')],
)

const NO_SLOT = -1

const FIELDS = 8
const KIND = 0
const PEER = 1
const GROUP = 2
const TERM = 3
const INDEX = 4
const ENTRIES = 5
const BYTES = 6
const SENT_MS = 7
const CALLS = 256

/** A message as recorded on the hot path. Instances are reused to avoid allocation. */
export interface RecordedMessage {
  kind: number
  peer: number
  group: number
  term: number
  index: number
  entries: number
  bytes: number
  failed: boolean
  atMs: number
}

export function newRecordedMessage(): RecordedMessage {
  return { kind: 0, peer: 0, group: 0, term: 0, index: 0, entries: 0, bytes: 0, failed: false, atMs: Number.NaN }
}

export class Matcher {
  readonly #onCompleted: (call: CompletedCall) => void
  readonly #calls = new OpenCalls()
  /** Keyed by group. */
  readonly #queues = new Map<number, CallQueue[]>()
  /** Scratch objects, reused for every completed call. */
  readonly #request: RecordedMessage = newRecordedMessage()
  readonly #call: CompletedCall = newCompletedCall()

  /** `onCompleted` receives a reused object and must not retain it. */
  constructor(onCompleted: (call: CompletedCall) => void) {
    this.#onCompleted = onCompleted
  }

  /** The number of outstanding calls. */
  get open(): number {
    return this.#calls.length
  }

  take(message: RecordedMessage): void {
    const queue = this.#queue(message)
    switch (message.kind) {
      case RPC_KIND.RequestVoteReply:
      case RPC_KIND.PreVoteReply:
        if (queue.first !== NO_SLOT)
          this.#completeRpc(queue, queue.first, NO_SLOT, message.atMs, message.failed ? ERROR.refused : ERROR.none)
        return
      case RPC_KIND.AppendEntriesReply:
        if (message.failed) this.#completeByIndex(queue, message, ERROR.rejected)
        else this.#acknowledged(queue, message)
        return
      case RPC_KIND.HeartbeatReply:
        this.#completeByIndex(queue, message, ERROR.none)
        return
      default:
        this.#sent(queue, message)
    }
  }

  /** Completes the calls that have timed out. */
  expire(nowMs: number): void {
    for (const [group, queues] of this.#queues) {
      let open = 0
      for (const queue of queues) {
        this.#expire(queue, nowMs)
        open += queue.length
      }
      if (open === 0) this.#queues.delete(group)
    }
  }

  #expire(queue: CallQueue, nowMs: number): void {
    const calls = this.#calls
    let before = NO_SLOT
    for (let at = queue.first; at !== NO_SLOT;) {
      const next = calls.after(at)
      const limitMs = calls.kind(at) === RPC_KIND.InstallSnapshot ? SNAPSHOT_NO_ANSWER_AFTER_MS : NO_ANSWER_AFTER_MS
      if (nowMs - calls.sentMs(at) > limitMs) this.#lost(queue, at, before)
      else before = at
      at = next
    }
  }

  #queue({ kind, peer, group }: RecordedMessage): CallQueue {
    let queues = this.#queues.get(group)
    if (queues === undefined) {
      queues = []
      this.#queues.set(group, queues)
    }
    const number = peer * QUEUES + (QUEUE_OF[kind] as number)
    // Linear search suffices: a group has few peers, each with one or two queues.
    for (const queue of queues) if (queue.number === number) return queue
    const queue: CallQueue = { number, first: NO_SLOT, last: NO_SLOT, length: 0 }
    queues.push(queue)
    return queue
  }

  #sent(queue: CallQueue, message: RecordedMessage): void {
    // TimeoutNow has no response.
    if (message.failed || message.kind === RPC_KIND.TimeoutNow) {
      this.#emit(message, Number.NaN, message.failed ? ERROR.notSent : ERROR.none)
      return
    }
    this.#calls.push(queue, message)
    if (queue.length > QUEUE_CALLS_MAX) this.#lost(queue, queue.first, NO_SLOT)
  }

  /** A successful append response acknowledges all calls that end at or before its index. */
  #acknowledged(queue: CallQueue, { index, atMs }: RecordedMessage): void {
    while (queue.first !== NO_SLOT && this.#calls.index(queue.first) <= index)
      this.#completeRpc(queue, queue.first, NO_SLOT, atMs, ERROR.none)
  }

  /**
   * Completes the one call that a response identifies. A rejection carries the call's previous log index, and a
   * heartbeat response carries its read round. Earlier unanswered heartbeats are left to time out.
   */
  #completeByIndex(queue: CallQueue, { index, atMs }: RecordedMessage, error: number): void {
    const calls = this.#calls
    let before = NO_SLOT
    let at = queue.first
    while (at !== NO_SLOT && calls.index(at) - calls.entries(at) !== index) {
      before = at
      at = calls.after(at)
    }
    if (at !== NO_SLOT) this.#completeRpc(queue, at, before, atMs, error)
  }

  #completeRpc(queue: CallQueue, at: number, before: number, atMs: number, error: number): void {
    this.#calls.remove(queue, at, before, this.#request)
    this.#emit(this.#request, Math.max(0, atMs - this.#request.atMs), error)
  }

  #lost(queue: CallQueue, at: number, before: number): void {
    this.#calls.remove(queue, at, before, this.#request)
    this.#emit(this.#request, Number.NaN, ERROR.noAnswer)
  }

  #emit({ kind, peer, group, term, entries, bytes, atMs }: RecordedMessage, latencyMs: number, error: number): void {
    const call = this.#call
    call.type = TYPE_OF[kind] as number
    call.heartbeat = kind === RPC_KIND.Heartbeat
    call.peer = peer
    call.group = group
    call.term = term
    call.entries = entries
    call.bytes = bytes
    call.sentMs = atMs
    call.latencyMs = latencyMs
    call.error = error
    this.#onCompleted(call)
  }
}

function byKind(...pairs: readonly (readonly [kind: number, value: number])[]): Uint8Array {
  const table = new Uint8Array(16)
  for (const [kind, value] of pairs) table[kind] = value
  return table
}

interface CallQueue {
  /** Encodes the peer and the message kind. */
  readonly number: number
  /** The slots of the oldest and newest call, or NO_SLOT if the queue is empty. */
  first: number
  last: number
  length: number
}

/** Outstanding calls, stored in typed arrays to avoid an object per call. Each queue is a linked list in send order. */
class OpenCalls {
  #fields = new Float64Array(CALLS * FIELDS)
  /** Links each slot to the next call in its queue, or to the next free slot. */
  #next = new Int32Array(CALLS)
  #free = NO_SLOT
  #used = 0
  #length = 0

  get length(): number {
    return this.#length
  }

  /** Returns the next call in the same queue. */
  after(at: number): number {
    return this.#next[at] as number
  }

  kind(at: number): number {
    return this.#fields[at * FIELDS + KIND] as number
  }

  index(at: number): number {
    return this.#fields[at * FIELDS + INDEX] as number
  }

  entries(at: number): number {
    return this.#fields[at * FIELDS + ENTRIES] as number
  }

  sentMs(at: number): number {
    return this.#fields[at * FIELDS + SENT_MS] as number
  }

  /** Appends a call to its queue. */
  push(queue: CallQueue, message: RecordedMessage): void {
    const at = this.#allocateSlot()
    const fields = this.#fields
    const from = at * FIELDS
    fields[from + KIND] = message.kind
    fields[from + PEER] = message.peer
    fields[from + GROUP] = message.group
    fields[from + TERM] = message.term
    fields[from + INDEX] = message.index
    fields[from + ENTRIES] = message.entries
    fields[from + BYTES] = message.bytes
    fields[from + SENT_MS] = message.atMs
    this.#next[at] = NO_SLOT
    if (queue.last === NO_SLOT) queue.first = at
    else this.#next[queue.last] = at
    queue.last = at
    queue.length++
    this.#length++
  }

  /** Unlinks a call and copies it into `call`. `before` is its predecessor, or NO_SLOT for the first. */
  remove(queue: CallQueue, at: number, before: number, call: RecordedMessage): void {
    const fields = this.#fields
    const from = at * FIELDS
    call.kind = fields[from + KIND] as number
    call.peer = fields[from + PEER] as number
    call.group = fields[from + GROUP] as number
    call.term = fields[from + TERM] as number
    call.index = fields[from + INDEX] as number
    call.entries = fields[from + ENTRIES] as number
    call.bytes = fields[from + BYTES] as number
    call.atMs = fields[from + SENT_MS] as number
    const next = this.#next[at] as number
    if (before === NO_SLOT) queue.first = next
    else this.#next[before] = next
    if (queue.last === at) queue.last = before
    queue.length--
    this.#length--
    this.#next[at] = this.#free
    this.#free = at
  }

  #allocateSlot(): number {
    const free = this.#free
    if (free !== NO_SLOT) {
      this.#free = this.#next[free] as number
      return free
    }
    if (this.#used === this.#next.length) {
      const [fields, next] = [this.#fields, this.#next]
      this.#fields = new Float64Array(fields.length * 2)
      this.#fields.set(fields)
      this.#next = new Int32Array(next.length * 2)
      this.#next.set(next)
    }
    return this.#used++
  }
}
