/**
 * Decides whether a gateway's response belongs to the request. A proxy that has lost a response may fetch its error page
 * from a gateway, with the headers of the original request, and return that response instead.
 */
import { requestLabel } from '../../../protocol/calls/index.ts'
import { needsUpgrade } from '../../../protocol/error-api/index.ts'
import { type HttpRequest, type HttpResponse, isUnavailable } from './messages.ts'
import { WireError, type WireResponse } from './wire.ts'

const LABEL_HEADER = 'flotilla-request'

/** Throws as for a lost response if the gateway names a different request. */
export function rejectMisdirected(endpoint: string, { method, path }: HttpRequest, { headers }: WireResponse): void {
  const label = headers[LABEL_HEADER]
  if (label === undefined || label === requestLabel(method, path)) return
  // The address has a base path that no proxy removed.
  if (label === requestLabel(method, new URL(endpoint + path).pathname)) return
  throw new WireError(`a proxy returned the response to ${label}`, true)
}

/** A proxy or CORS may hide the name of the request. An error that a GET can also receive is then ambiguous. */
export function mayBeErrorPage({ headers, status, problem }: HttpResponse): boolean {
  if (problem === undefined || headers[LABEL_HEADER] !== undefined) return false
  if (needsUpgrade(problem.reason)) return false
  const isUnrouted = problem.code === 'ROUTE_NOT_FOUND' || problem.code === 'METHOD_NOT_ALLOWED'
  // A gateway sends neither header.
  if ((headers.server ?? headers.via) === undefined) return isUnrouted
  return isUnrouted || problem.code === 'KEY_NOT_FOUND' || status === 401 || status === 403 || isUnavailable(status)
}

/** Whether the gateway lacks the request's route. With a wrong base path in the address, it names another route. */
export function lacksRoute({ method, path }: HttpRequest, { headers, problem }: HttpResponse): boolean {
  return problem?.code === 'ROUTE_NOT_FOUND' && headers[LABEL_HEADER] === requestLabel(method, path)
}
