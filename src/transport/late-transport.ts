/**
 * A placeholder for components that are constructed before the process has claimed its address. It stays in state
 * `connecting` and rejects all traffic until it receives the real transport, then delegates to it.
 */
import { assert, present } from '../base/index.ts'
import { Counters } from './counters.ts'
import type { RequestDone } from './pending-requests.ts'
import type { Lane, PeerAddress, Transport, TransportHandlers, TransportStats } from './transport.ts'

const EMPTY_STATS: TransportStats = { ...new Counters(), fragmentsDropped: 0, requestsPending: 0, peers: 0 }

export class LateTransport implements Transport {
  readonly address: PeerAddress
  readonly #soon: (run: () => void) => void
  #real: Transport | undefined
  #mayReceiveItems: (peer: PeerAddress) => boolean = () => false
  #handlers: TransportHandlers | undefined
  #watermark = 0
  #isClosed = false

  /** `soon` schedules a callback after the current event-loop turn. */
  constructor(address: PeerAddress, soon: (run: () => void) => void) {
    this.address = address
    this.#soon = soon
  }

  /**
   * Starts delegating to `real`, or closes it if this transport is already closed. Items are dropped unless
   * `mayReceiveItems` holds for their recipient.
   */
  async become(real: Transport, mayReceiveItems: (peer: PeerAddress) => boolean): Promise<void> {
    assert(this.#real === undefined && real.address === this.address, `${this.address} cannot become ${real.address}`)
    this.#real = real
    this.#mayReceiveItems = mayReceiveItems
    real.setWatermark(this.#watermark)
    if (this.#isClosed) await real.close()
    else if (this.#handlers !== undefined) real.start(this.#handlers)
  }

  get selector(): Transport['selector'] {
    return this.#real?.selector
  }

  get state(): Transport['state'] {
    return this.#real?.state ?? (this.#isClosed ? 'closed' : 'connecting')
  }

  start(handlers: TransportHandlers): void {
    assert(this.#handlers === undefined, 'a transport must be started only once')
    this.#handlers = handlers
    this.#real?.start(handlers)
  }

  send(to: PeerAddress, lane: Lane, item: Uint8Array): boolean {
    return this.#mayReceiveItems(to) && this.#real?.send(to, lane, item) === true
  }

  request(to: PeerAddress, body: Uint8Array, timeoutMs: number, done: RequestDone, congestedTimeoutMs?: number): void {
    if (this.#real !== undefined) this.#real.request(to, body, timeoutMs, done, congestedTimeoutMs)
    else this.#soon(() => done(this.#isClosed ? 'closed' : 'not-sent'))
  }

  announce(to: PeerAddress, announcement: Uint8Array): void {
    this.#real?.announce(to, announcement)
  }

  listen(topic: string, deliver: (announcement: Uint8Array) => void): void {
    present(this.#real, 'an open transport').listen(topic, deliver)
  }

  async hasListeners(topic: string): Promise<boolean | undefined> {
    return await this.#real?.hasListeners(topic)
  }

  bindToCluster(identity: string, isReplacement: boolean): void {
    present(this.#real, 'an open transport').bindToCluster(identity, isReplacement)
  }

  async isTaken(address: PeerAddress): Promise<boolean | undefined> {
    return await this.#real?.isTaken(address)
  }

  async readBacklog(): Promise<void> {
    await this.#real?.readBacklog()
  }

  get isCongested(): boolean {
    return this.#real?.isCongested ?? false
  }

  lastFrameMs(peer: PeerAddress): number {
    return this.#real?.lastFrameMs(peer) ?? Number.NEGATIVE_INFINITY
  }

  sessionOf(peer: PeerAddress): number {
    return this.#real?.sessionOf(peer) ?? 0
  }

  isAbsent(peer: PeerAddress): boolean {
    return this.#real?.isAbsent(peer) ?? false
  }

  flush(): void {
    this.#real?.flush()
  }

  setWatermark(watermark: number): void {
    this.#watermark = watermark
    this.#real?.setWatermark(watermark)
  }

  joinFramesTo(peer: PeerAddress): void {
    this.#real?.joinFramesTo(peer)
  }

  holdUntilFlush(): void {
    this.#real?.holdUntilFlush()
  }

  stats(): TransportStats {
    return this.#real?.stats() ?? EMPTY_STATS
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#real?.close()
  }

  async abandon(): Promise<void> {
    this.#isClosed = true
    await this.#real?.abandon()
  }
}
