/**
 * The receiving half of a transport. It decodes frames, updates the streams and delivers messages in order, at most
 * once. Malformed frames are counted and dropped. Streams that owe a grant are marked for the next flush.
 */
import { type Clock, unreachable } from '../base/index.ts'
import { type Channel, channelName, RAFT, REQUEST } from './channels.ts'
import type { Counters } from './counters.ts'
import { FRAGMENT_FIRST, FRAGMENT_NEXT, FrameReader, ITEM, type MessageKind, REPLY, REQUEST_ENTRY } from './frame.ts'
import type { OutboxIdentity } from './outbox.ts'
import { type Admission, admitLater, type Stream } from './peer.ts'
import type { Peers } from './peers.ts'
import type { PendingRequests } from './pending-requests.ts'
import type { Sender } from './sender.ts'
import type { IncomingRequest, PeerAddress, TransportHandlers } from './transport.ts'

/** Decides whether an instance of a peer replaces the current one. */
export type Admit = (address: string, incarnation: string, session: number) => Admission

export class Receiver {
  handlers: TransportHandlers | undefined
  /** Streams with an incomplete fragmented message. */
  readonly assembling = new Set<Stream>()
  readonly #identity: OutboxIdentity
  readonly #clock: Clock
  readonly #peers: Peers
  readonly #pending: PendingRequests
  readonly #sender: Sender
  readonly #counters: Counters
  readonly #responder: Responder
  /** Called for frames of an unknown version. */
  readonly #onUnknownVersion: (version: number, nowMs: number) => void
  readonly #admit: Admit | undefined
  readonly #reader = new FrameReader()

  constructor(
    identity: OutboxIdentity,
    clock: Clock,
    peers: Peers,
    pending: PendingRequests,
    sender: Sender,
    counters: Counters,
    responder: Responder,
    onUnknownVersion: (version: number, nowMs: number) => void,
    admit: Admit | undefined,
  ) {
    this.#identity = identity
    this.#clock = clock
    this.#peers = peers
    this.#pending = pending
    this.#sender = sender
    this.#counters = counters
    this.#responder = responder
    this.#onUnknownVersion = onUnknownVersion
    this.#admit = admit
  }

  receive(channel: Channel, bytes: Uint8Array): void {
    const end = this.#receiveFrame(channel, bytes, 0)
    if (end < bytes.length) this.#receiveFrame(REQUEST, bytes, end)
  }

  /** Returns the offset of the next frame, or the message length if there is none. */
  #receiveFrame(channel: Channel, bytes: Uint8Array, from: number): number {
    const nowMs = this.#clock.nowMs()
    const reader = this.#reader
    const end = reader.readAt(bytes, from)
    const isWhole = end > 0 && (end === bytes.length || (from === 0 && channel === RAFT))
    const stream = isWhole ? this.#peers.streamFrom(reader.from, channel, nowMs) : undefined
    if (stream === undefined) {
      this.#counters.malformedFrames++
      if (reader.otherVersion > 0) this.#onUnknownVersion(reader.otherVersion, nowMs)
      return bytes.length
    }
    this.#counters.framesReceived++
    this.#counters.bytesReceived += end - from
    this.#sender.grants.recordReceived(channel, end - from)
    this.#process(stream, nowMs)
    return end
  }

  /** Processes the frame that the reader has just decoded. */
  #process(stream: Stream, nowMs: number): void {
    const reader = this.#reader
    const { channel } = stream
    const { peer } = stream
    const { session } = reader
    if (peer.session !== session || peer.incarnation !== reader.incarnation) {
      const admission = this.#admit?.(reader.from, reader.incarnation, session) ?? admitLater(peer.session, session)
      if (!peer.admits(session, admission, nowMs)) {
        this.#counters.staleFrames++
        return
      }
      peer.incarnation = reader.incarnation
    }
    peer.lastFrameMs = nowMs
    stream.lastFrameMs = nowMs
    stream.unansweredProbes = 0
    if (peer.session !== session) this.#onNewInstance(stream, session, nowMs)
    // Traffic on other channels does not prove that requests get through.
    if (channel === REQUEST && peer.absence === 'silent') peer.absence = 'none'
    if (reader.toSession === this.#identity.session && stream.takeGrant(reader.grant)) this.#sender.touch(stream)
    const windowBytes = this.#peers.windowBytes(channel)
    if (reader.probe) stream.receiveProbe(reader.sent, windowBytes, nowMs)
    const { goodbye, sent } = reader
    if (reader.watermark > 0) this.handlers?.onWatermark?.(reader.from, reader.watermark, reader.incarnation)
    if (reader.count > 0 && stream.skips(reader.sent, reader.cost)) this.#counters.gaps++
    const isNew = reader.count > 0 && stream.receive(reader.sent, reader.cost, windowBytes, nowMs)
    if (stream.isGrantDue) this.#sender.touch(stream)
    if (isNew) this.#deliver(stream, nowMs)
    else if (reader.count > 0) this.#counters.staleFrames++
    if (goodbye !== 'none') this.#onGoodbye(stream, sent, goodbye === 'complete', nowMs)
  }

  /** Handles a goodbye: pending requests to this peer will get no response. */
  #onGoodbye(stream: Stream, sent: number, isComplete: boolean, nowMs: number): void {
    const { peer } = stream
    peer.absence = 'left'
    stream.recordGap(sent, nowMs)
    for (const each of peer.streams()) {
      each.assembly.drop()
      this.assembling.delete(each)
      this.#sender.dropForLostPeer(each, false)
    }
    this.#pending.endOn(stream, isComplete, stream.gapMs)
  }

  /** Handles the first frame of a new peer or instance. */
  #onNewInstance(stream: Stream, session: number, nowMs: number): void {
    const { peer } = stream
    const isAnother = peer.session !== 0
    peer.begin(session, nowMs)
    peer.absence = 'none'
    peer.pendingResponses = 0
    if (!isAnother) return
    for (const each of peer.streams()) {
      each.restart()
      this.#pending.expireSentOn(each)
      this.assembling.delete(each)
      // Responses belong to the old instance, and Raft retransmits to a restarted store.
      this.#sender.dropForLostPeer(each, true)
    }
  }

  #deliver(stream: Stream, nowMs: number): void {
    const { count, kinds, messageKinds, ids, timeouts, sizesOrOffsets, bodies, from, incarnation } = this.#reader
    const items: Uint8Array[] = []
    const requests: ReceivedRequest[] = []
    // Collect everything before invoking callbacks, which could otherwise observe a partly processed frame.
    const replyIds: number[] = []
    const replyBodies: Uint8Array[] = []
    const takesReplies = this.#reader.toSession === this.#identity.session
    for (let i = 0; i < count; i++) {
      const kind = kinds[i] as number
      let id = ids[i] as number
      let timeoutMs = timeouts[i] as number
      let body = bodies[i] as Uint8Array
      if (kind === FRAGMENT_FIRST || kind === FRAGMENT_NEXT) {
        const whole = this.#assemble(
          stream,
          kind,
          messageKinds[i] as number,
          id,
          timeoutMs,
          sizesOrOffsets[i] as number,
          body,
          nowMs,
        )
        if (whole === undefined) continue
        id = stream.assembly.id
        timeoutMs = stream.assembly.timeoutMs
        body = whole
      }
      const of = messageKinds[i] as MessageKind
      switch (of) {
        case ITEM:
          items.push(body)
          break
        case REQUEST_ENTRY:
          requests.push(
            new ReceivedRequest(this.#responder, from, incarnation, stream.peer.session, id, timeoutMs, body),
          )
          break
        case REPLY:
          if (takesReplies) {
            replyIds.push(id)
            replyBodies.push(body)
          } else {
            this.#counters.repliesLate++
          }
          break
        default:
          unreachable(of)
      }
    }
    for (let i = 0; i < replyIds.length; i++) {
      if (!this.#pending.settle(replyIds[i] as number, replyBodies[i] as Uint8Array)) this.#counters.repliesLate++
    }
    const lane = channelName(stream.channel)
    if (items.length > 0 && lane !== 'request') this.handlers?.onItems(from, lane, items, incarnation)
    if (this.handlers === undefined) return
    stream.peer.pendingResponses += requests.length
    for (const request of requests) this.handlers.onRequest(request)
  }

  #assemble(
    stream: Stream,
    kind: typeof FRAGMENT_FIRST | typeof FRAGMENT_NEXT,
    whole: number,
    id: number,
    timeoutMs: number,
    sizeOrOffset: number,
    chunk: Uint8Array,
    nowMs: number,
  ): Uint8Array | undefined {
    const { assembly } = stream
    let body: Uint8Array | undefined
    if (kind === FRAGMENT_FIRST) assembly.begin(whole, id, timeoutMs, sizeOrOffset, chunk, nowMs)
    else body = assembly.add(whole, id, sizeOrOffset, chunk, nowMs)
    if (assembly.isActive) this.assembling.add(stream)
    else this.assembling.delete(stream)
    return body
  }
}

interface Responder {
  respond(to: PeerAddress, session: number, id: number, body: Uint8Array): void
  hasRoom(to: PeerAddress, bytes: number, callerBytesMax: number, totalBytesMax: number): boolean
}

/** An incoming request. It records the sender's session, so that no other instance receives the response. */
class ReceivedRequest implements IncomingRequest {
  readonly from: PeerAddress
  readonly incarnation: string
  readonly body: Uint8Array
  readonly timeoutMs: number
  readonly #session: number
  readonly #id: number
  #responder: Responder | undefined

  constructor(
    responder: Responder,
    from: PeerAddress,
    incarnation: string,
    session: number,
    id: number,
    timeoutMs: number,
    body: Uint8Array,
  ) {
    this.#responder = responder
    this.from = from
    this.incarnation = incarnation
    this.#session = session
    this.#id = id
    this.timeoutMs = timeoutMs
    this.body = body
  }

  hasRoom(bytes: number, callerBytesMax: number, totalBytesMax: number): boolean {
    return this.#responder?.hasRoom(this.from, bytes, callerBytesMax, totalBytesMax) ?? true
  }

  reply(body: Uint8Array): void {
    const responder = this.#responder
    if (responder === undefined) return
    this.#responder = undefined
    responder.respond(this.from, this.#session, this.#id, body)
  }
}
