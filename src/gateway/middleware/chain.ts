/** The gateway's middleware, in order. Hono and the fast path both run this list. */
import type { Exchange } from '../http/exchange.ts'
import { parseTimeoutMs } from '../http/request-headers.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import type { Services } from '../services.ts'
import { admission } from './admission.ts'
import type { Authentication } from './authentication.ts'
import { clusterCheck } from './cluster-check.ts'
import { cors } from './cors.ts'
import type { LoadLimiter } from './load-limiter.ts'
import { checkQueryNames } from './query-names.ts'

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
    beforeRouting: origins === undefined ? [deadline] : [cors(origins), deadline],
    beforeHandler: [authentication.check, clusterCheck(isReady), admission(services.clock, limiter), checkQueryNames],
  }
}

/** Applies the caller's timeout header. Throws INVALID_ARGUMENT if it is malformed. */
function deadline(exchange: Exchange): boolean {
  const timeout = exchange.requestHeaders['flotilla-timeout-ms']
  if (timeout !== undefined) exchange.deadlineMs = exchange.startedMs + parseTimeoutMs(timeout)
  return true
}
