/**
 * The requests in progress of one gateway. A periodic sweep over all of them finds stalled bodies, passed deadlines,
 * revoked tokens and clients that disconnected, which saves a timer per request.
 */
import type { Duplex } from 'node:stream'
import { type Clock, isBulk, type MemoryPool, present, type Timer } from '../../base/index.ts'
import { type FlotillaError, timeout } from '../../protocol/index.ts'
import { rejection } from '../failures.ts'
import { CONTENDED_STALL_MS, DEADLINE_GRACE_MS, SWEEP_INTERVAL_MS } from '../limits.ts'
import type { GatewayLimits } from '../options.ts'
import type { Exchange } from './exchange.ts'
import { UnreadResponses } from './unread-responses.ts'

interface Watched {
  /** As of the last sweep. */
  readonly receivedBytes: number
  readonly changedMs: number
}

/** Active streams detect a disconnect when they write, so only idle ones need the sweep. */
const SWEEPS_PER_STREAM = 10
/** After this time a call frees its admission slot, so that an unavailable shard cannot lock out the others. */
const CALL_SLOT_MS = 1_000

export class ExchangeSet {
  readonly #clock: Clock
  readonly #limits: GatewayLimits
  /**
   * Unordered; each exchange stores its index. A `Set` with this much churn rehashes constantly, and its old tables
   * keep finished exchanges alive until a major GC.
   */
  readonly #open: Exchange[] = []
  /** Streaming responses. Thousands may be open for days without a deadline, so they are swept less often. */
  readonly #streaming: Exchange[] = []
  #sweeps = 0
  /** Completed requests whose client is still sending. It gets time to finish, so that it can read the response. */
  readonly #unfinished = new Map<Exchange, number>()
  readonly unread: UnreadResponses
  readonly #bodies = new WeakMap<Exchange, Watched>()
  readonly memory: MemoryPool
  #begun = 0
  #timer: Timer | undefined
  #whenEmpty: (() => void) | undefined

  constructor(clock: Clock, limits: GatewayLimits, memory: MemoryPool) {
    this.memory = memory
    this.#clock = clock
    this.#limits = limits
    this.unread = new UnreadResponses(limits, clock, memory)
  }

  get size(): number {
    return this.#open.length + this.#streaming.length
  }

  /** The total number of requests received. */
  get begun(): number {
    return this.#begun
  }

  /** The total number of requests completed. */
  get answered(): number {
    return this.#begun - this.size
  }

  get bodyBytes(): number {
    return this.#open.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0)
  }

  add(exchange: Exchange): void {
    exchange.number = this.#begun++
    enter(this.#open, exchange)
    if (this.#timer === undefined) this.#arm()
  }

  /** Marks the exchange as streaming. */
  streams(exchange: Exchange): void {
    leave(this.#open, exchange)
    enter(this.#streaming, exchange)
  }

  remove(exchange: Exchange): void {
    leave(this.#streaming[exchange.place] === exchange ? this.#streaming : this.#open, exchange)
    if (exchange.hasUnreadBody) this.#unfinished.set(exchange, this.#clock.nowMs())
    if (this.size === 0) this.#whenEmpty?.()
  }

  /**
   * The pending requests of a connection, oldest first; without a socket, the mounted ones.
   * Scans all requests, so avoid it on hot paths.
   */
  openOn(socket: Duplex | undefined): Exchange[] {
    const isOn = (exchange: Exchange): boolean => exchange.adapter.socket === socket
    const open = [...this.#open.filter(isOn), ...this.#streaming.filter(isOn)]
    return open.sort((left, right) => left.number - right.number)
  }

  /** Resolves when nothing is in progress. */
  async empty(): Promise<void> {
    if (this.size === 0) return
    await new Promise<void>((resolve) => {
      this.#whenEmpty = resolve
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #arm(): void {
    this.#timer = this.#clock.after(SWEEP_INTERVAL_MS, () => {
      this.#timer = undefined
      this.#sweep(this.#clock.nowMs())
      if (this.size > 0 || this.#unfinished.size > 0 || this.unread.bytes > 0) this.#arm()
    })
  }

  #sweep(nowMs: number): void {
    this.unread.makeRoom()
    // Iterate over a copy, since the sweep removes entries.
    for (const exchange of [...this.#open]) {
      const isStalledCall = exchange.adapter.call !== undefined && nowMs - exchange.startedMs > CALL_SLOT_MS
      if (isStalledCall && this.#open.length < this.#limits.inflightMax) exchange.releaseSlot()
      const ended = exchange.grant?.endError(this.#clock)
      if (exchange.isAbandoned) this.#sweepAbandoned(exchange, nowMs)
      else if (ended !== undefined && (exchange.phase === 'reading' || exchange.services.waits.has(exchange)))
        exchange.sendError(ended)
      else if (exchange.phase === 'reading') this.#sweepReading(exchange, nowMs)
      else if (
        (exchange.phase === 'working' || exchange.phase === 'waiting') &&
        nowMs > exchange.deadlineMs + DEADLINE_GRACE_MS
      ) {
        const message = 'the request did not complete before its deadline'
        exchange.sendError(timeout(message, exchange.mayHaveWritten ? 'unknown' : 'none'))
      }
    }
    if (this.#sweeps++ % SWEEPS_PER_STREAM === 0)
      for (const exchange of [...this.#streaming])
        if (exchange.isAbandoned || exchange.grant?.endError(this.#clock) !== undefined) exchange.abandon()
    for (const [exchange, sinceMs] of this.#unfinished) {
      if (exchange.hasUnreadBody && nowMs - sinceMs <= this.#limits.stallMsMax) continue
      if (exchange.hasUnreadBody) exchange.adapter.socket?.destroy()
      this.#unfinished.delete(exchange)
    }
  }

  /** An abandoned write counts until it completes, so that disconnecting cannot bypass the limit. */
  #sweepAbandoned(exchange: Exchange, nowMs: number): void {
    if (exchange.phase !== 'working' || nowMs > exchange.deadlineMs) exchange.abandon()
  }

  #sweepReading(exchange: Exchange, nowMs: number): void {
    const watched = this.#bodies.get(exchange)
    const isContended = this.memory.hasWaiters && isBulk(exchange.memory.bytes)
    const stallMsMax = isContended ? CONTENDED_STALL_MS : this.#limits.stallMsMax
    if (nowMs > exchange.deadlineMs) exchange.failBody(slowBody())
    else if (watched?.receivedBytes !== exchange.receivedBytes) {
      this.#bodies.set(exchange, { receivedBytes: exchange.receivedBytes, changedMs: nowMs })
    } else if (nowMs - watched.changedMs > stallMsMax) exchange.failBody(slowBody())
  }
}

function enter(list: Exchange[], exchange: Exchange): void {
  exchange.place = list.length
  list.push(exchange)
}

function leave(list: Exchange[], exchange: Exchange): void {
  const last = present(list.pop(), 'a request in progress')
  if (last === exchange) return
  last.place = exchange.place
  list[exchange.place] = last
}

function slowBody(): FlotillaError {
  return rejection('REQUEST_TIMEOUT', 'the request body did not arrive in time')
}
