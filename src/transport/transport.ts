/**
 * The messaging port: one-way items, batched into one frame per peer and turn, and requests with responses. Payloads
 * are opaque. Delivery is at most once and ordered per peer and lane within a connection, with no guarantee across
 * reconnects. Small requests and responses may overtake large ones.
 *
 * States: `connecting -> open <-> reconnecting -> closed`. The transport reconnects indefinitely.
 */
import type { NetworkMonitor } from './selection/broker-port.ts'

/** Lanes have separate flow control. A store's bulk lane has its own connection, so that it never delays liveness. */
export type Lane = 'control' | 'raft' | 'bulk'

/** A store id, or the unique address of a client. */
export type PeerAddress = string

export type RequestFailure =
  /** The request had no effect: it was never sent, or the peer closed after responding to everything it received. */
  | 'not-sent'
  /** The outcome is unknown: the request timed out, the peer fell silent, or the connection was lost after sending. */
  | 'no-answer'
  | 'closed'

export interface IncomingRequest {
  readonly from: PeerAddress
  /** See `TransportHandlers.onItems`. */
  readonly incarnation: string
  readonly body: Uint8Array
  /** The caller's remaining timeout, measured from arrival. */
  readonly timeoutMs: number
  /**
   * Queues the response; later calls are ignored. It waits for a connection and for credit. It is dropped and counted
   * if the caller is gone or restarted, or the queue is full.
   */
  reply(body: Uint8Array): void
  /**
   * Whether a response of `bytes` should be queued, given limits for the backlog to this caller and to all callers. To
   * make room, it drops the responses of callers that have stopped receiving.
   */
  hasRoom(bytes: number, callerBytesMax: number, totalBytesMax: number): boolean
}

export interface TransportHandlers {
  /**
   * Receives a batch of items from one peer, in order. They are views of a larger read buffer, so copy any that are
   * retained for long. The sender's `incarnation` lets the receiver reject a store that has lost its data.
   */
  onItems(from: PeerAddress, lane: Lane, items: readonly Uint8Array[], incarnation: string): void
  onRequest(request: IncomingRequest): void
  onState(state: 'open' | 'reconnecting' | 'closed'): void
  /** Receives the watermark of a frame, before any of its items, requests and responses. */
  onWatermark?(from: PeerAddress, watermark: number, incarnation: string): void
  /** Receives a broadcast sent with `announce`. */
  onAnnouncement?(announcement: Uint8Array): void
}

export interface TransportStats {
  readonly framesSent: number
  readonly framesReceived: number
  readonly bytesSent: number
  readonly bytesReceived: number
  /** One-way items that were rejected, or dropped from the queue when the connection or peer was lost. */
  readonly itemsDropped: number
  /** Responses dropped because the caller was gone or restarted, or the queue was full. */
  readonly repliesDropped: number
  /** Late or duplicate responses. */
  readonly repliesLate: number
  readonly reconnects: number
  readonly malformedFrames: number
  /** Duplicate or out-of-order frames. */
  readonly staleFrames: number
  /** How often a frame showed that earlier ones were lost. */
  readonly gaps: number
  /** Messages with a missing fragment. */
  readonly fragmentsDropped: number
  /** How often a destination ran out of credit. */
  readonly creditStalls: number
  /** Gauge: requests awaiting a response. */
  readonly requestsPending: number
  /** Gauge: known peers. */
  readonly peers: number
}

export interface Transport {
  /** Absent for transports without a broker. */
  readonly selector?: NetworkMonitor | undefined
  readonly address: PeerAddress
  readonly state: 'connecting' | 'open' | 'reconnecting' | 'closed'
  /**
   * Registers the handlers, once. Until then, incoming items and requests are dropped but responses are delivered, so a
   * client needs no handlers. `onState` is not called for the current state.
   */
  start(handlers: TransportHandlers): void
  /**
   * Queues a one-way item, which must not be modified afterwards. Returns false if it was dropped because the queue is
   * full or there is no connection.
   */
  send(to: PeerAddress, lane: Lane, item: Uint8Array): boolean
  /**
   * Queues a request for the next frame. `done` is called exactly once, asynchronously, with the response or the
   * failure. `timeoutMs` is clamped to 1..LIMITS.requestTimeoutMsMax and rounded up to 16 ms. Requests beyond
   * LIMITS.inflightRequestsMax are rejected. While the transport `isCongested`, the request waits for up to
   * `congestedTimeoutMs` instead, because its response is probably on its way. The peer sees `timeoutMs`, or the
   * time for which the caller still waits when the request leaves, if that is shorter.
   */
  request(
    to: PeerAddress,
    body: Uint8Array,
    timeoutMs: number,
    done: (response: Uint8Array | RequestFailure) => void,
    congestedTimeoutMs?: number,
  ): void
  /** Resolves once the requests that have reached the broker are delivered, or the connection is lost. */
  readBacklog(): Promise<void>
  /** Whether incoming messages wait at the broker for long, because the link is slower than their senders. */
  readonly isCongested: boolean
  /**
   * Whether the peer sent a goodbye, or ignored probes for about 1.5 s while a request was pending. An absent peer is
   * probed until it responds or is evicted.
   */
  isAbsent(peer: PeerAddress): boolean
  /** The monotonic time of the peer's last frame. Negative infinity if it has sent none, or has been evicted. */
  lastFrameMs(peer: PeerAddress): number
  /** The session of the peer's current instance. 0 if it has sent no frame, or has been evicted. */
  sessionOf(peer: PeerAddress): number
  /**
   * Immediately broadcasts a short message to all instances with an address, including the sender if it matches. It
   * bypasses streams and instance admission, with no delivery or ordering guarantee. Only transports with an explicit
   * `session` subscribe.
   */
  announce(to: PeerAddress, announcement: Uint8Array): void
  /** Subscribes, once per topic, to the messages that `announce` sends to a topic instead of an address. */
  listen(topic: string, deliver: (announcement: Uint8Array) => void): void
  /** Like `isTaken`, for a topic. Its listeners receive an empty message. */
  hasListeners(topic: string): Promise<boolean | undefined>
  /** For clients: makes stores of other clusters ignore this transport. A replacement fails all pending requests. */
  bindToCluster(identity: string, isReplacement: boolean): void
  /**
   * Whether the broker has a subscriber for this address: true for a paused process, false for a dead one, undefined if
   * unknown.
   */
  isTaken(address: PeerAddress): Promise<boolean | undefined>
  /** Adds a safe integer to every later frame that carries a message, on all lanes. 0 adds nothing. */
  setWatermark(watermark: number): void
  /** Records that the peer's current instance accepts two frames in one message. */
  joinFramesTo(peer: PeerAddress): void
  /**
   * Sends all queued frames. The store loop calls it at the end of a turn; otherwise it runs in the next event-loop
   * iteration.
   */
  flush(): void
  /** Delays sending until the next `flush`, for about a millisecond at most, so that more messages share a frame. */
  holdUntilFlush(): void
  stats(): TransportStats
  /** Flushes, sends goodbyes, fails pending requests with `closed` and disconnects. Idempotent. */
  close(): Promise<void>
  /** Closes without flushing or sending goodbyes, because another process now owns the address. */
  abandon(): Promise<void>
}
