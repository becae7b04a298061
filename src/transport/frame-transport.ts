/**
 * Implements `Transport` with frames over any `Wire`; both adapters use it. A broker message per Raft message would
 * cost too much with thousands of groups, so all items of one turn for one peer and channel form a frame. Raft and
 * request frames share a broker message once the peer has announced support for that. This class handles the lifecycle
 * and maintenance, and delegates to `Sender`, `Receiver` and `RequestDeadlines`.
 *
 * States: `connecting -> open <-> reconnecting -> closed`. The transport is open when all its wires are.
 *
 * Delivery is at most once, and ordered per peer and channel while a connection lasts. Nothing is retransmitted here,
 * because Raft and the router repeat what is lost. Per-peer credits keep the broker's queues short
 * (docs/internals/flow-control.md).
 *
 * A peer can hang or lose its link while the broker still accepts its messages. A peer that owes a response and has
 * been silent for 250 ms is therefore probed at that interval. After four unanswered probes it is *absent*, and its
 * requests fail.
 *
 * All peers share the connection, so on a slow link, their replies wait at the broker behind each other's data. While
 * requests are pending and data arrives, each check therefore also pings the broker, which answers after the messages
 * that it has queued.
 *
 * - A peer becomes absent only once the pings up to its last probe are answered. If the link keeps up, this adds no
 *   delay.
 * - The connection is *congested* while a ping is over 500 ms old. A request may then wait longer, because a retry
 *   would only add a second reply to the queue.
 * - Neither rule applies after three checks without data, so a frozen broker does not delay failover.
 */
import {
  assert,
  type Clock,
  EMPTY_BYTES,
  LIMITS,
  type Logger,
  nextTurn,
  type Random,
  silentLogger,
  type Timer,
} from '../base/index.ts'
import { authenticateWires } from './authenticated-wire.ts'
import { CHANNELS, type Channel, CONTROL, channelOfLane, REQUEST } from './channels.ts'
import { clientIncarnation } from './client-binding.ts'
import { Counters } from './counters.ts'
import { encodeWatermark, FRAME_VERSION, ITEM, REPLY, REQUEST_ENTRY } from './frame.ts'
import { FrameAuthenticator, type FrameKeys } from './frame-authenticator.ts'
import { InboundLag } from './inbound-lag.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import type { Stream } from './peer.ts'
import { Peers } from './peers.ts'
import { PendingRequests, type RequestDone } from './pending-requests.ts'
import { type Admit, Receiver } from './receiver.ts'
import { RequestDeadlines } from './request-deadlines.ts'
import type { BrokerPort } from './selection/broker-port.ts'
import { BrokerSelector } from './selection/broker-selector.ts'
import { Sender } from './sender.ts'
import { randomSession } from './session.ts'
import { announcementSubjectOf, checkId, statusSubjectOf, subjectOf } from './subject.ts'
import type { Lane, PeerAddress, RequestFailure, Transport, TransportHandlers, TransportStats } from './transport.ts'
import { TransportError } from './transport-error.ts'
import type { Wire } from './wire.ts'

/** Options common to all adapters. */
export interface TransportOptions extends FrameKeys {
  /** Separates clusters that share a broker. */
  readonly clusterId: string
  /** A store id, or a client name that is unique and never reused. */
  readonly address: PeerAddress
  /** The store's incarnation, sent with every frame; empty for clients. At most 64 printable ASCII characters. */
  readonly incarnation: string
  readonly clock: Clock
  /** Generates the session number if none is given. */
  readonly random: Random
  /** Distinguishes this instance from others with the same address; see `session.ts`. */
  readonly session?: number
  /** Chooses between instances of a peer that share an address. By default the later one wins. */
  readonly admit?: Admit
  readonly logger?: Logger
  /** Equivalent to calling `start`. */
  readonly handlers?: TransportHandlers
}

/** Minimum interval between warnings about rejected frames. */
const WARNING_INTERVAL_MS = 60_000

/** Throws TransportError `BAD_ID`. */
export function checkTransportOptions(options: TransportOptions): void {
  checkId('cluster id', options.clusterId)
  checkId('address', options.address)
  if (/^[!-~]*$/.test(options.incarnation) && options.incarnation.length <= TRANSPORT_LIMITS.incarnationCharsMax) return
  throw new TransportError('BAD_ID', 'an incarnation must be at most 64 printable ASCII characters without spaces')
}

export class FrameTransport implements Transport {
  readonly address: PeerAddress
  readonly #clusterId: string
  /** Shared with the sender, which copies the incarnation into every frame. */
  readonly #identity: { incarnation: string }
  /** Counts the queries for subscribers, to give each a unique reply subject. */
  #queryCount = 0
  readonly #clock: Clock
  readonly #logger: Logger
  #versionWarnedMs = Number.NEGATIVE_INFINITY
  #forgeryWarnedMs = Number.NEGATIVE_INFINITY
  /** By channel; several channels may share one. */
  readonly #wires: readonly Wire[]
  readonly #counters = new Counters()
  readonly #pending = new PendingRequests()
  readonly #peers: Peers
  readonly #sender: Sender
  readonly #receiver: Receiver
  readonly #deadlines: RequestDeadlines
  readonly selector: BrokerSelector | undefined
  readonly #wasOpen: boolean[]
  #state: Transport['state'] = 'connecting'
  #closing: Promise<void> | undefined
  #maintenanceTimer: Timer | undefined
  #isMaintenanceEarly = false
  /** Rejected requests, whose callbacks run after `request` has returned. */
  #rejected: { readonly done: RequestDone; readonly failure: RequestFailure }[] = []

  /**
   * `wires` has one entry per channel, in the order of CHANNELS. Throws TransportError `BAD_ID`, or `BAD_OPTIONS` for
   * an invalid key.
   */
  constructor(options: TransportOptions, wires: readonly Wire[], brokers?: BrokerPort) {
    checkTransportOptions(options)
    const { clusterId, address, incarnation, clock, random } = options
    this.address = address
    this.#clock = clock
    this.#logger = options.logger ?? silentLogger
    const authenticator = FrameAuthenticator.of(options)
    this.#wires =
      authenticator === undefined ? wires : authenticateWires(wires, authenticator, () => this.#onForgedFrame())
    const { session = randomSession(random) } = options
    this.#clusterId = clusterId
    const identity = { address, incarnation, session }
    this.#identity = identity
    this.#peers = new Peers(clusterId, identity)
    this.#sender = new Sender(identity, clock, this.#wires, this.#peers, this.#pending, this.#counters, () =>
      this.#maintainSoon(),
    )
    this.#deadlines = new RequestDeadlines(clock, this.#pending, this.#sender, new InboundLag(this.#wire(REQUEST)), {
      onUnansweredProbe: () => this.selector?.suspect(),
      onSilentPeer: () => this.#maintainSoon(),
    })
    this.#receiver = new Receiver(
      identity,
      clock,
      this.#peers,
      this.#pending,
      this.#sender,
      this.#counters,
      {
        respond: (to, toSession, id, body) => this.#respond(to, toSession, id, body),
        hasRoom: (to, bytes, callerBytesMax, totalBytesMax) =>
          this.#sender.hasRoomForReply(to, bytes, callerBytesMax, totalBytesMax),
      },
      (version, nowMs) => this.#warnUnknownVersion(version, nowMs),
      options.admit,
    )
    if (options.handlers !== undefined) this.start(options.handlers)
    this.#wasOpen = CHANNELS.map(() => false)
    for (const channel of CHANNELS) {
      const wire = this.#wire(channel)
      wire.subscribe(subjectOf(clusterId, channel, address), (bytes) => this.#receive(channel, bytes))
    }
    // Only stores can share an address; client addresses are unique.
    if (options.session !== undefined)
      this.listen(address, (announcement) => this.#receiver.handlers?.onAnnouncement?.(announcement))
    // A ping without the cluster key is ignored, and not counted as a malformed frame.
    const secure = (wire: Wire): Wire =>
      (authenticator && authenticateWires([wire], authenticator, () => {})[0]) ?? wire
    const main = secure(wires[CONTROL] as Wire)
    this.selector =
      brokers &&
      new BrokerSelector({ clusterId, address, clock, session, secure, main, port: brokers, logger: this.#logger })
    for (const wire of new Set(this.#wires)) wire.watch(() => this.#onWireChange())
    this.#onWireChange()
  }

  get state(): Transport['state'] {
    return this.#state
  }

  start(handlers: TransportHandlers): void {
    assert(this.#receiver.handlers === undefined, 'a transport must be started only once')
    this.#receiver.handlers = handlers
  }

  send(to: PeerAddress, lane: Lane, item: Uint8Array): boolean {
    const stream = this.#streamTo(to, channelOfLane(lane))
    if (this.#state === 'closed' || !this.#sender.isOpen(stream.channel) || !this.#sender.hasRoom(stream, item)) {
      this.#counters.itemsDropped++
      return false
    }
    this.#sender.append(stream, ITEM, 0, 0, item)
    return true
  }

  request(to: PeerAddress, body: Uint8Array, timeoutMs: number, done: RequestDone, congestedTimeoutMs?: number): void {
    if (this.#state === 'closed') {
      this.#reject(done, 'closed')
      return
    }
    const stream = this.#streamTo(to, REQUEST)
    stream.peer.isWanted = true
    if (stream.peer.absence === 'left') {
      this.#reject(done, 'not-sent')
      this.#maintainSoon()
      return
    }
    const waitMs = Math.max(1, Math.min(LIMITS.requestTimeoutMsMax, Math.ceil(timeoutMs)))
    const canSend = this.#sender.isOpen(REQUEST) && this.#sender.hasRoom(stream, body)
    const nowMs = this.#clock.nowMs()
    const id = canSend ? this.#pending.open(nowMs, waitMs, done, congestedTimeoutMs) : undefined
    if (id === undefined) {
      this.#reject(done, 'not-sent')
      return
    }
    this.#pending.queued(id, stream, this.#sender.append(stream, REQUEST_ENTRY, id, waitMs, body))
    this.#deadlines.watch(nowMs, waitMs)
  }

  announce(to: PeerAddress, announcement: Uint8Array): void {
    this.#wire(CONTROL).publish(announcementSubjectOf(this.#clusterId, to), announcement)
  }

  listen(topic: string, deliver: (announcement: Uint8Array) => void): void {
    this.#wire(CONTROL).subscribe(announcementSubjectOf(this.#clusterId, topic), (announcement) => {
      if (this.#state !== 'closed') deliver(announcement)
    })
  }

  async hasListeners(topic: string): Promise<boolean | undefined> {
    const statusSubject = this.#nextStatusSubject()
    return await this.#wire(CONTROL).reaches?.(
      announcementSubjectOf(this.#clusterId, topic),
      EMPTY_BYTES,
      statusSubject,
    )
  }

  bindToCluster(identity: string, isReplacement: boolean): void {
    this.#identity.incarnation = clientIncarnation(identity)
    if (!isReplacement) return
    for (const stream of this.#pending.waiting().keys()) this.#pending.expireOn(stream)
    for (const peer of this.#peers.all()) peer.forgetInstance()
  }

  async isTaken(address: PeerAddress): Promise<boolean | undefined> {
    const wire = this.#wire(REQUEST)
    if (wire.isOpen !== true || wire.reaches === undefined) return undefined
    const { subject } = this.#streamTo(address, REQUEST)
    const statusSubject = this.#nextStatusSubject()
    return await wire.reaches(subject, this.#sender.encodeProbe(), statusSubject)
  }

  #nextStatusSubject(): string {
    return statusSubjectOf(this.#clusterId, this.address, ++this.#queryCount)
  }

  isAbsent(peer: PeerAddress): boolean {
    const known = this.#peers.find(peer)
    if (known === undefined || known.absence === 'none') return false
    // Start probing. Callers avoid an absent peer, and it may have no reason to contact us when it returns.
    known.isWanted = true
    this.#maintainSoon()
    return true
  }

  async readBacklog(): Promise<void> {
    // The broker answers a ping after the messages that it has queued. A wire without a broker has them ready.
    await this.#wire(REQUEST).flush?.()
    await nextTurn(this.#clock)
  }

  get isCongested(): boolean {
    return this.#deadlines.isCongested
  }

  lastFrameMs(peer: PeerAddress): number {
    const known = this.#peers.find(peer)
    return known === undefined || known.session === 0 ? Number.NEGATIVE_INFINITY : known.lastFrameMs
  }

  sessionOf(peer: PeerAddress): number {
    return this.#peers.find(peer)?.session ?? 0
  }

  setWatermark(watermark: number): void {
    this.#sender.watermark = watermark === 0 ? undefined : encodeWatermark(watermark)
  }

  joinFramesTo(peer: PeerAddress): void {
    const known = this.#peers.find(peer)
    if (known !== undefined) known.readsJoined = true
  }

  flush(): void {
    this.#sender.flush()
  }

  holdUntilFlush(): void {
    this.#sender.holdUntilFlush()
  }

  stats(): TransportStats {
    return {
      ...this.#counters,
      fragmentsDropped: this.#peers.assemblyBudget.dropped,
      requestsPending: this.#pending.size,
      peers: this.#peers.size,
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close(true)
    return this.#closing
  }

  abandon(): Promise<void> {
    this.#closing ??= this.#close(false)
    return this.#closing
  }

  async #close(isGraceful: boolean): Promise<void> {
    if (isGraceful) {
      this.#sender.flush()
      this.#sendGoodbyes()
    }
    this.#setState('closed')
    this.#deadlines.close()
    this.#maintenanceTimer?.cancel()
    this.#pending.settleAll('closed')
    await Promise.all([this.selector, ...new Set(this.#wires)].map((part) => part?.close()))
  }

  /** Sends a goodbye to every peer that may await a response or send another request. */
  #sendGoodbyes(): void {
    if (!this.#sender.isOpen(REQUEST)) return
    for (const peer of [...this.#peers.all()]) {
      if (peer.session !== 0 && peer.absence !== 'left')
        this.#sender.sendGoodbye(this.#peers.streamTo(peer.address, REQUEST, this.#clock))
    }
  }

  #streamTo(to: PeerAddress, channel: Channel): Stream {
    if (this.#maintenanceTimer === undefined) this.#armMaintenance()
    return this.#peers.streamTo(to, channel, this.#clock)
  }

  #receive(channel: Channel, bytes: Uint8Array): void {
    if (this.#state === 'closed') return
    this.#receiver.receive(channel, bytes)
    if (this.#maintenanceTimer === undefined) this.#armMaintenance()
    else if (this.#receiver.assembling.size > 0) this.#maintainSoon()
  }

  /** Logs a rate-limited warning about frames of an unknown version. */
  #warnUnknownVersion(version: number, nowMs: number): void {
    if (nowMs < this.#versionWarnedMs + WARNING_INTERVAL_MS) return
    this.#versionWarnedMs = nowMs
    const message = `received frames of version ${version}, but this release reads version ${FRAME_VERSION}: upgrade the older stores first`
    this.#logger.log('warn', message, { version })
  }

  /** Counts a frame that failed authentication, and logs a rate-limited warning. */
  #onForgedFrame(): void {
    this.#counters.malformedFrames++
    const nowMs = this.#clock.nowMs()
    if (nowMs < this.#forgeryWarnedMs + WARNING_INTERVAL_MS) return
    this.#forgeryWarnedMs = nowMs
    const message =
      'dropping frames without the key of this cluster: a store or client lacks transport.clusterKey, or another application publishes on these subjects'
    this.#logger.log('warn', message)
  }

  #respond(to: PeerAddress, toSession: number, id: number, body: Uint8Array): void {
    if (this.#state === 'closed') return
    const peer = this.#peers.find(to)
    const stream = peer?.session === toSession ? this.#streamTo(to, REQUEST) : undefined
    if (stream === undefined || !this.#sender.hasRoom(stream, body)) {
      this.#counters.repliesDropped++
      if (body.length > LIMITS.messageBytesMax)
        this.#logger.log('error', 'response too large', { to, bytes: body.length })
      return
    }
    stream.peer.pendingResponses--
    this.#sender.append(stream, REPLY, id, 0, body)
  }

  #reject(done: RequestDone, failure: RequestFailure): void {
    this.#rejected.push({ done, failure })
    if (this.#rejected.length > 1) return
    this.#clock.soon(() => {
      const rejected = this.#rejected
      this.#rejected = []
      for (const each of rejected) each.done(each.failure)
    })
  }

  #wire(channel: Channel): Wire {
    return this.#wires[channel] as Wire
  }

  // Connections

  #onWireChange(): void {
    if (this.#state === 'closed') return
    for (const channel of CHANNELS) {
      const { isOpen } = this.#wire(channel)
      if (isOpen === this.#wasOpen[channel]) continue
      this.#wasOpen[channel] = isOpen
      if (isOpen) this.#onOpened(channel)
      else this.#onLost(channel)
    }
    const areOpen = this.#wasOpen.every((isOpen) => isOpen)
    if (areOpen) this.#setState('open')
    else if (this.#state === 'open') this.#setState('reconnecting')
  }

  #onOpened(channel: Channel): void {
    if (channel === REQUEST) this.#deadlines.onOpened()
    for (const peer of this.#peers.all()) {
      const stream = peer.stream(channel)
      if (stream === undefined) continue
      if (stream.isBlocked) this.#sender.probe(stream)
      if (stream.outbox.queuedBytes > 0 || stream.isGrantDue) this.#sender.touch(stream)
    }
  }

  #onLost(channel: Channel): void {
    for (const peer of this.#peers.all()) {
      const stream = peer.stream(channel)
      if (stream !== undefined) this.#sender.dropForLostConnection(stream)
    }
  }

  #setState(state: 'open' | 'reconnecting' | 'closed'): void {
    if (state === this.#state) return
    if (state === 'open' && this.#state === 'reconnecting') this.#counters.reconnects++
    this.#state = state
    this.#receiver.handlers?.onState(state)
  }

  // Maintenance: frequent while waiting for a peer, otherwise rare

  #maintainSoon(): void {
    if (!this.#isMaintenanceEarly) this.#armMaintenance(true)
  }

  #armMaintenance(isEarly = false): void {
    if (this.#state === 'closed') return
    this.#maintenanceTimer?.cancel()
    this.#isMaintenanceEarly = isEarly
    const delayMs = isEarly ? TRANSPORT_LIMITS.probeIntervalMs : TRANSPORT_LIMITS.sweepIntervalMs
    this.#maintenanceTimer = this.#clock.after(delayMs, () => this.#maintain())
  }

  #maintain(): void {
    const nowMs = this.#clock.nowMs()
    for (const stream of this.#sender.blocked) {
      const sinceMs = Math.max(stream.blockedSinceMs, stream.peer.lastFrameMs)
      if (nowMs - sinceMs > TRANSPORT_LIMITS.peerSilentMsMax) this.#sender.dropForLostPeer(stream, false)
      else if (this.#sender.isOpen(stream.channel)) this.#sender.probe(stream)
    }
    for (const stream of this.#receiver.assembling) {
      if (!stream.assembly.isStale(nowMs)) continue
      stream.assembly.drop()
      this.#receiver.assembling.delete(stream)
    }
    const isMissing = this.#probeAbsent()
    this.#peers.forgetSilent(nowMs)
    this.#maintenanceTimer = undefined
    this.#isMaintenanceEarly = false
    const isEarly = isMissing || this.#sender.blocked.size > 0 || this.#receiver.assembling.size > 0
    if (this.#peers.size > 0) this.#armMaintenance(isEarly)
  }

  /** Probes absent peers to detect their return. Returns whether there are any. */
  #probeAbsent(): boolean {
    let isMissing = false
    for (const peer of this.#peers.all()) {
      if (!peer.isWanted || peer.absence === 'none') continue
      isMissing = true
      if (this.#sender.isOpen(REQUEST)) this.#sender.probe(this.#streamTo(peer.address, REQUEST))
    }
    return isMissing
  }
}
