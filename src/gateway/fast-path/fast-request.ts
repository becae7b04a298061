/** The adapter for a fully received fast-path request. */
import type { Socket } from 'node:net'
import type { BodySink } from '../http/body.ts'
import type { ConnectionAdapter, ResponseBody, ResponseStream } from '../http/connection-adapter.ts'
import type { RequestHead } from './request-head.ts'

export type Responder = Pick<ConnectionAdapter, 'send' | 'stream' | 'whenClosed'> & { readonly socket: Socket }

export class FastRequest implements ConnectionAdapter {
  readonly #connection: Responder
  readonly #head: RequestHead
  readonly #bytes: Buffer

  /** `bytes` are the head and the body, and nothing else. */
  constructor(connection: Responder, head: RequestHead, bytes: Buffer) {
    this.#connection = connection
    this.#head = head
    this.#bytes = bytes
  }

  get method(): string {
    return this.#head.method
  }

  get url(): string {
    return this.#head.url
  }

  get headers(): ConnectionAdapter['headers'] {
    return this.#head.section.headers
  }

  get socket(): Socket {
    return this.#connection.socket
  }

  get expectsContinue(): boolean {
    return false
  }

  get isComplete(): boolean {
    return true
  }

  get isAbandoned(): boolean {
    return this.socket.destroyed
  }

  get body(): Buffer {
    return this.#bytes.subarray(this.#head.bytes)
  }

  readBody(_declaredBytes: number | undefined, sink: BodySink): void {
    if (sink.takeBytes(this.#head.section.bodyBytes)) sink.endBody(this.body)
  }

  send(status: number, headers: string[], body: ResponseBody | undefined, isLast: boolean): void {
    this.#connection.send(status, headers, body, isLast || this.#head.section.isLast)
  }

  stream(headers: string[], isLast: boolean): ResponseStream {
    return this.#connection.stream(headers, isLast || this.#head.section.isLast)
  }

  whenClosed(run: () => void): void {
    this.#connection.whenClosed(run)
  }
}
