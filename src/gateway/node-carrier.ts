/** The carrier for a request parsed by Node's HTTP server. */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import { bytesToLatin1, type Clock } from '../base/index.ts'
import { type BodySink, collectBody } from './body.ts'
import { type Carrier, JOINED_BYTES_MAX, type ResponseBody, type ResponseStream } from './carrier.ts'
import type { UnreadAnswers } from './unread-answers.ts'

export class NodeCarrier implements Carrier {
  readonly method: string
  readonly url: string
  readonly headers: IncomingHttpHeaders
  readonly socket: Socket
  readonly expectsContinue: boolean
  readonly #incoming: IncomingMessage
  readonly #outgoing: ServerResponse
  readonly #unread: UnreadAnswers

  constructor(incoming: IncomingMessage, outgoing: ServerResponse, expectsContinue: boolean, unread: UnreadAnswers) {
    this.method = incoming.method ?? 'GET'
    this.url = incoming.url ?? '/'
    this.headers = incoming.headers
    this.socket = incoming.socket
    this.expectsContinue = expectsContinue
    this.#incoming = incoming
    this.#outgoing = outgoing
    this.#unread = unread
  }

  get isComplete(): boolean {
    return this.#incoming.complete
  }

  get isAbandoned(): boolean {
    return this.#outgoing.destroyed || this.socket.destroyed
  }

  readBody(declaredBytes: number | undefined, sink: BodySink): void {
    if (this.expectsContinue) this.#outgoing.writeContinue()
    collectBody(this.#incoming, declaredBytes, sink)
  }

  send(status: number, headers: string[], body: ResponseBody | undefined, isLast: boolean): void {
    const outgoing = this.#writeHead(status, headers, isLast)
    if (body === undefined) {
      outgoing.end()
      return
    }
    if (typeof body === 'string') outgoing.end(body, 'latin1')
    else if (body.length > JOINED_BYTES_MAX) outgoing.end(body)
    else outgoing.end(bytesToLatin1(body), 'latin1')
    this.#unread.note(outgoing, this.socket)
  }

  stream(status: number, headers: string[], isLast: boolean): ResponseStream {
    return new NodeStream(this.#writeHead(status, headers, isLast))
  }

  whenClosed(run: () => void): void {
    this.#outgoing.once('close', run)
  }

  /** Calls `run` when the response has been handed to the connection. */
  whenFinished(run: () => void): void {
    this.#outgoing.once('finish', run)
  }

  #writeHead(status: number, headers: string[], isLast: boolean): ServerResponse {
    if (isLast) headers.push('Connection', 'close')
    return this.#outgoing.writeHead(status, headers)
  }
}

class NodeStream implements ResponseStream {
  readonly #outgoing: ServerResponse
  /** Chunked encoding is done here, because Node makes four socket writes per chunk. */
  readonly #cutsChunks: boolean
  #hasHeadLeft = false

  constructor(outgoing: ServerResponse) {
    this.#outgoing = outgoing
    this.#cutsChunks = outgoing.chunkedEncoding
    outgoing.chunkedEncoding = false
  }

  get status(): number {
    return this.#outgoing.statusCode
  }

  /**
   * Bypasses the per-write overhead of Node's response where possible. A response without a socket is still queued
   * behind earlier ones.
   */
  get #sink(): Writable {
    return (this.#hasHeadLeft ? this.#outgoing.socket : null) ?? this.#outgoing
  }

  write(text: string): boolean {
    // An empty chunk would terminate the stream.
    const chunk = this.#cutsChunks && text !== '' ? `${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n` : text
    const sink = this.#sink
    this.#hasHeadLeft = true
    return sink.write(chunk)
  }

  drained(clock: Clock, stallMsMax: number): Promise<boolean> {
    return new Promise((resolve) => {
      const sink = this.#sink
      const stalled = clock.after(stallMsMax, () => this.#outgoing.destroy())
      const settle = (): void => {
        stalled.cancel()
        sink.off('drain', settle)
        sink.off('close', settle)
        resolve(!sink.destroyed)
      }
      sink.on('drain', settle)
      sink.on('close', settle)
    })
  }

  end(): void {
    if (this.#cutsChunks) this.#outgoing.end('0\r\n\r\n')
    else this.#outgoing.end()
  }
}
