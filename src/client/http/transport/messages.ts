/** The requests, responses and errors of `HttpTransport`. */

/** A gateway responds at the request's deadline. Waiting this much longer yields its definite outcome. */
export const GRACE_MS = 1_000

export interface HttpRequest {
  readonly method: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>> | undefined
  readonly body?: Uint8Array | undefined
  /** A write is resent only if it certainly had no effect. Other requests may go to several gateways at once. */
  readonly isWrite: boolean
  /** Includes the time spent waiting for a connection. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** Ends a pending write, with an unknown outcome, if its gateway is in one of these states and another is ready. */
  readonly abandonIf?: readonly Unhealthy[]
  /** Classifies a 2xx response that can contain failures, such as that of a batch. */
  readonly classify?: (response: HttpResponse) => Verdict
}

export type Unhealthy = 'not-ready' | 'unresponsive'

/**
 * - `served`: the gateway handled the request, possibly with an error that any gateway would return.
 * - `rejected`: the gateway was unavailable, and the request certainly had no effect.
 * - `failed`: the gateway was unavailable, and the request may have had an effect.
 */
export type Verdict = 'served' | 'rejected' | 'failed'

/** Whether the status indicates an overloaded or isolated gateway, or a proxy that cannot reach one. */
export function isUnavailable(status: unknown): boolean {
  return status === 429 || status === 502 || status === 503 || status === 504
}

/** A completely received response. */
export class HttpResponse {
  readonly endpoint: string
  readonly status: number
  /** Names are lower-case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: Uint8Array
  #json: unknown

  constructor(endpoint: string, status: number, headers: HttpResponse['headers'], body: Uint8Array) {
    this.endpoint = endpoint
    this.status = status
    this.headers = headers
    this.body = body
  }

  get ok(): boolean {
    return this.status >= 200 && this.status < 300
  }

  /** The body as a JSON object, or undefined if it is not one. */
  get json(): Readonly<Record<string, unknown>> | undefined {
    try {
      this.#json ??= JSON.parse(new TextDecoder().decode(this.body))
    } catch {
      // Proxies and captive portals respond with HTML.
      return undefined
    }
    return typeof this.#json === 'object' && this.#json !== null ? (this.#json as Record<string, unknown>) : undefined
  }
}

export interface FailedAttempt {
  readonly endpoint: string
  /** A system error code or a short phrase. */
  readonly reason: string
  readonly isTimeout: boolean
  readonly maybeSent: boolean
  readonly cause?: unknown
}

/** No gateway returned a complete response. */
export class NoResponseError extends Error {
  readonly code: 'ABORTED' | 'CLOSED' | 'TIMEOUT' | 'UNAVAILABLE'
  readonly outcome: 'none' | 'unknown'
  /** Empty if the request ended before it got a connection. */
  readonly attempts: readonly FailedAttempt[]

  constructor(code: NoResponseError['code'], outcome: NoResponseError['outcome'], attempts: readonly FailedAttempt[]) {
    const tried = attempts.map(({ endpoint, reason }) => `${endpoint} (${reason})`).join(', ')
    const unsent = `the request ${code === 'TIMEOUT' ? 'timed out' : 'was cancelled'} before it could be sent`
    super(tried === '' ? unsent : `no response from ${tried}`, { cause: attempts.at(-1)?.cause })
    this.code = code
    this.outcome = outcome
    this.attempts = attempts
  }
}

/** A request for an event stream received an error response. */
export class StreamRejectedError extends Error {
  readonly response: HttpResponse

  constructor(response: HttpResponse) {
    super(`${response.endpoint} responded with status ${response.status}`)
    this.response = response
  }
}
