/**
 * The gateway's middleware. Hono and the hot routes both run this list, in this order.
 *
 * Before routing, so also for a path that has no route:
 * 1. CORS and CSRF protection (`cors.ts`), if the gateway is given a list of origins.
 * 2. The client's release, from `Flotilla-Release`, and the deadline, from `Flotilla-Timeout-Ms`.
 *
 * Before the handler:
 * 3. Writes that have waited for a pause of this process (`http/pauses.ts`).
 * 4. Authentication and the route's role (`authentication.ts`).
 * 5. The cluster identity, from `Flotilla-Cluster`.
 * 6. Admission of data requests (`admission.ts`), which uses the token's rate and so must follow authentication.
 * 7. The names of the query parameters.
 */

import { isUnsupportedRelease, OLDEST_RELEASE } from '../../base/index.ts'
import { releaseIn } from '../../protocol/calls/index.ts'
import { clusterReplaced, FlotillaError } from '../../protocol/index.ts'
import { invalidArgument, rejection } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import { dropLateWrite } from '../http/pauses.ts'
import { parseTimeoutMs } from '../http/request-headers.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import type { Services } from '../services.ts'
import { admission } from './admission.ts'
import type { Authentication } from './authentication.ts'
import { cors } from './cors.ts'
import type { LoadLimiter } from './load-limiter.ts'

const SHOWN_CHARS_MAX = 50

/** A step returns true to continue, and false if it responds itself. It rejects a request by throwing. */
export interface Middleware {
  readonly beforeRouting: readonly ((exchange: Exchange) => boolean)[]
  readonly beforeHandler: readonly ((exchange: Exchange, route: RouteDefinition) => boolean | Promise<boolean>)[]
}

export function createMiddleware(
  services: Services,
  limiter: LoadLimiter,
  authentication: Authentication,
  origins: readonly string[] | undefined,
  isReady: () => boolean,
): Middleware {
  return {
    beforeRouting: origins === undefined ? [releaseCheck, deadline] : [cors(origins), releaseCheck, deadline],
    beforeHandler: [
      dropLateWrite,
      authentication.check,
      clusterCheck(isReady),
      admission(services.clock, limiter),
      checkQueryNames,
    ],
  }
}

/** Rejects a client of an unsupported release. A caller that names none is served. */
function releaseCheck({ requestHeaders }: Exchange): boolean {
  const release = releaseIn(requestHeaders)
  if (release === undefined || !isUnsupportedRelease(release)) return true
  // The reason `upgrade-required` would blame the gateway.
  throw invalidArgument(
    `release ${release.slice(0, SHOWN_CHARS_MAX)} is not served; upgrade this client`,
    `This release serves clients from ${OLDEST_RELEASE}.`,
  )
}

/** Applies the caller's timeout header. Throws INVALID_ARGUMENT if it is malformed. */
function deadline(exchange: Exchange): boolean {
  const timeout = exchange.requestHeaders['flotilla-timeout-ms']
  if (timeout !== undefined) exchange.deadlineMs = exchange.startedMs + parseTimeoutMs(timeout)
  return true
}

/**
 * The `Flotilla-Cluster` header. A client sends the identity that it expects, or `*` to learn it, so that no request
 * reaches a cluster that has replaced its own at the same address.
 */
function clusterCheck(isReady: () => boolean): (exchange: Exchange, route: RouteDefinition) => boolean {
  return (exchange, route) => {
    const expected = exchange.requestHeaders['flotilla-cluster']
    if (expected === undefined || route.access === 'open') return true
    const identity = exchange.services.clusterIdentity()
    if (identity === expected) return true
    if (exchange.services.isOutnumbered())
      throw rejection(
        'NOT_READY',
        'another cluster of this name has more stores; if it was stopped for good, restart the stores of this one',
      )
    if (identity !== '') exchange.header('Flotilla-Cluster', identity)
    if (expected === '*') return true
    if (identity !== '') throw new FlotillaError(clusterReplaced())
    // A cluster that was founded without an identity can be ready before its driver has assigned one.
    if (isReady()) return true
    throw rejection('NOT_READY', 'this gateway has not found its cluster yet')
  }
}

/**
 * Rejects unknown query parameters, after admission. Ignoring a typo is dangerous: `?dryrun=true` would apply the
 * change, and `?prefx=a` would list everything. Cache-busting parameters are unnecessary, since responses are
 * `no-store`. Read-only routes without parameters accept any query, for probes, scrapers and browsers.
 *
 * Throws INVALID_ARGUMENT. Costs nothing where there is no query.
 */
function checkQueryNames(exchange: Exchange, route: RouteDefinition): true {
  if (exchange.target.query === '') return true
  const known = (route.parameters ?? []).filter((parameter) => parameter.in === 'query').map(({ name }) => name)
  if (known.length === 0 && route.method === 'GET') return true
  for (const name of exchange.query.names) {
    if (known.includes(name)) continue
    const shown = JSON.stringify(name.slice(0, SHOWN_CHARS_MAX))
    const takes = known.length === 0 ? 'This route has no query parameters.' : `Known parameters: ${known.join(', ')}.`
    throw invalidArgument(`${route.method} ${route.path} has no query parameter ${shown}`, takes)
  }
  return true
}
