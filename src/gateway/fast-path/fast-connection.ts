/**
 * Serves ordinary requests, one at a time. On any other input the connection is handed permanently to Node's server
 * with its unconsumed bytes, always at a request boundary. States: idle -> (gathering) -> serving -> idle, and any
 * state -> leaving -> gone.
 */
import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { bytesToLatin1, type Clock, EMPTY_BYTES, type Timer } from '../../base/index.ts'
import {
  type ConnectionAdapter,
  JOINED_BYTES_MAX,
  type ResponseBody,
  type ResponseStream,
} from '../http/connection-adapter.ts'
import { DirectStream } from '../http/direct-stream.ts'
import type { UnreadResponses } from '../http/unread-responses.ts'
import type { GatewayLimits } from '../options.ts'
import { FastRequest, type Responder } from './fast-request.ts'
import { HeadRecogniser, REQUEST_BYTES_MAX } from './request-head.ts'
import type { ResponseHeads } from './response-head.ts'

/** Many clients write the head and body separately. Slower or more fragmented bodies go to Node's server. */
const GATHER_MS_MAX = 20
const PIECES_MAX = 32
/** As Node does: a client that relies on the announced time must not meet a closing connection. */
const KEEP_ALIVE_GRACE_MS = 1_000

/** What the connections of one gateway share. */
export interface ConnectionHost {
  readonly clock: Clock
  readonly limits: Pick<GatewayLimits, 'keepAliveMs'>
  readonly heads: ResponseHeads
  readonly unread: UnreadResponses
  /**
   * Undefined if the fast path is disabled. Connections then wait here only for their first byte, because Node would
   * apply its header timeout to one that is merely idle.
   */
  readonly serve: ((request: ConnectionAdapter) => void) | undefined
  /** Node's server takes the socket as if it had just been accepted. */
  handOver(socket: Socket): void
  forget(connection: FastConnection): void
}

export class FastConnection implements Responder {
  readonly socket: Socket
  readonly #host: ConnectionHost
  #state: 'idle' | 'gathering' | 'serving' | 'leaving' | 'gone' = 'idle'
  /** Unconsumed input, oldest first. Invariant: empty while idle. */
  #kept: Buffer[] = []
  #keptBytes = 0
  /** The size of the request that is being gathered. */
  #wantedBytes = 0
  readonly #recogniser = new HeadRecogniser()
  #whenClosed: (() => void) | undefined
  #gatherTimer: Timer | undefined
  #idleTimer: Timer | undefined
  #idleSinceMs = 0
  /** The last advertised keep-alive timeout. */
  #keepAliveMs = 0

  constructor(socket: Socket, host: ConnectionHost) {
    this.socket = socket
    this.#host = host
    for (const [event, listener] of this.#listeners) socket.on(event, listener)
    this.#becomeIdle()
  }

  readonly #listeners: readonly (readonly [string, (bytes: Buffer) => void])[] = [
    ['data', (bytes) => this.#receive(bytes)],
    ['end', () => this.#ended()],
    ['error', () => this.socket.destroy()],
    ['timeout', () => this.socket.destroy()],
    ['close', () => this.#release()],
  ]

  get isIdle(): boolean {
    return this.#state === 'idle'
  }

  whenClosed(run: () => void): void {
    this.#whenClosed = run
  }

  send(status: number, headers: string[], body: ResponseBody | undefined, isLast: boolean): void {
    const { socket } = this
    this.#whenClosed = undefined
    if (!socket.writable) return
    const head = this.#host.heads.write(status, headers, isLast ? undefined : this.#host.limits.keepAliveMs)
    if ((body !== undefined && body.length > JOINED_BYTES_MAX) || socket.writableNeedDrain) {
      this.#sendAndWait(head, body ?? EMPTY_BYTES, isLast)
      return
    }
    socket.write(body === undefined ? head : head + (typeof body === 'string' ? body : bytesToLatin1(body)), 'latin1')
    this.#sent(isLast)
  }

  /**
   * For large responses and slow readers. Until it is flushed, the response counts as unread and blocks the next
   * request.
   */
  #sendAndWait(head: string, body: ResponseBody, isLast: boolean): void {
    const { socket } = this
    const response = Object.assign(new EventEmitter(), { writableLength: 0, destroyed: false })
    socket.cork()
    socket.write(head, 'latin1')
    socket.write(body, () => {
      response.emit('close')
      if (socket.writable) this.#sent(isLast)
    })
    socket.uncork()
    response.writableLength = socket.writableLength
    this.#host.unread.note(response, socket)
  }

  /** Uses chunked transfer coding, so the response must have a body. */
  stream(headers: string[], isLast: boolean): ResponseStream {
    const { socket } = this
    headers.push('Transfer-Encoding', 'chunked')
    socket.write(this.#host.heads.write(200, headers, isLast ? undefined : this.#host.limits.keepAliveMs), 'latin1')
    return new DirectStream(socket, {
      write: (chunk) => {
        if (chunk.length === 0) return true
        const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk
        socket.cork()
        socket.write(`${bytes.length.toString(16)}\r\n`)
        socket.write(bytes)
        const hasRoom = socket.write('\r\n')
        socket.uncork()
        return hasRoom
      },
      end: () => {
        this.#whenClosed = undefined
        if (socket.writable) this.#sendAndWait('', '0\r\n\r\n', isLast)
      },
    })
  }

  #sent(isLast: boolean): void {
    if (isLast) this.socket.destroySoon()
    else if (this.#keptBytes > 0) this.#leave()
    else this.#becomeIdle()
  }

  #receive(bytes: Buffer): void {
    if (this.#state === 'idle') {
      this.#begin(bytes)
      return
    }
    this.#keep(bytes)
    const isFull = this.#kept.length >= PIECES_MAX || this.#keptBytes >= REQUEST_BYTES_MAX
    if (this.#state === 'serving' && isFull) this.socket.pause()
    if (this.#state !== 'gathering' || (!isFull && this.#keptBytes < this.#wantedBytes)) return
    this.#gatherTimer?.cancel()
    if (this.#keptBytes === this.#wantedBytes) this.#begin(this.#takeKept())
    else this.#leave()
  }

  /** `bytes` must start at a request boundary. */
  #begin(bytes: Buffer): void {
    const head = this.#host.serve && this.#recogniser.recognise(bytes)
    const wantedBytes = head === undefined ? 0 : head.bytes + head.section.bodyBytes
    if (head !== undefined && wantedBytes === bytes.length) {
      this.#state = 'serving'
      this.#host.serve?.(new FastRequest(this, head, bytes))
      return
    }
    this.#keep(bytes)
    if (wantedBytes < bytes.length || wantedBytes > REQUEST_BYTES_MAX) {
      this.#leave()
      return
    }
    this.#state = 'gathering'
    this.#wantedBytes = wantedBytes
    this.#gatherTimer = this.#host.clock.after(GATHER_MS_MAX, () => this.#leave())
  }

  #keep(bytes: Buffer): void {
    this.#kept.push(bytes)
    this.#keptBytes += bytes.length
  }

  #takeKept(): Buffer {
    const bytes = Buffer.concat(this.#kept)
    this.#kept = []
    this.#keptBytes = 0
    return bytes
  }

  #becomeIdle(): void {
    const { clock, limits } = this.#host
    this.#state = 'idle'
    this.#idleSinceMs = clock.nowMs()
    if (this.#idleTimer !== undefined && this.#keepAliveMs === limits.keepAliveMs) return
    this.#keepAliveMs = limits.keepAliveMs
    this.#closeIfStale()
  }

  /** One timer serves many requests, and recomputes the remaining time when it fires. */
  #closeIfStale(): void {
    this.#idleTimer?.cancel()
    this.#idleTimer = undefined
    if (this.#state !== 'idle') return
    const { clock } = this.#host
    const leftMs = this.#idleSinceMs + this.#keepAliveMs + KEEP_ALIVE_GRACE_MS - clock.nowMs()
    if (leftMs <= 0) this.socket.destroy()
    else this.#idleTimer = clock.after(leftMs, () => this.#closeIfStale())
  }

  /**
   * Node's server reads from the underlying handle, so the stream must be empty and waiting at handover. Otherwise
   * bytes could be reordered, or read while the server is paused. That holds one turn after resuming.
   */
  #leave(): void {
    this.#state = 'leaving'
    this.socket.resume()
    this.#host.clock.soon(() => this.#handOver())
  }

  #handOver(): void {
    const { socket } = this
    if (this.#state === 'gone' || socket.destroyed) return
    for (const [event, listener] of this.#listeners) socket.off(event, listener)
    this.#release()
    this.#host.handOver(socket)
    socket.emit('data', this.#takeKept())
  }

  /** A half-close ends the connection, as in Node's server. Unconsumed bytes are passed to that server first. */
  #ended(): void {
    if (this.#state === 'gathering' || this.#state === 'leaving') {
      this.#handOver()
      if (!this.socket.destroyed) this.socket.emit('end')
    } else this.socket.end()
  }

  #release(): void {
    this.#state = 'gone'
    this.#idleTimer?.cancel()
    this.#gatherTimer?.cancel()
    this.#host.forget(this)
    this.#whenClosed?.()
  }
}
