/**
 * The adapter for a request parsed by Node's HTTP server. It supplies what a web-standard `Request` lacks: the raw
 * target, `Expect: 100-continue` and the socket. Without a `builder`, as on the fast path, it also writes the response.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { bytesToLatin1 } from '../../base/index.ts'
import { BodyBuffer, type BodySink } from './body.ts'
import {
  type ConnectionAdapter,
  JOINED_BYTES_MAX,
  type ResponseBody,
  type ResponseStream,
} from './connection-adapter.ts'
import { DirectStream } from './direct-stream.ts'
import type { ResponseBuilder } from './response-builder.ts'
import type { UnreadResponses } from './unread-responses.ts'

export class NodeAdapter implements ConnectionAdapter {
  readonly method: string
  readonly url: string
  readonly headers: IncomingHttpHeaders
  readonly socket: Socket
  readonly expectsContinue: boolean
  readonly #incoming: IncomingMessage
  readonly #outgoing: ServerResponse
  readonly #unread: UnreadResponses
  readonly #builder: ResponseBuilder | undefined

  constructor(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    expectsContinue: boolean,
    unread: UnreadResponses,
    builder: ResponseBuilder | undefined,
  ) {
    this.#builder = builder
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
    const body = new BodyBuffer(declaredBytes)
    this.#incoming.on('data', (chunk: Buffer) => {
      if (!sink.takeBytes(chunk.length)) return
      body.append(chunk)
      if (body.bytes.length === declaredBytes) sink.endBody(body.bytes)
    })
    if (declaredBytes === undefined) this.#incoming.on('end', () => sink.endBody(body.bytes))
  }

  send(status: number, headers: string[], body: ResponseBody | undefined, isLast: boolean): void {
    if (isLast) headers.push('Connection', 'close')
    if (this.#builder !== undefined) {
      this.#builder.send(status, headers, body)
      return
    }
    const outgoing = this.#outgoing.writeHead(status, headers)
    if (body === undefined) {
      outgoing.end()
      return
    }
    if (typeof body === 'string') outgoing.end(body, 'latin1')
    else if (body.length > JOINED_BYTES_MAX) outgoing.end(body)
    else outgoing.end(bytesToLatin1(body), 'latin1')
    this.#unread.note(outgoing, this.socket)
  }

  stream(headers: string[], isLast: boolean): ResponseStream {
    if (isLast) headers.push('Connection', 'close')
    if (this.#builder !== undefined) return this.#builder.stream(headers)
    const outgoing = this.#outgoing.writeHead(200, headers)
    outgoing.flushHeaders()
    return new DirectStream(outgoing, { write: (chunk) => outgoing.write(chunk), end: () => outgoing.end() })
  }

  whenClosed(run: () => void): void {
    this.#outgoing.once('close', run)
  }

  abandon(): void {
    this.#builder?.abandon()
  }
}
