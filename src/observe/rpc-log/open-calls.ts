/** Outstanding calls, stored in typed arrays to avoid an object per call. Each lane is a linked list in send order. */
import type { RecordedMessage } from './recorded-message.ts'

export interface Lane {
  /** Encodes the peer and the message kind. */
  readonly number: number
  /** The slots of the oldest and newest call, or NO_SLOT if the lane is empty. */
  first: number
  last: number
  length: number
}

export const NO_SLOT = -1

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

export class OpenCalls {
  #fields = new Float64Array(CALLS * FIELDS)
  /** Links each slot to the next call in its lane, or to the next free slot. */
  #next = new Int32Array(CALLS)
  #free = NO_SLOT
  #used = 0
  #length = 0

  get length(): number {
    return this.#length
  }

  /** Returns the next call in the same lane. */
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

  /** Appends a call to its lane. */
  push(lane: Lane, message: RecordedMessage): void {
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
    if (lane.last === NO_SLOT) lane.first = at
    else this.#next[lane.last] = at
    lane.last = at
    lane.length++
    this.#length++
  }

  /** Unlinks a call and copies it into `call`. `before` is its predecessor, or NO_SLOT for the first. */
  remove(lane: Lane, at: number, before: number, call: RecordedMessage): void {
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
    if (before === NO_SLOT) lane.first = next
    else this.#next[before] = next
    if (lane.last === at) lane.last = before
    lane.length--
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
