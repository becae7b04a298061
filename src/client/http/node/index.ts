/**
 * The `HttpWire` adapter for `node:http` and `node:https`. Unlike `fetch`, it accepts a private certificate authority
 * and client certificates, and sends paths without normalising them.
 */
import http from 'node:http'
import https from 'node:https'
import { setImmediate } from 'node:timers'
import { urlToHttpOptions } from 'node:url'
import { onAbort } from '../../../base/index.ts'
import {
  type HttpWire,
  isHandshakeFailure,
  WireError,
  type WireRequest,
  type WireResponse,
} from '../transport/index.ts'

/** Certificates and keys in PEM format. Without `ca`, Node's certificate authorities are trusted. */
export interface ClientTls {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
  readonly rejectUnauthorized?: boolean
}

/** Idle connections are closed before the server closes them, since that race gives a write an unknown outcome. */
const KEEP_ALIVE = { keepAlive: true, timeout: 4_000 }

export class NodeWire implements HttpWire {
  /** Bun and Deno implement `node:http` with their own clients. */
  readonly repeatsRequests = process.versions.bun !== undefined || process.versions.deno !== undefined
  readonly isBrowser = false
  readonly isRequestScoped = false
  readonly #plain = new http.Agent(KEEP_ALIVE)
  readonly #secure: https.Agent
  readonly #targets = new Map<string, http.RequestOptions>()
  #isClosed = false

  constructor(tls: ClientTls = {}) {
    this.#secure = new https.Agent({ ...KEEP_ALIVE, ...tls })
  }

  afterTick(run: () => void): void {
    setImmediate(run)
  }

  request({ endpoint, path, method, headers, body, signal }: WireRequest): Promise<WireResponse> {
    if (this.#isClosed) return Promise.reject(new WireError('the client is closed', false))
    const { protocol, hostname, port, auth, path: base } = this.#targetOf(endpoint)
    const isTls = protocol === 'https:'
    let isConnected = false
    return new Promise<WireResponse>((resolve, reject) => {
      const outgoing = (isTls ? https : http).request({
        hostname,
        port,
        auth,
        method,
        path: base === '/' ? path : base + path,
        headers: body === undefined ? headers : { 'content-length': body.length, ...headers },
        agent: isTls ? this.#secure : this.#plain,
      })
      outgoing.on('socket', (socket) => {
        isConnected = outgoing.reusedSocket
        if (isConnected) return
        socket.once(isTls ? 'secureConnect' : 'connect', () => {
          isConnected = true
        })
      })
      outgoing.on('error', reject)
      outgoing.on('response', (incoming) => {
        // Node makes a list only of `set-cookie`, which no caller reads.
        const fields = incoming.headers as WireResponse['headers']
        resolve({ status: incoming.statusCode ?? 0, headers: fields, body: new BodyReader(incoming) })
      })
      outgoing.on(
        'close',
        onAbort(signal, () => outgoing.destroy()),
      )
      outgoing.end(body)
    }).catch((error: unknown) => {
      throw wireError(error, isConnected)
    })
  }

  #targetOf(endpoint: string): http.RequestOptions {
    const target = this.#targets.get(endpoint) ?? urlToHttpOptions(new URL(endpoint))
    this.#targets.set(endpoint, target)
    return target
  }

  close(requests: 'abort' | 'finish'): void {
    this.#isClosed = requests === 'abort'
    for (const agent of [this.#plain, this.#secure]) {
      agent.maxFreeSockets = 0
      if (this.#isClosed) agent.destroy()
      else for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy()
    }
  }
}

/** Cheaper than the stream's own iterator. A consumer that stops early must abort the request. */
class BodyReader implements AsyncIterableIterator<Uint8Array> {
  readonly #incoming: http.IncomingMessage
  #wake: (() => void) | undefined

  constructor(incoming: http.IncomingMessage) {
    this.#incoming = incoming
    const wake = (): void => this.#wake?.()
    incoming.on('readable', wake).on('error', wake).on('close', wake)
  }

  async next(): Promise<IteratorResult<Uint8Array>> {
    const incoming = this.#incoming
    for (;;) {
      const value = incoming.read()
      if (value !== null) return { done: false, value }
      if (incoming.complete && incoming.readableLength === 0) return { done: true, value: undefined }
      if (incoming.destroyed) throw wireError(incoming.errored ?? new Error('the connection was closed'), true)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }

  [Symbol.asyncIterator](): this {
    return this
  }
}

/** In TLS 1.3, a server rejects the client's certificate only after the client considers itself connected. */
function wireError(error: unknown, isConnected: boolean): WireError {
  const { message, code = message } = error as NodeJS.ErrnoException
  return new WireError(code, isConnected && !isHandshakeFailure(code), error)
}
