/**
 * Rejects unknown query parameters, after admission. Ignoring a typo is dangerous: `?dryrun=true` would apply the
 * change, and `?prefx=a` would list everything. Cache-busting parameters are unnecessary, since responses are
 * `no-store`. Read-only routes without parameters accept any query, for probes, scrapers and browsers.
 */

import { invalidArgument } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'

const SHOWN_CHARS_MAX = 50

/** Throws INVALID_ARGUMENT. Costs nothing where there is no query. */
export function checkQueryNames(exchange: Exchange, route: RouteDefinition): true {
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
