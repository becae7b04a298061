/**
 * The `HttpWire` adapter for `node:http` and `node:https`. Unlike `fetch`, it accepts a private certificate authority
 * and client certificates, and sends paths without normalising them.
 */
import http from 'node:http'
import https from 'node:https'
import {
  type HttpWire,
  isHandshakeFailure,
  onAbort,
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
  readonly #plain = new http.Agent(KEEP_ALIVE)
  readonly #secure: https.Agent
  #isClosed = false

  constructor(tls: ClientTls = {}) {
    this.#secure = new https.Agent({ ...KEEP_ALIVE, ...tls })
  }

  request({ endpoint, path, method, headers, body, signal }: WireRequest): Promise<WireResponse> {
    if (this.#isClosed) return Promise.reject(new WireError('the client is closed', false))
    const url = new URL(endpoint)
    const isTls = url.protocol === 'https:'
    let isConnected = false
    return new Promise<WireResponse>((resolve, reject) => {
      const outgoing = (isTls ? https : http).request(url, {
        method,
        path: url.pathname === '/' ? path : url.pathname + path,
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
        const fields = Object.entries(incoming.headers).map(([name, value]) => [name, String(value)])
        resolve({ status: incoming.statusCode ?? 0, headers: Object.fromEntries(fields), body: chunksOf(incoming) })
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

  close(): void {
    this.#isClosed = true
    this.#plain.destroy()
    this.#secure.destroy()
  }
}

async function* chunksOf(incoming: http.IncomingMessage): AsyncGenerator<Uint8Array> {
  try {
    yield* incoming
  } catch (error) {
    throw wireError(error, true)
  }
}

/** In TLS 1.3, a server rejects the client's certificate only after the client considers itself connected. */
function wireError(error: unknown, isConnected: boolean): WireError {
  const { message, code = message } = error as NodeJS.ErrnoException
  return new WireError(code, isConnected && !isHandshakeFailure(code), error)
}
