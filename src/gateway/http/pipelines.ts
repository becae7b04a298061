/**
 * Orders pipelined requests. Only safe methods run concurrently (RFC 9112 section 9.3.2). A write waits for all earlier
 * requests and blocks later ones, so writes apply in order and reads see earlier writes.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { rejection } from '../failures.ts'
import type { GatewayLimits } from '../options.ts'
import type { Exchange } from './exchange.ts'

const SAFE_METHODS: readonly string[] = ['GET', 'HEAD', 'OPTIONS']

export class Pipelines {
  readonly #limits: Pick<GatewayLimits, 'inflightMax'>
  /** The last write started on each connection. It may have completed. */
  readonly #lastWrite = new WeakMap<Socket, Exchange>()
  /** The number of queued writes per connection. */
  readonly #waitingWrites = new WeakMap<Socket, number>()
  #waiting = 0

  /** `limits` may change while this runs. */
  constructor(limits: Pick<GatewayLimits, 'inflightMax'>) {
    this.#limits = limits
  }

  /**
   * Calls `run` when it is the request's turn, unless the request has ended by then. Rejects it if too many are queued
   * across all connections.
   */
  enter(exchange: Exchange, incoming: IncomingMessage, outgoing: ServerResponse, run: () => void): void {
    const { socket } = incoming
    const isSafe = SAFE_METHODS.includes(exchange.method)
    // Node assigns the socket to a response once all earlier responses are sent.
    if (outgoing.socket !== null || (isSafe && !this.#followsWrite(socket))) {
      if (!isSafe) this.#lastWrite.set(socket, exchange)
      run()
    } else if (this.#waiting >= this.#limits.inflightMax) {
      exchange.sendError(rejection('OVERLOADED', 'too many pipelined requests are queued'))
    } else this.#wait(exchange, isSafe, socket, outgoing, run)
  }

  #followsWrite(socket: Socket): boolean {
    const write = this.#lastWrite.get(socket)
    return (write !== undefined && write.phase !== 'done') || (this.#waitingWrites.get(socket) ?? 0) > 0
  }

  #wait(exchange: Exchange, isSafe: boolean, socket: Socket, outgoing: ServerResponse, run: () => void): void {
    this.#count(1, isSafe, socket)
    exchange.phase = 'waiting'
    exchange.whenResponded = () => this.#count(-1, isSafe, socket)
    outgoing.once('socket', () => {
      if (exchange.phase !== 'waiting') return
      this.#count(-1, isSafe, socket)
      exchange.whenResponded = undefined
      exchange.phase = 'working'
      if (!isSafe) this.#lastWrite.set(socket, exchange)
      run()
    })
  }

  #count(change: number, isSafe: boolean, socket: Socket): void {
    this.#waiting += change
    if (!isSafe) this.#waitingWrites.set(socket, (this.#waitingWrites.get(socket) ?? 0) + change)
  }
}
