/** The peer table, with the receive and reassembly budgets that all peers share. */
import { assert, type Clock } from '../base/index.ts'
import { AssemblyBudget } from './assembly.ts'
import { CHANNELS, type Channel } from './channels.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import type { OutboxIdentity } from './outbox.ts'
import { Peer, Stream } from './peer.ts'
import { isAddress, subjectOf } from './subject.ts'

/** The sum, rounded up, by which the windows of a channel's first peers exceed the smallest window. */
const EARLY_CREDIT_BYTES = 10 * 1024 * 1024

export class Peers {
  readonly assemblyBudget = new AssemblyBudget()
  readonly #clusterId: string
  readonly #identity: OutboxIdentity
  readonly #peers = new Map<string, Peer>()
  /** Streams per channel; they share the channel's receive budget. */
  readonly #streamCounts: number[] = CHANNELS.map(() => 0)
  /**
   * The highest `sent` of any evicted stream. New streams start here, so that a peer never sees the counter decrease.
   */
  #sentByForgotten = 0

  constructor(clusterId: string, identity: OutboxIdentity) {
    this.#clusterId = clusterId
    this.#identity = identity
  }

  get size(): number {
    return this.#peers.size
  }

  all(): IterableIterator<Peer> {
    return this.#peers.values()
  }

  find(address: string): Peer | undefined {
    return this.#peers.get(address)
  }

  /** Returns or creates an outgoing stream. The caller must pass a valid address. */
  streamTo(address: string, channel: Channel, clock: Clock): Stream {
    const peer = this.#peers.get(address)
    const stream = peer?.stream(channel)
    if (stream !== undefined) return stream
    assert(isAddress(address), `${JSON.stringify(address)} is not an address`)
    return this.#addStream(peer ?? this.#add(address, clock.nowMs()), channel)
  }

  /** Returns or creates the stream of a received frame; undefined if the address is invalid or the table is full. */
  streamFrom(address: string, channel: Channel, nowMs: number): Stream | undefined {
    let peer = this.#peers.get(address)
    if (peer === undefined) {
      if (!isAddress(address) || this.#peers.size >= TRANSPORT_LIMITS.peersMax) return undefined
      peer = this.#add(address, nowMs)
    }
    return peer.stream(channel) ?? this.#addStream(peer, channel)
  }

  /** The receive window per peer on a channel. */
  windowBytes(channel: Channel): number {
    const share = Math.floor(TRANSPORT_LIMITS.receiveBudgetBytes / Math.max(1, this.#streamCounts[channel] as number))
    return Math.min(TRANSPORT_LIMITS.windowBytesMax, Math.max(TRANSPORT_LIMITS.windowBytesMin, share))
  }

  /** A bound of the credit that all peers hold on a channel. Early peers may keep the larger window of their time. */
  creditBytesMax(channel: Channel): number {
    const count = this.#streamCounts[channel] as number
    return Math.min(
      count * TRANSPORT_LIMITS.windowBytesMax,
      count * TRANSPORT_LIMITS.windowBytesMin + EARLY_CREDIT_BYTES,
    )
  }

  /** Evicts idle peers after a long silence. */
  forgetSilent(nowMs: number): void {
    for (const peer of this.#peers.values()) {
      if (nowMs - peer.lastFrameMs <= TRANSPORT_LIMITS.peerSilentMsMax) continue
      const streams = peer.streams()
      if (!streams.every((stream) => stream.isIdle)) continue
      for (const stream of streams) {
        this.#sentByForgotten = Math.max(this.#sentByForgotten, stream.sent)
        this.#streamCounts[stream.channel] = (this.#streamCounts[stream.channel] as number) - 1
      }
      this.#peers.delete(peer.address)
    }
  }

  #add(address: string, nowMs: number): Peer {
    const peer = new Peer(address, nowMs)
    this.#peers.set(address, peer)
    return peer
  }

  #addStream(peer: Peer, channel: Channel): Stream {
    const subject = subjectOf(this.#clusterId, channel, peer.address)
    const stream = new Stream(peer, channel, subject, this.#identity, this.assemblyBudget, this.#sentByForgotten)
    peer.setStream(stream)
    this.#streamCounts[channel] = (this.#streamCounts[channel] as number) + 1
    return stream
  }
}
