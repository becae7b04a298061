/** The `HttpWire` adapter for `fetch`. */

import { abortSignalOf } from '../../../base/index.ts'
import { type HttpWire, isHandshakeFailure, WireError } from './wire.ts'

type Fetch = (url: string, init: RequestInit) => Promise<Response>

const CONNECT_FAILURES: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EMFILE',
  'UND_ERR_CONNECT_TIMEOUT',
])

export function fetchWire(send: Fetch = (url, init) => fetch(url, init)): HttpWire {
  // Some runtimes have no navigator.
  const { userAgent = '' }: { userAgent?: string } = Reflect.get(globalThis, 'navigator') ?? {}
  return {
    repeatsRequests: !userAgent.startsWith('Node.js'),
    isBrowser: userAgent.startsWith('Mozilla/'),
    isRequestScoped: userAgent === 'Cloudflare-Workers',
    afterTick: (run) => void Promise.resolve().then(run),
    async request({ endpoint, path, method, headers, body, signal }) {
      // workerd lacks `redirect: 'error'`.
      const init: RequestInit = { method, headers, signal: abortSignalOf(signal), redirect: 'manual' }
      if (body !== undefined) init.body = body as Uint8Array<ArrayBuffer>
      const response = await send(`${endpoint}${path}`, init).catch(throwWireError)
      const { status } = response
      if (response.type === 'opaqueredirect' || (status >= 300 && status < 400)) {
        await response.body?.cancel().catch(throwWireError)
        throw new WireError('unexpected redirect', true)
      }
      return {
        status,
        headers: Object.fromEntries(response.headers),
        body: chunksOf(response),
        hidesHeaders: response.type === 'cors',
      }
    },
    close() {
      // The runtime owns the connections of `fetch`.
    },
  }
}

async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  if (body === null) return
  const reader = body.getReader()
  for (;;) {
    const { done, value } = await reader.read().catch(throwWireError)
    if (done) return
    yield value
  }
}

/** Only the cause reveals whether a connection was established. Without one, the request may have been sent. */
function throwWireError(error: unknown): never {
  const { code, syscall, message }: { code?: string; syscall?: string; message?: string } = Object(Object(error).cause)
  const reason = String(code ?? message ?? 'fetch failed')
  // A host can also become unreachable on an established connection.
  const isConnectFailure = CONNECT_FAILURES.has(reason) && syscall !== 'read' && syscall !== 'write'
  throw new WireError(reason, !isConnectFailure && !isHandshakeFailure(reason), error)
}
