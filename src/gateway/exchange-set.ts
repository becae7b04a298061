/**
 * The requests in progress of one gateway. A periodic sweep over all of them finds stalled bodies, passed deadlines and clients that disconnected, which saves a
 * timer per request. It also limits the number of requests and their total body bytes.
 */
import type { Duplex } from 'node:stream'
import { type Clock, present, type Timer } from '../base/index.ts'
import { type FlotillaError, timeout } from '../protocol/index.ts'
import type { Exchange } from './exchange.ts'
import { refusal } from './failures.ts'
import { DEADLINE_GRACE_MS, SWEEP_INTERVAL_MS } from './limits.ts'
import type { GatewayLimits } from './options.ts'
import { UnreadAnswers } from './unread-answers.ts'

interface Watched {
  /** As of the last look. */
  receivedBytes: number
  changedMs: number
}

/** A handler that writes a stream notices by itself that its reader has left; this is for those who have nothing to write. */
const SWEEPS_PER_STREAM = 10

export class ExchangeSet {
  readonly #clock: Clock
  readonly #limits: GatewayLimits
  /**
   * In no order; each knows its place here. Not a `Set`: one that thousands enter and leave in a second makes itself anew all the time, and each of its former
   * selves keeps alive, until old objects are collected, who was in it then.
   */
  readonly #open: Exchange[] = []
  /** Those whose answers have begun and have no known length. Thousands may last for days, and nothing is due of them: they are looked at less often. */
  readonly #streaming: Exchange[] = []
  #sweeps = 0
  /** Answered, but the client still sends: given some time to finish, so that it can read the answer. */
  readonly #unfinished = new Map<Exchange, number>()
  readonly unread: UnreadAnswers
  readonly #bodies = new WeakMap<Exchange, Watched>()
  #bodyBytes = 0
  #begun = 0
  #answered = 0
  #timer: Timer | undefined
  #whenEmpty: (() => void) | undefined

  constructor(clock: Clock, limits: GatewayLimits) {
    this.#clock = clock
    this.#limits = limits
    this.unread = new UnreadAnswers(limits)
  }

  get size(): number {
    return this.#open.length + this.#streaming.length
  }

  /** Requests that came since the start. */
  get begun(): number {
    return this.#begun
  }

  /** Requests that ended since the start. */
  get answered(): number {
    return this.#answered
  }

  get bodyBytes(): number {
    return this.#bodyBytes
  }

  add(exchange: Exchange): void {
    exchange.number = this.#begun++
    enter(this.#open, exchange)
    if (this.#timer === undefined) this.#arm()
  }

  /** Its answer has begun, and nobody knows how long it will be. */
  streams(exchange: Exchange): void {
    leave(this.#open, exchange)
    enter(this.#streaming, exchange)
  }

  remove(exchange: Exchange): void {
    leave(this.#streaming[exchange.place] === exchange ? this.#streaming : this.#open, exchange)
    this.#answered++
    if (exchange.hasUnreadBody) this.#unfinished.set(exchange, this.#clock.nowMs())
    if (this.size === 0) this.#whenEmpty?.()
  }

  /** The requests of a connection that are not answered yet, oldest first. Looks at all of them: for rare occasions. */
  openOn(socket: Duplex): Exchange[] {
    const isOn = (exchange: Exchange): boolean => exchange.carrier.socket === socket
    const open = [...this.#open.filter(isOn), ...this.#streaming.filter(isOn)]
    return open.sort((left, right) => left.number - right.number)
  }

  /** False when all bodies together would hold too much memory. */
  reserveBytes(bytes: number): boolean {
    if (this.#bodyBytes + bytes > this.#limits.bodyBytesInflightMax) return false
    this.#bodyBytes += bytes
    return true
  }

  releaseBytes(bytes: number): void {
    this.#bodyBytes -= bytes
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
      if (this.size > 0 || this.#unfinished.size > 0) this.#arm()
    })
  }

  #sweep(nowMs: number): void {
    // Some of them end now, and leave.
    for (const exchange of [...this.#open]) {
      if (exchange.isAbandoned) this.#sweepAbandoned(exchange, nowMs)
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
      for (const exchange of [...this.#streaming]) if (exchange.isAbandoned) exchange.abandon()
    for (const [exchange, sinceMs] of this.#unfinished) {
      if (exchange.hasUnreadBody && nowMs - sinceMs <= this.#limits.stallMsMax) continue
      exchange.destroyIfUnread()
      this.#unfinished.delete(exchange)
    }
  }

  /** A write goes on without its client, and counts until it has ended: leaving must not be a way around the limit. */
  #sweepAbandoned(exchange: Exchange, nowMs: number): void {
    if (exchange.phase !== 'working' || nowMs > exchange.deadlineMs) exchange.abandon()
  }

  #sweepReading(exchange: Exchange, nowMs: number): void {
    const watched = this.#bodies.get(exchange)
    if (nowMs > exchange.deadlineMs) exchange.failBody(slowBody())
    else if (watched === undefined) {
      this.#bodies.set(exchange, { receivedBytes: exchange.receivedBytes, changedMs: nowMs })
    } else if (watched.receivedBytes !== exchange.receivedBytes) {
      watched.receivedBytes = exchange.receivedBytes
      watched.changedMs = nowMs
    } else if (nowMs - watched.changedMs > this.#limits.stallMsMax) exchange.failBody(slowBody())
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
  return refusal('REQUEST_TIMEOUT', 'the request body did not arrive in time')
}
