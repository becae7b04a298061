/** The port for one HTTP exchange. Its adapters are `fetchWire` and, in `src/client/http/node/`, `NodeWire`. */
import type { CancelSignal } from '../../../base/index.ts'

export interface HttpWire {
  /** Whether the runtime silently resends a request if its connection closes before the response. */
  readonly repeatsRequests: boolean
  /** A browser allows few connections per host, and applies CORS. */
  readonly isBrowser: boolean
  /** Whether timers and connections end with the incoming request that created them, as in workerd. */
  readonly isRequestScoped: boolean
  /** Runs after the calls of the current tick have been made. */
  afterTick(run: () => void): void
  /** Resolves when the response headers arrive. Both this promise and the body reject with `WireError`. */
  request(request: WireRequest): Promise<WireResponse>
  /** With `finish`, only idle connections are closed, and the calls that were already made still complete. */
  close(requests: 'abort' | 'finish'): void
}

export interface WireRequest {
  /** The gateway's base URL, without a trailing slash. */
  readonly endpoint: string
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array | undefined
  /** Aborts the exchange, including the response body. */
  readonly signal: CancelSignal
}

export interface WireResponse {
  readonly status: number
  /** Names are lower-case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: AsyncIterable<Uint8Array>
  /** Set for a cross-origin response in a browser. */
  readonly hidesHeaders?: boolean
}

export class WireError extends Error {
  /** False only if the server certainly has not processed the request. */
  readonly maybeSent: boolean

  /** `reason` is a system error code such as `ECONNREFUSED`, if there is one. */
  constructor(reason: string, maybeSent: boolean, cause?: unknown) {
    super(reason, { cause })
    this.maybeSent = maybeSent
  }
}

/** Certificate verification failures on either side. Other TLS errors can also occur after the request was sent. */
const HANDSHAKE_FAILURE =
  /^(CERT_|UNABLE_TO_|ERR_TLS_CERT_|INVALID_(CA|PURPOSE)$)|SELF_SIGNED_CERT|_ALERT_(.{0,32}CERTIFICATE|UNKNOWN_CA)/

export function isHandshakeFailure(code: string): boolean {
  return HANDSHAKE_FAILURE.test(code)
}

/** Whether no trusted certificate authority has signed the server's certificate. */
export function isUntrusted(code: string): boolean {
  return /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER_CERT|VERIFY_LEAF_SIGNATURE)|^CERT_SIGNATURE_FAILURE$/.test(code)
}

/** Runtimes report an invalid header like a failed connection, and some print its value. */
export function isSendableToken(token: string): boolean {
  return /^[\t -~\x80-\xff]*$/.test(token.trim())
}
