/**
 * Keeps a gateway that was paused from starting a write whose caller has given up; see `PauseMeter`. A write that may
 * have waited for a pause is dropped if its connection has closed. Otherwise the pause counts against its timeout.
 *
 * The arrival time within the pause is unknown, so a caller can still be waiting for a write that has expired. It
 * receives OVERLOADED, which the clients retry. A late GET is harmless, and is served.
 */
import { EventEmitter } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { type Clock, nextTurn, PauseMeter } from '../../base/index.ts'
import { CALLS_PATH } from '../../protocol/calls/index.ts'
import { rejection } from '../failures.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import type { Exchange } from './exchange.ts'

/**
 * Spares the short timeouts in an ordinary pause. With the meter's error, it is less than the second for which a client
 * waits beyond its timeout.
 */
const UNCOUNTED_MS = 500
/** The turns in which an accepted connection delivers its request, or a request is followed by its connection's end. */
const READ_TURNS = 3
/** Node accepts one connection per turn, and its backlog holds 511. */
const BACKLOG_TURNS_MAX = 512 + READ_TURNS

export class GatewayPauses {
  readonly #clock: Clock
  readonly meter: PauseMeter
  /** The gateway's own server, and those of the application in which it is mounted. */
  readonly #servers = new Set<EventEmitter>()
  #accepted = 0
  /** For each request of an application's server, the sum of the pauses before it. Middleware may outlast a backlog. */
  readonly #earlierMs = new WeakMap<object, number>()

  constructor(clock: Clock) {
    this.#clock = clock
    this.meter = new PauseMeter(clock, () => this.#readBacklog())
  }

  observe(server: EventEmitter): void {
    this.#servers.add(server.on('connection', this.#onConnection))
  }

  /** Returns the pauses that a mounted request has waited for, also in middleware. Its server is observed from now on. */
  pausedMsOf(incoming: IncomingMessage | undefined): number {
    const { server } = Object(incoming?.socket)
    if (server instanceof EventEmitter && !this.#servers.has(server))
      this.observe(server.prependListener('request', this.#onRequest))
    const earlierMs = incoming && this.#earlierMs.get(incoming)
    return earlierMs === undefined ? 0 : this.meter.totalMs - earlierMs
  }

  stop(): void {
    this.meter.stop()
    for (const server of this.#servers) server.off('connection', this.#onConnection).off('request', this.#onRequest)
  }

  readonly #onConnection = (): void => {
    this.#accepted++
  }

  readonly #onRequest = (incoming: IncomingMessage): void => {
    const pausedMs = this.meter.pausedMs(this.#clock.nowMs())
    this.#earlierMs.set(incoming, this.meter.totalMs - pausedMs)
  }

  async #readBacklog(): Promise<void> {
    for (let turn = 0, quietTurns = 0; turn < BACKLOG_TURNS_MAX && quietTurns < READ_TURNS; turn++) {
      const before = this.#accepted
      await nextTurn(this.#clock)
      quietTurns = this.#accepted === before ? quietTurns + 1 : 0
    }
  }
}

/** A middleware step. The calls of a list are checked individually. */
export function dropLateWrite(exchange: Exchange, { method, path }: RouteDefinition): boolean | Promise<boolean> {
  if (method === 'GET' || method === 'HEAD' || path === CALLS_PATH) return true
  // The pause of a server's first mounted request may have gone unnoticed.
  if (exchange.pausedMs === 0 && !(exchange.isMounted && exchange.isAbandoned)) return true
  const countedMs = exchange.pausedMs - UNCOUNTED_MS
  if (countedMs > 0) {
    exchange.deadlineMs -= countedMs
    // A client repeats a call with the time that it really has, so the call need not make do with less than half.
    if (exchange.remainingMs <= (exchange.adapter.call === undefined ? 0 : countedMs))
      throw rejection('OVERLOADED', "a pause of the gateway may have used up the request's timeout", 'Send it again.')
  }
  return isCallerWaiting(exchange)
}

async function isCallerWaiting(exchange: Exchange): Promise<boolean> {
  for (let turn = 0; turn < READ_TURNS; turn++) await nextTurn(exchange.services.clock)
  if (exchange.isAbandoned || exchange.adapter.socket?.readableEnded === true) exchange.abandon()
  return exchange.phase !== 'done'
}
