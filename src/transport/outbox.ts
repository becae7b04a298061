/**
 * The send queue for one peer and channel. Messages are stored in order as frame arrays within the broker's payload
 * limit, and larger messages are fragmented. `Stream` applies flow control.
 *
 * Large requests and replies leave part of each frame free. Small ones fill that space, and so overtake a backlog.
 */
import { FLOW } from '../base/index.ts'
import type { Channel } from './channels.ts'
import {
  ENTRY_BYTES,
  entryValues,
  FRAGMENT_FIRST,
  FRAGMENT_NEXT,
  FRAME_VERSION,
  HEADER_BYTES,
  HEADER_VALUES,
  ITEM,
  type MessageKind,
  REPLY,
  REQUEST_ENTRY,
} from './frame.ts'

/** A queued frame. Its header is completed when it is sent. */
export interface OutgoingFrame {
  /** Frames of an outbox are numbered from 1. */
  number: number
  /** The entries' cost in credit. */
  bytes: number
  readonly values: unknown[]
}

export interface OutboxIdentity {
  readonly address: string
  readonly incarnation: string
  readonly session: number
}

/** Returns whether to keep a queued message and its fragments. */
export type KeepMessage = (kind: MessageKind, id: number) => boolean

export class Outbox {
  readonly channel: Channel
  /** A queued request has already failed and must be removed before anything is sent. */
  hasFailedRequests = false
  readonly #identity: OutboxIdentity
  /** Full frames, oldest first. */
  readonly #sealed: OutgoingFrame[] = []
  #open: OutgoingFrame
  #spare: OutgoingFrame | undefined
  #queuedBytes = 0
  #lastTaken = 0
  /** The frame of the latest small message. Small messages keep their order among each other. */
  #lastSmall = 0
  #fragmentedItems = 0

  constructor(channel: Channel, identity: OutboxIdentity) {
    this.channel = channel
    this.#identity = identity
    this.#open = this.#newFrame(1)
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** The number of the last frame sent. Messages with a higher frame number are still queued. */
  get lastTaken(): number {
    return this.#lastTaken
  }

  get hasFullFrames(): boolean {
    return this.#sealed.length > 0
  }

  /** Appends a message and returns the number of its last frame. */
  append(kind: MessageKind, id: number, timeoutMs: number, body: Uint8Array, frameBytesMax: number): number {
    const bytes = ENTRY_BYTES + body.length
    const reservedBytes = kind === ITEM ? 0 : Math.floor(frameBytesMax * FLOW.frameReserveShare)
    const capacity = frameBytesMax - reservedBytes - HEADER_BYTES - ENTRY_BYTES
    if (body.length > capacity) return this.#appendFragments(kind, id, timeoutMs, body, capacity)
    const frame =
      bytes <= reservedBytes
        ? this.#earliestFrameFor(bytes, frameBytesMax)
        : this.#frameFor(bytes, frameBytesMax - reservedBytes)
    if (kind === ITEM) frame.values.push(ITEM, body)
    else if (kind === REPLY) frame.values.push(REPLY, id, body)
    else frame.values.push(REQUEST_ENTRY, id, timeoutMs, body)
    return frame.number
  }

  /** The oldest frame, or undefined if the queue is empty. */
  oldest(): OutgoingFrame | undefined {
    return this.#sealed[0] ?? (this.#open.bytes > 0 ? this.#open : undefined)
  }

  /** Removes `frame`, which must be the oldest. Once its bytes are written, `recycle` it. */
  take(frame: OutgoingFrame): void {
    if (this.#sealed[0] === frame) this.#sealed.shift()
    else this.#open = this.#newFrame(frame.number + 1)
    this.#queuedBytes -= frame.bytes
    this.#lastTaken = frame.number
  }

  recycle(frame: OutgoingFrame): void {
    frame.values.length = HEADER_VALUES
    frame.bytes = 0
    this.#spare = frame
  }

  /** Removes the messages that `keep` rejects. */
  filter(keep: KeepMessage): void {
    for (const frame of this.#sealed) this.#queuedBytes -= filterFrame(frame, keep)
    this.#queuedBytes -= filterFrame(this.#open, keep)
    let kept = 0
    for (const frame of this.#sealed) if (frame.bytes > 0) this.#sealed[kept++] = frame
    this.#sealed.length = kept
  }

  #appendFragments(kind: MessageKind, id: number, timeoutMs: number, body: Uint8Array, capacity: number): number {
    let number = 0
    // Fragmented items need an id. Without it, losing the end of one and the start of the next could join the remains.
    const messageId = kind === ITEM ? ++this.#fragmentedItems : id
    for (let offset = 0; offset < body.length; offset += capacity) {
      const chunk = body.subarray(offset, offset + capacity)
      const frame = this.#frameFor(ENTRY_BYTES + chunk.length, capacity + HEADER_BYTES + ENTRY_BYTES)
      if (offset === 0) frame.values.push(FRAGMENT_FIRST, kind, messageId, timeoutMs, body.length, chunk)
      else frame.values.push(FRAGMENT_NEXT, kind, messageId, offset, chunk)
      number = frame.number
    }
    return number
  }

  #earliestFrameFor(bytes: number, frameBytesMax: number): OutgoingFrame {
    for (const frame of this.#sealed) {
      if (frame.number < this.#lastSmall || HEADER_BYTES + frame.bytes + bytes > frameBytesMax) continue
      frame.bytes += bytes
      this.#queuedBytes += bytes
      this.#lastSmall = frame.number
      return frame
    }
    const frame = this.#frameFor(bytes, frameBytesMax)
    this.#lastSmall = frame.number
    return frame
  }

  /** Reserves `bytes` in a frame with enough room and returns that frame. */
  #frameFor(bytes: number, frameBytesMax: number): OutgoingFrame {
    if (this.#open.bytes > 0 && HEADER_BYTES + this.#open.bytes + bytes > frameBytesMax) {
      this.#sealed.push(this.#open)
      this.#open = this.#newFrame(this.#open.number + 1)
    }
    this.#open.bytes += bytes
    this.#queuedBytes += bytes
    return this.#open
  }

  #newFrame(number: number): OutgoingFrame {
    const spare = this.#spare
    if (spare !== undefined) {
      this.#spare = undefined
      spare.number = number
      return spare
    }
    return { number, bytes: 0, values: frameHeader(this.#identity) }
  }
}

/** A frame header whose per-stream fields are still 0. */
export function frameHeader({ address, incarnation, session }: OutboxIdentity): unknown[] {
  return [FRAME_VERSION, address, incarnation, session, 0, 0, 0]
}

/** Reduces the timeout of each request to its caller's remaining time, so that the time in the queue counts. */
export function reduceTimeouts(
  { values }: OutgoingFrame,
  pending: { remainingMs(id: number, nowMs: number): number },
  nowMs: number,
): void {
  for (let at = HEADER_VALUES; at < values.length; at += entryValues(values[at] as number)) {
    const kindAt = values[at] === FRAGMENT_FIRST ? at + 1 : at
    if (values[kindAt] !== REQUEST_ENTRY) continue
    values[kindAt + 2] = Math.min(
      values[kindAt + 2] as number,
      pending.remainingMs(values[kindAt + 1] as number, nowMs),
    )
  }
}

/** Removes the messages that `keep` rejects and returns their cost in credit. */
export function filterFrame(frame: OutgoingFrame, keep: KeepMessage): number {
  const { values } = frame
  const bytesBefore = frame.bytes
  let target = HEADER_VALUES
  for (let at = HEADER_VALUES; at < values.length;) {
    const kind = values[at] as number
    const length = entryValues(kind)
    const isFragment = kind === FRAGMENT_FIRST || kind === FRAGMENT_NEXT
    const whole = (isFragment ? values[at + 1] : kind) as MessageKind
    const id = whole === ITEM ? 0 : (values[isFragment ? at + 2 : at + 1] as number)
    if (keep(whole, id)) {
      values.copyWithin(target, at, at + length)
      target += length
    } else {
      frame.bytes -= ENTRY_BYTES + (values[at + length - 1] as Uint8Array).length
    }
    at += length
  }
  values.length = target
  return bytesBefore - frame.bytes
}
