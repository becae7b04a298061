/** Sends the client's requests, retries idempotent writes, and converts failures to `FlotillaError`. */

import { type ErrorValue, FlotillaError } from '../../protocol/error-api/index.ts'
import {
  type HttpRequest,
  type HttpResponse,
  type HttpTransport,
  isUnavailable,
  NoResponseError,
  sleep,
  webTimers,
} from './transport/index.ts'

export interface Reply {
  readonly response: HttpResponse
  /** The error of an earlier attempt that may have taken effect, or may still do so. */
  readonly lost?: FlotillaError
}

const RETRY_DELAY_MS = 100
/** The shard has checked its deduplication records, so this status covers earlier attempts too. */
const KEY_REUSED_STATUS = 422

/** Resolves with a 2xx response, and rejects with `FlotillaError` otherwise. */
export async function sendOnce(transport: HttpTransport, request: HttpRequest): Promise<Reply> {
  // A write that cannot be retried waits for an unresponsive gateway, which may be draining or briefly stalled.
  const response = await attempt(transport, { ...request, abandonIf: ['not-ready'] })
  if (response instanceof FlotillaError) throw response
  if (!response.ok) throw responseError(response, request.isWrite)
  return { response }
}

/**
 * Like `sendOnce`, but retries a request that has an idempotency key until its outcome is known or its time is up. Once
 * an attempt is lost, the rejection of a later one proves nothing: the first may still be in flight, and a token may
 * have been revoked since.
 */
export async function sendIdempotent(transport: HttpTransport, request: HttpRequest): Promise<Reply> {
  const deadlineMs = webTimers.nowMs() + request.timeoutMs
  let lost: FlotillaError | undefined
  for (;;) {
    const timeoutMs = deadlineMs - webTimers.nowMs()
    const result = await attempt(transport, { ...request, timeoutMs, abandonIf: ['not-ready', 'unresponsive'] })
    const response = result instanceof FlotillaError ? undefined : result
    if (response?.ok === true) return lost === undefined ? { response } : { response, lost }
    const error = result instanceof FlotillaError ? result : responseError(result, request.isWrite)
    if (lost === undefined) {
      if (error.outcome !== 'unknown' || (response !== undefined && response.status < 500)) throw error
      lost = error
    } else if (response !== undefined && !isUnavailable(response.status)) {
      throw response.status === KEY_REUSED_STATUS ? error : lost
    }
    if (request.signal?.aborted === true || transport.closed.aborted) throw lost
    if (webTimers.nowMs() + RETRY_DELAY_MS >= deadlineMs) throw lost
    await sleep(webTimers, RETRY_DELAY_MS)
  }
}

async function attempt(transport: HttpTransport, request: HttpRequest): Promise<HttpResponse | FlotillaError> {
  try {
    return await transport.send(request)
  } catch (error) {
    if (error instanceof NoResponseError) return transportError(error)
    throw error
  }
}

export function transportError({ code, message, outcome, cause }: NoResponseError): FlotillaError {
  return new FlotillaError({ code, message, outcome, retryable: outcome === 'none' && code !== 'CLOSED' }, { cause })
}

/** Converts an RFC 9457 problem document. */
export function problemError(document: unknown): FlotillaError {
  const problem = document as ErrorValue & { readonly detail?: string; readonly title?: string }
  return new FlotillaError({ ...problem, message: problem.detail ?? problem.title ?? problem.code })
}

/** Returns the error for an unsuccessful or malformed response, which may come from a proxy instead of a gateway. */
export function responseError({ ok, json, endpoint, status }: HttpResponse, isWrite: boolean): FlotillaError {
  if (!ok && typeof json?.code === 'string') return problemError(json)
  return new FlotillaError({
    code: 'UNAVAILABLE',
    message: `the response from ${endpoint} (status ${status}) is not from a Flotilla gateway`,
    outcome: isWrite ? 'unknown' : 'none',
    retryable: !isWrite && isUnavailable(status),
  })
}
