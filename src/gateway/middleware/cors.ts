/** Cross-origin access and CSRF protection. `hono/cors` needs a Hono context, which the fast path does not have. */

import { rejection } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'

const EXPOSED_HEADERS =
  'ETag, Request-Id, Flotilla-Request, Flotilla-Shard, Flotilla-Epoch, Flotilla-Leader, Flotilla-Store, Flotilla-Revision, Flotilla-Expires-In, Flotilla-Deleted, Flotilla-Warning, Flotilla-Next, Flotilla-Staleness-Ms, Flotilla-Missing-Stores, Server-Timing, Retry-After, Location, traceparent'
const ALLOWED_HEADERS =
  'Authorization, Content-Type, Accept, If-Match, If-None-Match, Request-Id, Flotilla-Timeout-Ms, Flotilla-Revisions, Flotilla-Attempt-Id, Idempotency-Key, Last-Event-ID, traceparent'
/** Hosts that DNS cannot redirect. */
const FIXED_HOST = /^(localhost|[\d.]+|\[[\da-f:.]+\])(:\d+)?$/i
/** A browser may cache a preflight for ten minutes. */
const PREFLIGHT_SECONDS = 600

/** Adds the CORS headers, and responds to preflight requests. */
export function cors(origins: readonly string[]): (exchange: Exchange) => boolean {
  return (exchange) => {
    const { origin, 'access-control-request-method': wantedMethod } = exchange.requestHeaders
    exchange.header('Vary', 'Origin')
    if (!isAllowed(origin, origins)) return true
    exchange.header('Access-Control-Allow-Origin', origin)
    exchange.header('Access-Control-Expose-Headers', EXPOSED_HEADERS)
    if (exchange.method !== 'OPTIONS' || wantedMethod === undefined) return true
    // A client may add headers for a proxy.
    const wantedHeaders = exchange.requestHeaders['access-control-request-headers']
    exchange.header('Access-Control-Allow-Methods', 'GET, HEAD, PUT, POST, PATCH, DELETE')
    exchange.header(
      'Access-Control-Allow-Headers',
      wantedHeaders ? `${ALLOWED_HEADERS}, ${wantedHeaders}` : ALLOWED_HEADERS,
    )
    exchange.header('Access-Control-Max-Age', String(PREFLIGHT_SECONDS))
    exchange.sendEmpty(204)
    return false
  }
}

/** Browsers send forms and text POSTs from any origin without a preflight. */
export function rejectCrossSite({ requestHeaders: headers, isMounted }: Exchange, origins: readonly string[]): void {
  if (!isForeign(headers) || isAllowed(headers.origin, origins)) return
  // These types require a preflight, which the application's own CORS middleware has approved.
  if (isMounted && /^application\/(json|vnd\.msgpack)(;|$)/.test(headers['content-type'] ?? '')) return
  throw rejection(
    'PERMISSION_DENIED',
    'cross-origin requests from this origin are not allowed',
    'Add the origin to gateway.cors.origins. A proxy must pass the Host header unchanged, including its port.',
  )
}

/** Browsers send `Sec-Fetch-Site` only to HTTPS and to the usual names of loopback, but `Origin` with every POST. */
function isForeign({ 'sec-fetch-site': site, origin, host, authorization }: Exchange['requestHeaders']): boolean {
  // A page needs a preflight to send a token. Browsers add the credentials of other schemes, such as Basic, themselves.
  if (authorization !== undefined && /^Bearer /i.test(authorization)) return site === 'cross-site'
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  if (origin === undefined) return false
  // The page's scheme supplies the default port, because a proxy may have terminated TLS.
  const page = URL.parse(origin)
  return page === null || URL.parse(`${page.protocol}//${host ?? ''}`)?.origin !== origin
}

/**
 * A page can point its own host name at loopback, and then counts as same-origin. Such a request comes directly from a
 * browser in an insecure context: it has `Connection: keep-alive`, and neither `Sec-Fetch-Mode` nor `Via`. Scripts cannot
 * change these three headers, nor remove `Accept-Language`. Proxies and other clients differ in at least one.
 */
export function rejectRebinding({ requestHeaders: headers }: Exchange, origins: readonly string[]): void {
  const isBrowser = headers['accept-language'] !== undefined || headers['user-agent']?.startsWith('Mozilla/') === true
  if (!isBrowser || headers.connection !== 'keep-alive' || (headers['sec-fetch-mode'] ?? headers.via) !== undefined)
    return
  if (FIXED_HOST.test(headers.host ?? '') || isAllowed(`http://${headers.host}`, origins)) return
  throw rejection(
    'PERMISSION_DENIED',
    'a gateway without tokens serves browsers only as localhost or by its IP address',
    'Configure gateway.tokens, or add this origin to gateway.cors.origins.',
  )
}

function isAllowed(origin: string | undefined, origins: readonly string[]): origin is string {
  return origin !== undefined && (origins.includes('*') || origins.includes(origin))
}
