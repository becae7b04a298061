/**
 * The sending half of a transport. It batches messages into one frame per stream and turn, or more if they do not fit,
 * and applies backpressure from flow control. Every dropped message is counted or reported to its caller.
 */
import { type Clock, FLOW, LIMITS, type Timer, unreachable } from '../base/index.ts'
import { type Channel, RAFT, REQUEST } from './channels.ts'
import type { Counters } from './counters.ts'
import {
  FrameWriter,
  GOODBYE,
  HEADER_BYTES,
  ITEM,
  type MessageKind,
  PROBE,
  REPLY,
  REQUEST_ENTRY,
  WATERMARK_COST,
  WATERMARK_ID,
} from './frame.ts'
import { GrantGate } from './grant-gate.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import {
  filterFrame,
  frameHeader,
  type Outbox,
  type OutboxIdentity,
  type OutgoingFrame,
  reduceTimeouts,
} from './outbox.ts'
import type { Stream } from './peer.ts'
import type { Peers } from './peers.ts'
import type { PendingRequests } from './pending-requests.ts'
import type { Wire } from './wire.ts'

export class Sender {
  /** Streams that wait for credit. */
  readonly blocked = new Set<Stream>()
  readonly grants: GrantGate
  /** Encoded. It is added when a frame leaves, so it is at least the watermark at which each message was queued. */
  watermark: Uint8Array | undefined
  readonly #identity: OutboxIdentity
  readonly #clock: Clock
  readonly #wires: readonly Wire[]
  readonly #peers: Peers
  readonly #pending: PendingRequests
  readonly #counters: Counters
  readonly #onStall: () => void
  readonly #writer = new FrameWriter()
  readonly #onSoon = (): void => {
    this.#isScheduled = false
    this.flush()
  }
  readonly #keepPending = (kind: MessageKind, id: number): boolean => kind !== REQUEST_ENTRY || this.#pending.has(id)
  #dirty: Stream[] = []
  #isScheduled = false
  #isHeld = false
  #holdTimer: Timer | undefined

  /** `onStall` is called when a stream runs out of credit. */
  constructor(
    identity: OutboxIdentity,
    clock: Clock,
    wires: readonly Wire[],
    peers: Peers,
    pending: PendingRequests,
    counters: Counters,
    onStall: () => void,
  ) {
    this.grants = new GrantGate(wires, peers, (stream) => this.touch(stream))
    this.#identity = identity
    this.#clock = clock
    this.#wires = wires
    this.#peers = peers
    this.#pending = pending
    this.#counters = counters
    this.#onStall = onStall
  }

  isOpen(channel: Channel): boolean {
    return this.#wire(channel).isOpen
  }

  /** Whether `body` fits the message and queue limits. */
  hasRoom(stream: Stream, body: Uint8Array): boolean {
    return (
      body.length <= LIMITS.messageBytesMax &&
      stream.outbox.queuedBytes + body.length <= LIMITS.destinationQueueBytesMax
    )
  }

  /** See `IncomingRequest.hasRoom`. */
  hasRoomForReply(to: string, bytes: number, callerBytesMax: number, totalBytesMax: number): boolean {
    const queuedBytes = this.#peers.find(to)?.stream(REQUEST)?.outbox.queuedBytes ?? 0
    if (queuedBytes + bytes <= FLOW.replyBytesUncounted) return true
    if (queuedBytes >= callerBytesMax) return false
    if (this.#requestBacklogBytes() < totalBytesMax) return true
    const nowMs = this.#clock.nowMs()
    for (const stream of this.blocked) {
      const stalledMs = nowMs - Math.max(stream.blockedSinceMs, stream.peer.lastFrameMs)
      if (stream.channel === REQUEST && stalledMs > TRANSPORT_LIMITS.replyStallMsMax) this.#drop(stream, false, true)
    }
    return this.#requestBacklogBytes() < totalBytesMax
  }

  #requestBacklogBytes(): number {
    let bytes = 0
    for (const { channel, outbox } of this.blocked) if (channel === REQUEST) bytes += outbox.queuedBytes
    for (const { channel, outbox, isBlocked } of this.#dirty)
      if (channel === REQUEST && !isBlocked) bytes += outbox.queuedBytes
    return bytes
  }

  /** Queues a message and returns the number of its last frame. */
  append(stream: Stream, kind: MessageKind, id: number, timeoutMs: number, body: Uint8Array): number {
    const { outbox } = stream
    const payloadBytesMax = this.#wire(stream.channel).payloadBytesMax
    const frameBytesMax = Math.max(TRANSPORT_LIMITS.frameBytesMin, Math.min(LIMITS.frameBytesMax, payloadBytesMax))
    const frameNumber = outbox.append(kind, id, timeoutMs, body, frameBytesMax)
    this.touch(stream)
    // Full frames need not wait for the end of the turn.
    if (outbox.hasFullFrames && !stream.isBlocked) this.#sendFullFrames(stream)
    return frameNumber
  }

  /** Includes `stream` in the next flush. */
  touch(stream: Stream): void {
    if (stream.isDirty) return
    stream.isDirty = true
    this.#dirty.push(stream)
    if (this.#isScheduled) return
    this.#isScheduled = true
    if (this.#isHeld) this.#holdTimer = this.#clock.after(TRANSPORT_LIMITS.holdMsMax, this.#onSoon)
    else this.#clock.soon(this.#onSoon)
  }

  /** See `Transport.holdUntilFlush`. */
  holdUntilFlush(): void {
    this.#isHeld = true
  }

  flush(): void {
    this.#isHeld = false
    if (this.#holdTimer !== undefined) {
      this.#holdTimer.cancel()
      this.#holdTimer = undefined
      this.#isScheduled = false
    }
    if (this.#dirty.length === 0) return
    const dirty = this.#dirty
    this.#dirty = []
    for (const stream of dirty) {
      stream.isDirty = false
      if (stream.peer.readsJoined) this.#sendJoined(stream)
      this.#sendAll(stream)
    }
  }

  /** Sends an empty frame that carries our counters and requests a grant. */
  probe(stream: Stream): void {
    this.#publish(stream, [...frameHeader(this.#identity), PROBE], stream.sent)
  }

  /** Encodes a probe that belongs to no stream. */
  encodeProbe(): Uint8Array {
    return Buffer.from(this.#writer.write([...frameHeader(this.#identity), PROBE]))
  }

  /**
   * Sends the final frame, which states whether every request got a response. Its `sent` lets the peer detect lost
   * responses.
   */
  sendGoodbye(stream: Stream): void {
    const isComplete = stream.peer.pendingResponses === 0 && stream.outbox.queuedBytes === 0
    this.#publish(stream, [...frameHeader(this.#identity), GOODBYE, isComplete ? 1 : 0], stream.sent)
  }

  /** After a disconnect, drops items and requests. Responses stay queued for the reconnect. */
  dropForLostConnection(stream: Stream): void {
    this.#drop(stream, true, false)
    if (stream.outbox.queuedBytes === 0) this.#unblock(stream)
  }

  /** Drops the queue of a peer that is gone. With `keepRequests`, requests stay queued for its new instance. */
  dropForLostPeer(stream: Stream, keepRequests: boolean): void {
    this.#drop(stream, false, keepRequests)
    this.#unblock(stream)
    this.touch(stream)
  }

  #drop(stream: Stream, keepReplies: boolean, keepRequests: boolean): void {
    if (stream.outbox.queuedBytes === 0) return
    const failed: number[] = []
    stream.outbox.filter((kind, id) => this.#keeps(kind, id, keepReplies, keepRequests, failed))
    for (const id of failed) this.#pending.settle(id, 'not-sent')
  }

  /**
   * Whether to keep an unsendable message. Counts each dropped message or fragment, and adds failed request ids to
   * `failed`.
   */
  #keeps(kind: MessageKind, id: number, keepReplies: boolean, keepRequests: boolean, failed: number[]): boolean {
    switch (kind) {
      case ITEM:
        this.#counters.itemsDropped++
        return false
      case REPLY:
        if (!keepReplies && id !== WATERMARK_ID) this.#counters.repliesDropped++
        return keepReplies
      case REQUEST_ENTRY:
        if (!keepRequests) failed.push(id)
        return keepRequests
      default:
        return unreachable(kind)
    }
  }

  #unblock(stream: Stream): void {
    stream.isBlocked = false
    this.blocked.delete(stream)
  }

  /**
   * Joins a Raft frame and a request frame into one message. The per-message cost in the sender, broker and receiver
   * exceeds the cost of the bytes.
   */
  #sendJoined(stream: Stream): void {
    const { channel, peer } = stream
    if (channel !== RAFT && channel !== REQUEST) return
    const other = peer.stream(channel === RAFT ? REQUEST : RAFT)
    if (other?.isDirty !== true || this.#wire(RAFT) !== this.#wire(REQUEST)) return
    const [raft, requests] = channel === RAFT ? [stream, other] : [other, stream]
    const first = this.#onlyFrame(raft)
    const second = this.#onlyFrame(requests)
    if (first === undefined || second === undefined) return
    const { joinedBytesMax } = TRANSPORT_LIMITS
    const bytesMax = Math.min(joinedBytesMax, this.#wire(RAFT).payloadBytesMax) - 2 * HEADER_BYTES
    if (first.bytes + second.bytes > bytesMax) return
    raft.outbox.take(first)
    requests.outbox.take(second)
    this.#fillHeader(raft, first.values, this.#pay(raft, first))
    this.#fillHeader(requests, second.values, this.#pay(requests, second))
    const bytes = this.#writer.writeBoth(first.values, second.values)
    if (this.#publishBytes(raft, bytes)) this.#counters.framesSent++
    else for (const frame of [first, second]) this.#dropUnpublished(frame)
    raft.outbox.recycle(first)
    requests.outbox.recycle(second)
  }

  /** Returns the queued frame if it is the only one and has credit. */
  #onlyFrame(stream: Stream): OutgoingFrame | undefined {
    const { outbox } = stream
    if (!this.isOpen(stream.channel) || outbox.hasFullFrames) return undefined
    this.#dropFailed(outbox)
    const frame = outbox.oldest()
    return frame !== undefined && stream.mayLeave(frame) ? frame : undefined
  }

  #dropFailed(outbox: Outbox): void {
    if (!outbox.hasFailedRequests) return
    outbox.hasFailedRequests = false
    outbox.filter(this.#keepPending)
  }

  #sendAll(stream: Stream): void {
    if (!this.isOpen(stream.channel)) return
    const { outbox } = stream
    this.#dropFailed(outbox)
    for (let frame = outbox.oldest(); frame !== undefined; frame = outbox.oldest()) {
      if (!stream.mayLeave(frame)) {
        this.#block(stream)
        break
      }
      this.#send(stream, frame)
    }
    if (stream.isBlocked && outbox.queuedBytes === 0) this.#unblock(stream)
    if (stream.isGrantDue) this.#publish(stream, frameHeader(this.#identity), stream.sent)
  }

  #sendFullFrames(stream: Stream): void {
    if (!this.isOpen(stream.channel) || stream.outbox.hasFailedRequests) return
    while (stream.outbox.hasFullFrames) {
      const frame = stream.outbox.oldest()
      if (frame === undefined || !stream.mayLeave(frame)) return
      this.#send(stream, frame)
    }
  }

  #send(stream: Stream, frame: OutgoingFrame): void {
    stream.outbox.take(frame)
    if (!this.#publish(stream, frame.values, this.#pay(stream, frame))) this.#dropUnpublished(frame)
    stream.outbox.recycle(frame)
  }

  /** Completes a frame that has left the outbox, and returns `sent` for its header. */
  #pay(stream: Stream, frame: OutgoingFrame): number {
    if (stream.channel === REQUEST) reduceTimeouts(frame, this.#pending, this.#clock.nowMs())
    if (this.watermark !== undefined) {
      frame.values.push(REPLY, WATERMARK_ID, this.watermark)
      frame.bytes += WATERMARK_COST
    }
    return stream.pay(frame)
  }

  /** Handles a failed publish: the connection just closed, or the broker's payload limit shrank. */
  #dropUnpublished(frame: OutgoingFrame): void {
    const failed: number[] = []
    filterFrame(frame, (kind, id) => this.#keeps(kind, id, false, false, failed))
    for (const id of failed) this.#pending.settle(id, 'not-sent')
  }

  #block(stream: Stream): void {
    if (stream.isBlocked) return
    stream.isBlocked = true
    stream.blockedSinceMs = this.#clock.nowMs()
    this.#counters.creditStalls++
    this.blocked.add(stream)
    this.#onStall()
  }

  #publish(stream: Stream, values: unknown[], sent: number): boolean {
    this.#fillHeader(stream, values, sent)
    return this.#publishBytes(stream, this.#writer.write(values))
  }

  /** Fills in the per-stream header fields. */
  #fillHeader(stream: Stream, values: unknown[], sent: number): void {
    values[2] = this.#identity.incarnation
    values[4] = stream.peer.session
    values[5] = sent
    values[6] = this.grants.nextGrant(stream)
  }

  #publishBytes(stream: Stream, bytes: Uint8Array): boolean {
    if (!this.#wire(stream.channel).publish(stream.subject, bytes)) return false
    this.#counters.framesSent++
    this.#counters.bytesSent += bytes.length
    return true
  }

  #wire(channel: Channel): Wire {
    return this.#wires[channel] as Wire
  }
}
