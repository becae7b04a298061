/** The adapter for a web-standard `Request` from an application that has mounted the gateway. It has no socket. */

import { isBytes } from '../../base/index.ts'
import { invalidArgument } from '../failures.ts'
import { BodyBuffer, type BodySink } from './body.ts'
import type { ConnectionAdapter, ResponseBody, ResponseStream } from './connection-adapter.ts'
import { ResponseBuilder } from './response-builder.ts'

export class MountedAdapter implements ConnectionAdapter {
  readonly method: string
  readonly url: string
  readonly headers: ConnectionAdapter['headers']
  readonly hasBody: boolean
  readonly socket = undefined
  readonly expectsContinue = false
  /** The application's server disposes of an unread body. */
  readonly isComplete = true
  readonly builder = new ResponseBuilder(() => this.disconnect())
  readonly #request: Request
  /** The request's signal misses a connection that closed while the application's middleware ran. */
  readonly #connection: { readonly destroyed?: boolean } | undefined
  readonly #isConsumed: boolean
  #isDisconnected = false
  #whenClosed: (() => void) | undefined

  constructor(request: Request, bindings: unknown) {
    // Hono's Node server presents a consumed Node stream as an empty body, unless the platform has kept it as `rawBody`.
    const { readableDidRead, rawBody, socket } = Object(Object(bindings).incoming)
    this.#connection = socket
    this.#isConsumed = readableDidRead === true && !(rawBody instanceof Buffer)
    const { host, pathname, search } = new URL(request.url)
    this.method = request.method
    this.url = pathname + search
    // HTTP/2 has no Host header.
    this.headers = { host, ...Object.fromEntries(request.headers) }
    this.hasBody = request.method !== 'GET' && request.method !== 'HEAD'
    this.#request = request
  }

  get isAbandoned(): boolean {
    return this.#isDisconnected || this.#request.signal.aborted || this.#connection?.destroyed === true
  }

  readBody(declaredBytes: number | undefined, sink: BodySink): void {
    this.#read(declaredBytes ?? 0, sink).catch(() =>
      sink.failBody(
        invalidArgument(
          'the request body is incomplete, or was already read by a middleware',
          'Mount the gateway before any body parser.',
        ),
      ),
    )
  }

  async #read(declaredBytes: number, sink: BodySink): Promise<void> {
    if (this.#request.bodyUsed) throw new Error('the body was consumed')
    const body = new BodyBuffer(declaredBytes)
    // Cancelling the stream could close the connection before the client has received the rejection.
    for await (const chunk of this.#request.body?.values({ preventCancel: true }) ?? []) {
      if (!sink.takeBytes(chunk.length)) return
      body.append(Buffer.from(chunk))
    }
    if (body.bytes.length < declaredBytes) throw new Error('the body was truncated')
    if (this.#isConsumed && body.bytes.length === 0) throw new Error('the body was consumed')
    sink.endBody(body.bytes)
  }

  send(status: number, headers: string[], body: ResponseBody | undefined): void {
    // A value may alias the store's memory, which the application must not be able to modify.
    this.builder.send(status, headers, isBytes(body) ? new Uint8Array(body) : body)
  }

  stream(headers: string[]): ResponseStream {
    return this.builder.stream(headers)
  }

  whenClosed(run: () => void): void {
    this.#whenClosed = run
    this.#request.signal.addEventListener('abort', run, { once: true })
  }

  abandon(): void {
    this.builder.abandon()
    this.builder.breakOff()
  }

  disconnect(): void {
    this.#isDisconnected = true
    this.builder.breakOff()
    this.#whenClosed?.()
  }
}
