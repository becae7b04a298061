/** Sends the client's requests, retries idempotent writes, and converts failures to `FlotillaError`. */

import { type KeyRange, sleep } from '../../base/index.ts'
import { isSingleUseKey } from '../../protocol/calls/index.ts'
import { type ErrorCode, type ErrorValue, FlotillaError, needsUpgrade } from '../../protocol/error-api/index.ts'
import type { CallRequest } from './calls/index.ts'
import {
  type HttpResponse,
  type HttpTransport,
  isUnavailable,
  lacksRoute,
  NoResponseError,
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

/** The codes for the statuses of a proxy or middleware, which may nevertheless have forwarded the request. */
const FOREIGN_REJECTIONS: Readonly<Record<number, ErrorCode>> = {
  401: 'UNAUTHENTICATED',
  403: 'PERMISSION_DENIED',
  413: 'VALUE_TOO_LARGE',
  414: 'HEADERS_TOO_LARGE',
  429: 'OVERLOADED',
  431: 'HEADERS_TOO_LARGE',
}

export interface Channel {
  /** See `ClientScope.cachedShard`. */
  readonly cachedShard?: (key: string) => KeyRange | undefined
  readonly transport: HttpTransport
  send(request: CallRequest): Promise<HttpResponse>
}

/** Resolves with a gateway's 2xx response, and rejects with `FlotillaError` otherwise. */
export async function sendOnce(channel: Channel, request: CallRequest): Promise<Reply> {
  const result = await channel.send(request).catch(toFailure)
  if (isSuccess(result)) return { response: result }
  throw failureOf(channel, request, result)
}

/**
 * Like `sendOnce`, but retries a request that has an idempotency key until its outcome is known or its time is up. Once
 * an attempt is lost, the rejection of a later one proves nothing: the first may still be in flight, and a token may
 * have been revoked since.
 */
export async function sendIdempotent(channel: Channel, request: CallRequest): Promise<Reply> {
  const deadlineMs = webTimers.nowMs() + request.timeoutMs
  let lost: FlotillaError | undefined
  for (let lostAttempts = 0; ; lostAttempts++) {
    const attempt =
      lost === undefined ? request : { ...request, timeoutMs: deadlineMs - webTimers.nowMs(), lostAttempts }
    const result = await channel.send(attempt).catch(toFailure)
    const response = result instanceof FlotillaError ? undefined : result
    if (isSuccess(result)) return lost === undefined ? { response: result } : { response: result, lost }
    const error = failureOf(channel, request, result)
    if (error.reason === 'cluster-replaced') throw lost === undefined ? error : withUnknownOutcome(error)
    const isReplaced =
      response !== undefined && channel.transport.wasAuthorised && mayHideOutage(response, lostAttempts)
    if (lost === undefined) {
      if (error.outcome !== 'unknown' || (response !== undefined && response.status < 500 && !isReplaced)) throw error
      lost = error
    } else if (response !== undefined && !isUnavailable(response.status) && !isReplaced) {
      throw response.status === KEY_REUSED_STATUS ? error : lost
    }
    if (request.signal?.aborted === true || channel.transport.closed.aborted) throw lost
    if (webTimers.nowMs() + RETRY_DELAY_MS >= deadlineMs) throw lost
    await sleep(webTimers, RETRY_DELAY_MS)
  }
}

/** A proxy's error page can have any status. One that usually means a lasting rejection is retried only once. */
function mayHideOutage({ hadNoEffect, problem, status }: HttpResponse, lostAttempts: number): boolean {
  if (hadNoEffect || (problem !== undefined && problem.outcome !== 'none')) return false
  return lostAttempts === 0 || (problem === undefined && FOREIGN_REJECTIONS[status] === undefined)
}

export function isSuccess(result: HttpResponse | FlotillaError): result is HttpResponse & { readonly ok: true } {
  return !(result instanceof FlotillaError) && result.ok && result.isVerified
}

export function toFailure(error: unknown): FlotillaError {
  if (error instanceof NoResponseError) return transportError(error)
  throw error
}

function failureOf({ transport }: Channel, request: CallRequest, result: HttpResponse | FlotillaError): FlotillaError {
  if (result instanceof FlotillaError) return result
  if (lacksRoute(request, result)) return upgradeRequired(result)
  const error = responseError(result, request.isWrite)
  if (!(request.isWrite && transport.wire.repeatsRequests)) return error
  if (result.status === KEY_REUSED_STATUS && error.code === 'IDEMPOTENCY_KEY_REUSED') {
    if (!isSingleUseKey(request.headers?.['idempotency-key'])) return error
    const message = 'the request arrived twice, and the result of its other copy is not known'
    return new FlotillaError({ code: 'UNAVAILABLE', message, outcome: 'unknown', retryable: false })
  }
  // A command's receipt records rejections by its machine, but not conflicts or unreachable stores.
  if (error.retryable && result.status < 500 && request.path.startsWith('/machines/')) return withUnknownOutcome(error)
  // The credentials may have expired between the runtime's attempts.
  const isDenied = result.status === 401 || (result.status === 403 && result.problem === undefined)
  return isDenied && transport.wasAuthorised ? withUnknownOutcome(error) : afterPossibleRepeat(error, result.status)
}

/** The client's routes are all valid, so the gateway has not been upgraded yet. */
function upgradeRequired({ endpoint }: HttpResponse): FlotillaError {
  return new FlotillaError({
    code: 'NOT_READY',
    reason: 'upgrade-required',
    message: `the gateway ${endpoint} runs an older release, which lacks this call; upgrade that gateway`,
    hint: 'upgrade stores and gateways before their clients',
    outcome: 'none',
    retryable: true,
  })
}

/** A rejection that did not reach the deduplication records may be the response to the runtime's second attempt. */
export function afterPossibleRepeat(error: FlotillaError, status: number): FlotillaError {
  if (error.outcome !== 'none' || (status < 500 && !isUnavailable(status))) return error
  // The cluster format never decreases, so it rejected every attempt.
  if (needsUpgrade(error.reason)) return error
  return withUnknownOutcome(error)
}

function withUnknownOutcome(error: FlotillaError): FlotillaError {
  return new FlotillaError({ ...error, message: error.message, outcome: 'unknown', retryable: false })
}

export function transportError({ code, message, outcome, cause }: NoResponseError): FlotillaError {
  return new FlotillaError({ code, message, outcome, retryable: outcome === 'none' && code !== 'CLOSED' }, { cause })
}

/** Converts an RFC 9457 problem document. */
export function problemError(document: unknown): FlotillaError {
  return new FlotillaError(problemValue(document))
}

export function problemValue(document: unknown): ErrorValue {
  const problem = document as ErrorValue & { readonly detail?: string; readonly title?: string }
  return { ...problem, message: problem.detail ?? problem.title ?? problem.code }
}

/** Returns the error for an unsuccessful or malformed response, which may come from a proxy instead of a gateway. */
export function responseError(response: HttpResponse, isWrite: boolean): FlotillaError {
  const error = reportedError(response)
  return isWrite && error.outcome === 'none' && !response.hadNoEffect ? withUnknownOutcome(error) : error
}

function reportedError({ problem, endpoint, status }: HttpResponse): FlotillaError {
  if (problem !== undefined) return problemError(problem)
  const code = FOREIGN_REJECTIONS[status] ?? 'UNAVAILABLE'
  const message =
    code === 'UNAVAILABLE'
      ? `the response from ${endpoint} (status ${status}) is not from a Flotilla gateway`
      : `a proxy or middleware at ${endpoint} rejected the request with status ${status}`
  return new FlotillaError({ code, message, outcome: 'none', retryable: isUnavailable(status) })
}
