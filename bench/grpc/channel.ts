/** A gRPC client for one server. Calls share a connection, which is reopened after a failure. Nothing is retried. */
import { once } from 'node:events'
import type { HttpEndpoint } from '../http/index.ts'
import { OperatingError } from '../operating-error.ts'
import { encodeMessage, type Field, type Message } from './protobuf.ts'
import { type CallHandler, GrpcSession } from './session.ts'

export class GrpcChannel {
  readonly #endpoint: HttpEndpoint
  #session: GrpcSession | undefined

  constructor(endpoint: HttpEndpoint) {
    this.#endpoint = endpoint
  }

  /** Connects ahead of the first call, or rejects with the socket error. */
  async open(): Promise<void> {
    const { socket } = this.#usableSession()
    if (socket.connecting) await once(socket, 'connect')
  }

  /** Starts a call without a promise or a timer. The caller enforces its deadline with `abandon`. */
  start(path: string, request: readonly Field[], handler: CallHandler): void {
    this.#usableSession().call(path, encodeMessage(request), handler)
  }

  /** Rejects with an OperatingError that has the `code` described in `CallHandler`. */
  call(path: string, request: readonly Field[], timeoutMs = 60_000): Promise<Message> {
    let timer: NodeJS.Timeout | undefined
    return new Promise<Message>((resolve, reject) => {
      const handler: CallHandler = {
        responded: resolve,
        failed: (code) => reject(Object.assign(new OperatingError(`${path} failed with ${code}`), { code })),
      }
      timer = setTimeout(() => this.abandon(handler), timeoutMs)
      this.start(path, request, handler)
    }).finally(() => clearTimeout(timer))
  }

  abandon(handler: CallHandler): void {
    this.#session?.abandon(handler)
  }

  close(): void {
    this.#session?.close()
  }

  #usableSession(): GrpcSession {
    const previous = this.#session
    if (previous?.isUsable) return previous
    this.#session = new GrpcSession(this.#endpoint)
    previous?.close()
    return this.#session
  }
}
