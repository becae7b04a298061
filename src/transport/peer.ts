/**
 * One process that this one talks with, by its address: which instance of it is known, and its streams. Created when something is first
 * sent to it or heard of it, forgotten when it was silent for long. Decides only which instance is heard where several speak.
 */

import { assert } from '../base/index.ts'
import { Assembly, type AssemblyBudget } from './assembly.ts'
import { CHANNELS, type Channel } from './channels.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import { Outbox, type OutboxIdentity, type OutgoingFrame } from './outbox.ts'
import { sessionStamp } from './session.ts'

/** Instances of a peer that are remembered after it was started again: one that crashes in a loop has had as many within a minute at most. */
const FORMER_SESSIONS_MAX = 32

/** Whether another instance takes the place of the one that is heard: at once, only when that one has gone, or never. */
export type Admission = 'now' | 'when-gone' | 'never'

/** Where nobody knows better: the later one of two that can be compared, and any other that is new. */
export function admitLater(present: number, session: number): Admission {
  return sessionStamp(present) === undefined || sessionStamp(session) === undefined || session > present
    ? 'now'
    : 'when-gone'
}

export class Peer {
  readonly address: string
  #session = 0
  /** When the present instance was first heard. */
  #begunMs = 0
  readonly #former: number[] = []
  /** When a frame of it came last, or when it was first sent something. */
  heardMs: number
  /** Requests of it that were handed on and are not answered yet. */
  owedAnswers = 0
  /** Somebody here sent it a request, or would have: then it is worth learning when it is back. */
  isWanted = false
  /**
   * `silent`: asked for a sign of life in vain. `left`: its present instance said goodbye. Both end when it is heard of again, the latter only
   * by another instance.
   */
  absence: 'none' | 'silent' | 'left' = 'none'
  /** Its present instance reads two frames in one message. */
  readsJoined = false
  readonly #streams: (Stream | undefined)[] = CHANNELS.map(() => undefined)

  constructor(address: string, nowMs: number) {
    this.address = address
    this.heardMs = nowMs
  }

  /** The instance that is heard; 0 when none was. */
  get session(): number {
    return this.#session
  }

  /** Another instance is heard from now on. */
  begin(session: number, nowMs: number): void {
    if (this.#session !== 0) this.#former.push(this.#session)
    if (this.#former.length > FORMER_SESSIONS_MAX) this.#former.shift()
    this.#session = session
    this.#begunMs = nowMs
    this.readsJoined = false
  }

  /**
   * Whether a frame of `session`, which is not the present instance, makes it that. What comes of a former one was most likely under way for long, and may have
   * come before. But one that goes on speaking after its successor has gone was cut off by a process that had no right to its address.
   */
  admits(session: number, admission: Admission, nowMs: number): boolean {
    if (admission === 'never') return false
    if (this.#session === 0) return true
    const isFormer = this.#former.includes(session)
    // Of one with a stamp it is known that it is the later one; of others only that they are new, which is not enough where the present one has a stamp.
    const isLater = sessionStamp(session) !== undefined || (!isFormer && sessionStamp(this.#session) === undefined)
    if (admission === 'now' && isLater) return true
    const isGone = this.absence === 'left' || nowMs - this.heardMs >= TRANSPORT_LIMITS.instanceSilentMs
    return isGone && (!isFormer || nowMs - this.#begunMs >= TRANSPORT_LIMITS.instanceSilentMs)
  }

  stream(channel: Channel): Stream | undefined {
    return this.#streams[channel]
  }

  setStream(stream: Stream): void {
    this.#streams[stream.channel] = stream
  }

  /** Those that exist. */
  streams(): Stream[] {
    return this.#streams.filter((stream) => stream !== undefined)
  }
}

/**
 * What this process and one peer have on one channel, both ways: the outbox with the credit to empty it, and how far the peer's stream
 * was received. Only this file moves the counters. It does not send: `FrameTransport` asks what may leave and tells what came.
 *
 * Credit. A sender counts the bytes it has put on a stream (`sent`), a receiver says how far that count may grow (`granted`). Both are
 * cumulative and every frame carries both, so a lost frame costs nothing that the next one does not bring back. A sender without credit
 * asks again from time to time; that answers the loss of the last grant, and of all that would have caused a new one.
 */
export class Stream {
  readonly peer: Peer
  readonly channel: Channel
  readonly outbox: Outbox
  readonly assembly: Assembly
  readonly subject: string
  /** It is in the list of streams that the next flush looks at. */
  isDirty = false
  /** Something waits for credit, since `blockedSinceMs`. */
  isBlocked = false
  blockedSinceMs = 0
  /** The peer should hear how far it may send, soon. */
  isGrantDue = false
  /** When a frame came on this stream last. */
  heardMs = Number.NEGATIVE_INFINITY
  /** How often the peer was asked for a sign of life since. */
  unansweredProbes = 0
  /** Before this moment something that the peer had sent may have been lost on the way. */
  gapMs = Number.NEGATIVE_INFINITY
  #sent: number
  #granted: number
  /** `sent` of the peer's youngest frame; undefined before the first of its session. */
  #received: number | undefined
  #grantTold = 0

  /** `sentBefore`: at least what an earlier stream to the same address had reached, because the peer may remember that one. */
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
    return this.#sent + frame.bytes <= this.#granted
  }

  /** `frame` leaves: pays for it and answers what the header says. */
  pay(frame: OutgoingFrame): number {
    this.#sent += frame.bytes
    if (this.#sent > this.#granted) assert(false, `sent ${this.#sent} bytes of ${this.#granted} granted`)
    return this.#sent
  }

  /** What the peer may send, for the next frame to it; 0 before anything came. */
  tellGrant(windowBytes: number): number {
    this.isGrantDue = false
    if (this.#received === undefined) return 0
    // A grant that was given is never taken back: the peer may have used it.
    this.#grantTold = Math.max(this.#grantTold, this.#received + windowBytes)
    return this.#grantTold
  }

  /** The peer grants. True when that ends a lack of credit. */
  takeGrant(grant: number): boolean {
    if (grant <= this.#granted) return false
    // No honest receiver grants more than a window; the bound keeps a broken one from switching flow control off.
    this.#granted = Math.min(grant, this.#sent + TRANSPORT_LIMITS.windowBytesMax)
    return this.isBlocked
  }

  /** A frame with entries of `cost` came. False when it came before, or a younger one did: then it is not to be delivered. */
  receive(sent: number, cost: number, windowBytes: number, nowMs: number): boolean {
    if (this.#received !== undefined && sent <= this.#received) return false
    if ((this.#received ?? 0) + cost !== sent) this.gapMs = nowMs
    this.#moveReceived(sent, windowBytes)
    return true
  }

  /** The peer asks for a grant and says what it has sent: what did not come yet never will. */
  receiveProbe(sent: number, windowBytes: number, nowMs: number): void {
    this.noteGap(sent, nowMs)
    if (this.#received === undefined || sent > this.#received) this.#moveReceived(sent, windowBytes)
    this.isGrantDue = true
  }

  /** The peer says what it has sent in all: if that is more than came, something was lost. */
  noteGap(sent: number, nowMs: number): void {
    if (sent > (this.#received ?? 0)) this.gapMs = nowMs
  }

  /** The peer is another process now: what it was sent is lost, and what it sends counts from elsewhere. */
  restart(): void {
    this.#granted = this.#sent + TRANSPORT_LIMITS.initialCreditBytes
    this.#received = undefined
    this.#grantTold = 0
    this.isGrantDue = false
    this.unansweredProbes = 0
    this.assembly.drop()
  }

  /** Nothing would be missed if this stream were forgotten. */
  get isIdle(): boolean {
    return this.outbox.queuedBytes === 0 && !this.isDirty && !this.isBlocked && !this.assembly.isActive
  }

  #moveReceived(sent: number, windowBytes: number): void {
    // Of a new session, grant as soon as possible: the peer knows only the initial credit.
    const isNew = this.#received === undefined
    this.#received = sent
    if (isNew || sent + windowBytes - this.#grantTold >= windowBytes / 4) this.isGrantDue = true
  }
}
