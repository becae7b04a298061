/**
 * A remote address with its current instance and its streams. It is created on first contact and evicted after a long
 * silence.
 */

import { assert } from '../base/index.ts'
import { Assembly, type AssemblyBudget } from './assembly.ts'
import { CHANNELS, type Channel } from './channels.ts'
import { WATERMARK_COST } from './frame.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import { Outbox, type OutboxIdentity, type OutgoingFrame } from './outbox.ts'
import { sessionGeneration } from './session.ts'

/** The number of earlier instances to remember; enough for a minute of crash looping. */
const FORMER_SESSIONS_MAX = 32

/** When another instance replaces the current one: immediately, after the current one is gone, or never. */
export type Admission = 'now' | 'when-gone' | 'never'

/** The default policy: the later instance wins, or the new one if the two cannot be ordered. */
export function admitLater(present: number, session: number): Admission {
  return sessionGeneration(present) === undefined || sessionGeneration(session) === undefined || session > present
    ? 'now'
    : 'when-gone'
}

export class Peer {
  readonly address: string
  #session = 0
  /** The last admitted incarnation. A client changes it when it binds to a cluster. */
  incarnation = ''
  /** When the first frame of the current instance arrived. */
  #firstFrameMs = 0
  readonly #former: number[] = []
  /** When the last frame arrived, or when the peer was created. */
  lastFrameMs: number
  /** Delivered requests from this peer that have no response yet. */
  pendingResponses = 0
  /** A local caller has used or checked this peer, so it is probed while absent. */
  isWanted = false
  /**
   * `silent`: probes were unanswered; cleared when the peer responds. `left`: the instance sent a goodbye; cleared only
   * by another instance.
   */
  absence: 'none' | 'silent' | 'left' = 'none'
  /** The current instance accepts two frames in one message. */
  readsJoined = false
  readonly #streams: (Stream | undefined)[] = CHANNELS.map(() => undefined)

  constructor(address: string, nowMs: number) {
    this.address = address
    this.lastFrameMs = nowMs
  }

  /** The current instance; 0 before the first frame. */
  get session(): number {
    return this.#session
  }

  /** Lets any instance take the address, because the sessions of different clusters have no order. */
  forgetInstance(): void {
    this.#session = 0
    this.absence = 'none'
    for (const stream of this.streams()) stream.restart()
  }

  /** Makes `session` the current instance. */
  begin(session: number, nowMs: number): void {
    if (this.#session !== 0) this.#former.push(this.#session)
    if (this.#former.length > FORMER_SESSIONS_MAX) this.#former.shift()
    this.#session = session
    this.#firstFrameMs = nowMs
    this.readsJoined = false
  }

  /**
   * Whether a frame from another `session` makes it the current instance. A frame from a former instance is usually
   * delayed or duplicated. If that instance keeps sending after its successor is gone, however, the successor had no
   * right to the address.
   */
  admits(session: number, admission: Admission, nowMs: number): boolean {
    if (admission === 'never') return false
    if (this.#session === 0 || this.#session === session) return true
    const isFormer = this.#former.includes(session)
    // An admitted session with a directory generation is known to be later. A random session is only known to be new,
    // which is not enough to replace one with a generation.
    const isLater =
      sessionGeneration(session) !== undefined || (!isFormer && sessionGeneration(this.#session) === undefined)
    if (admission === 'now' && isLater) return true
    const isAbsent = this.absence === 'left' || nowMs - this.lastFrameMs >= TRANSPORT_LIMITS.instanceSilentMs
    return isAbsent && (!isFormer || nowMs - this.#firstFrameMs >= TRANSPORT_LIMITS.instanceSilentMs)
  }

  stream(channel: Channel): Stream | undefined {
    return this.#streams[channel]
  }

  setStream(stream: Stream): void {
    this.#streams[stream.channel] = stream
  }

  streams(): Stream[] {
    return this.#streams.filter((stream) => stream !== undefined)
  }
}

/**
 * Both directions of one channel to one peer: the outbox, the send credit and the receive position.
 *
 * Flow control is credit-based. The sender counts the bytes it has sent (`sent`), and the receiver sets an upper bound
 * (`granted`). Both counters are cumulative and included in every frame, so the next frame repairs a lost one. A sender
 * without credit probes periodically, in case the last grant, or the frames that would have triggered it, were lost.
 */
export class Stream {
  readonly peer: Peer
  readonly channel: Channel
  readonly outbox: Outbox
  readonly assembly: Assembly
  readonly subject: string
  /** Queued for the next flush. */
  isDirty = false
  /** Waiting for credit since `blockedSinceMs`. */
  isBlocked = false
  blockedSinceMs = 0
  /** The next flush must send a grant. */
  isGrantDue = false
  /** When the last frame arrived on this stream. */
  lastFrameMs = Number.NEGATIVE_INFINITY
  /** Probes sent since then. */
  unansweredProbes = 0
  /** When the last of them was sent. */
  probedMs = 0
  /** Frames from the peer may have been lost before this time. */
  gapMs = Number.NEGATIVE_INFINITY
  #sent: number
  #granted: number
  /** `sent` of the peer's latest frame; undefined before the first frame of its session. */
  #received: number | undefined
  #lastGrant = 0
  /** The highest grant that `deferGrant` has returned. */
  #deferredGrant = 0

  /**
   * `sentBefore` must be at least the count of any evicted stream to this address, because the peer may remember it.
   */
  constructor(
    peer: Peer,
    channel: Channel,
    subject: string,
    identity: OutboxIdentity,
    budget: AssemblyBudget,
    sentBefore: number,
  ) {
    this.peer = peer
    this.channel = channel
    this.subject = subject
    this.outbox = new Outbox(channel, identity)
    this.assembly = new Assembly(budget)
    this.#sent = sentBefore
    this.#granted = sentBefore + TRANSPORT_LIMITS.initialCreditBytes
  }

  get sent(): number {
    return this.#sent
  }

  mayLeave(frame: OutgoingFrame): boolean {
    return this.#sent + frame.bytes + WATERMARK_COST <= this.#granted
  }

  /** Consumes credit for `frame` and returns `sent` for its header. */
  pay(frame: OutgoingFrame): number {
    this.#sent += frame.bytes
    if (this.#sent > this.#granted) assert(false, `sent ${this.#sent} bytes of ${this.#granted} granted`)
    return this.#sent
  }

  /** Returns the grant for the next outgoing frame; 0 until a frame has arrived. */
  nextGrant(windowBytes: number): number {
    this.isGrantDue = false
    if (this.#received === undefined) return 0
    // A grant is never reduced, because the peer may have used it.
    this.#lastGrant = Math.max(this.#lastGrant, this.#received + windowBytes)
    return this.#lastGrant
  }

  /** Returns a grant to pass to `releaseGrant` later, or undefined if it would add too little credit. */
  deferGrant(windowBytes: number): number | undefined {
    if (this.#received === undefined || !this.#isWorthGranting(this.#received, windowBytes)) return undefined
    this.#deferredGrant = this.#received + windowBytes
    return this.#deferredGrant
  }

  /** Includes a deferred grant in the next frame. Returns false if it is outdated, or meant for an earlier instance. */
  releaseGrant(grant: number): boolean {
    if (grant <= this.#lastGrant || grant > this.#deferredGrant) return false
    this.#lastGrant = grant
    this.isGrantDue = true
    return true
  }

  /** Applies a grant from the peer. Returns true if the stream was waiting for it. */
  takeGrant(grant: number): boolean {
    if (grant <= this.#granted) return false
    // Cap the grant at one window, so that a faulty receiver cannot disable flow control.
    this.#granted = Math.min(grant, this.#sent + TRANSPORT_LIMITS.windowBytesMax)
    return this.isBlocked
  }

  /** Records a received frame. Returns false if it is a duplicate or out of order and must be dropped. */
  receive(sent: number, cost: number, windowBytes: number, nowMs: number): boolean {
    if (this.#received !== undefined && sent <= this.#received) return false
    if ((this.#received ?? 0) + cost !== sent) this.gapMs = nowMs
    this.#moveReceived(sent, windowBytes)
    return true
  }

  /** Handles a probe. Bytes below its `sent` that have not arrived are lost. */
  receiveProbe(sent: number, windowBytes: number, nowMs: number): void {
    this.recordGap(sent, nowMs)
    if (this.#received === undefined || sent > this.#received) this.#moveReceived(sent, windowBytes)
    this.isGrantDue = true
  }

  /** Whether frames are missing between the previous one and this one. */
  skips(sent: number, cost: number): boolean {
    return this.#received !== undefined && sent > this.#received + cost
  }

  /** Records a gap if the peer has sent more than has arrived. */
  recordGap(sent: number, nowMs: number): void {
    if (sent > (this.#received ?? 0)) this.gapMs = nowMs
  }

  /** Resets the counters for a new instance of the peer. */
  restart(): void {
    this.#granted = this.#sent + TRANSPORT_LIMITS.initialCreditBytes
    this.#received = undefined
    this.#lastGrant = 0
    this.#deferredGrant = 0
    this.isGrantDue = false
    this.unansweredProbes = 0
    this.assembly.drop()
  }

  /** Whether the stream can be evicted without loss. */
  get isIdle(): boolean {
    return this.outbox.queuedBytes === 0 && !this.isDirty && !this.isBlocked && !this.assembly.isActive
  }

  #moveReceived(sent: number, windowBytes: number): void {
    // Grant immediately in a new session, where the peer has only the initial credit.
    const isNew = this.#received === undefined
    this.#received = sent
    if (isNew || this.#isWorthGranting(sent, windowBytes)) this.isGrantDue = true
  }

  #isWorthGranting(received: number, windowBytes: number): boolean {
    return received + windowBytes - Math.max(this.#lastGrant, this.#deferredGrant) >= windowBytes / 4
  }
}
