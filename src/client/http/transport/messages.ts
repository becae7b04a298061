/** The requests, responses and errors of `HttpTransport`. */

import type { CancelSignal } from '../../../base/index.ts'
import { ATTACHED_HEAD_BYTES, joinChunks } from '../../../protocol/calls/index.ts'
import { isUntrusted, type WireResponse } from './wire.ts'

/** A gateway responds at the request's deadline. Waiting this much longer yields its definite outcome. */
export const GRACE_MS = 1_000

/** With less time left, resending a rejected write would mostly turn a definite failure into an unknown outcome. */
export const RESEND_MS_MIN = 250
const OUTCOMES: readonly unknown[] = ['none', 'applied', 'unknown']
const textDecoder = new TextDecoder()

export interface PreparedAttempt {
  readonly body: Uint8Array
  consume(endpoint: string, response: WireResponse): Promise<HttpResponse>
}

export interface HttpRequest {
  readonly method: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>> | undefined
  readonly body?: Uint8Array | undefined
  /** A write is resent only if it certainly had no effect. Other requests may go to several gateways at once. */
  readonly isWrite: boolean
  /** Includes the time spent waiting for a connection. */
  readonly timeoutMs: number
  /** Set if a timeout is held against the gateway, and no caller waits. Pauses of this process then extend it. */
  readonly excludesPauses?: boolean
  readonly signal?: CancelSignal | undefined
  /** A healthy gateway to try first. Serving the request does not make it the preferred one. */
  readonly firstEndpoint?: string | undefined
  /** Ends a pending write, with an unknown outcome, if its gateway is in one of these states and another is ready. */
  readonly abandonIf?: readonly Unhealthy[]
  /**
   * Set if a proxy may reject the route. The response to a write cannot prove that, so an endpoint's first write
   * follows a probe: the same request without a body, which must have no effect.
   */
  readonly probesRoute?: boolean | undefined
  /** Pads the probe with zeros, which tests a proxy's body limit. Each larger size needs another probe. */
  readonly probeBytes?: number
  /** Classifies a 2xx response that can contain failures, such as that of a batch. */
  readonly classify?: ((response: HttpResponse) => Verdict) | undefined
  /** The shortest timeout of the calls in the request, which determines when it is hedged. */
  readonly urgentMs?: number
  /** Receives the successful response of a hedged attempt that has lost, to release what it has created. */
  readonly undo?: (response: HttpResponse) => void
  /** Builds the body for each attempt, and reads its response as it arrives. */
  readonly prepare?: (endpoint: string) => PreparedAttempt
}

export type Unhealthy = 'not-ready' | 'unresponsive'

/**
 * - `served`: the gateway handled the request, possibly with an error that any gateway would return.
 * - `rejected`: the gateway was unavailable, and the request certainly had no effect.
 * - `failed`: the gateway was unavailable, and the request may have had an effect.
 * - `undecided`: the request is complete, but does not show that the gateway is healthy.
 */
export type Verdict = 'served' | 'rejected' | 'failed' | 'undecided'

export function verdictOf({ classify }: HttpRequest, attempt: HttpResponse | FailedAttempt): Verdict {
  if (!(attempt instanceof HttpResponse)) return attempt.maybeSent ? 'failed' : 'rejected'
  if (attempt.ok) return attempt.isVerified ? (classify?.(attempt) ?? 'served') : 'failed'
  if (!isUnavailable(attempt.status)) return 'served'
  return attempt.hadNoEffect ? 'rejected' : 'failed'
}

/** Whether the response is that of a gateway, proxy or middleware that does not accept the route. */
export function isRouteRejection({ status, problem }: HttpResponse): boolean {
  return problem === undefined ? [403, 404, 405, 415].includes(status) : problem.code === 'ROUTE_NOT_FOUND'
}

/** Whether the response is that of a proxy or middleware whose body limit was exceeded. */
export function isBodyRejection({ status, problem }: HttpResponse): boolean {
  return status === 413 && problem === undefined
}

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
  /** Whether the headers show that a gateway sent it. An error is identified by `problem` instead. */
  readonly isVerified: boolean
  #json: unknown
  #outcome: 'none' | 'unknown' | undefined

  constructor(
    endpoint: string,
    status: number,
    headers: HttpResponse['headers'],
    body: Uint8Array,
    isVerified: boolean,
  ) {
    this.isVerified = isVerified
    this.endpoint = endpoint
    this.status = status
    this.headers = headers
    this.body = body
  }

  get ok(): boolean {
    return this.status >= 200 && this.status < 300
  }

  /** The problem document of a gateway. Undefined for the errors of proxies and middleware. */
  get problem(): Readonly<Record<string, unknown>> | undefined {
    const json = this.ok ? undefined : this.json
    if (typeof json?.code !== 'string' || !OUTCOMES.includes(json.outcome)) return undefined
    // A proxy keeps its own status when it uses a gateway's response as its error page.
    return (json.status ?? this.status) === this.status ? json : undefined
  }

  /** Whether a write with this response certainly had no effect. No status from a proxy proves that. */
  get hadNoEffect(): boolean {
    return (this.#outcome ?? this.problem?.outcome) === 'none'
  }

  /** Overrides what the response says about the outcome of a write. */
  withOutcome(outcome: 'none' | 'unknown'): HttpResponse {
    const copy = new HttpResponse(this.endpoint, this.status, this.headers, this.body, this.isVerified)
    copy.#outcome = outcome
    return copy
  }

  unverified(): HttpResponse {
    return new HttpResponse(this.endpoint, this.status, this.headers, this.body, false)
  }

  /** The bytes that follow the JSON, if the call has accepted them. */
  get attachment(): Uint8Array {
    return this.body.subarray(this.#jsonEnd ?? this.body.length)
  }

  /** Undefined if the body has no attachment. */
  get #jsonEnd(): number | undefined {
    const { body } = this
    if (body[0] !== 0 || body.length < ATTACHED_HEAD_BYTES) return undefined
    return ATTACHED_HEAD_BYTES + new DataView(body.buffer, body.byteOffset).getUint32(1)
  }

  /** The body as a JSON object, or undefined if it is not one. */
  get json(): Readonly<Record<string, unknown>> | undefined {
    try {
      if (this.#json === undefined) {
        const end = this.#jsonEnd
        const text = textDecoder.decode(end === undefined ? this.body : this.body.subarray(ATTACHED_HEAD_BYTES, end))
        this.#json = JSON.parse(text)
      }
    } catch {
      // Proxies and captive portals respond with HTML.
      return undefined
    }
    return typeof this.#json === 'object' && this.#json !== null ? (this.#json as Record<string, unknown>) : undefined
  }
}

export async function collectResponse(
  endpoint: string,
  { status, headers, body, hidesHeaders }: WireResponse,
): Promise<HttpResponse> {
  const chunks: Uint8Array[] = []
  for await (const chunk of body) chunks.push(chunk)
  // CORS middleware hides the request id from a page, but it cannot hide Cache-Control.
  const isMarked =
    headers['request-id'] !== undefined ||
    (hidesHeaders === true && (status === 204 || /no-store/.test(headers['cache-control'] ?? '')))
  const isPage = /^(text\/html|application\/problem\+json)/.test(headers['content-type'] ?? '')
  return new HttpResponse(endpoint, status, headers, joinChunks(chunks), isMarked && !isPage)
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
    const advice = attempts.some(({ reason }) => isUntrusted(reason))
      ? "; the gateway's certificate is not trusted, so pass its CA's certificate as tls.ca or tls.caFile"
      : ''
    super(tried === '' ? unsent : `no response from ${tried}${advice}`, { cause: attempts.at(-1)?.cause })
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
