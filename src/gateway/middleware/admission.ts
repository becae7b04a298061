/** Admission control: rejects data requests beyond the adaptive concurrency limit. */
import type { Clock } from '../../base/index.ts'
import { CALLS_PATH } from '../../protocol/calls/index.ts'
import { refusal } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import { DelayedRejections } from './delayed-rejections.ts'
import type { LoadLimiter } from './load-limiter.ts'

export function admission(clock: Clock, limiter: LoadLimiter): (exchange: Exchange, route: RouteDefinition) => boolean {
  const held = new DelayedRejections(clock)
  const overloaded = refusal('OVERLOADED', 'too many requests are in progress', 'Retry shortly, or use another store.')
  return (exchange, route) => {
    // The calls of a list are admitted individually.
    if (route.tag !== 'data' || route.path === CALLS_PATH) return true
    if (limiter.enter(exchange.carrier.call?.isRenewal === true || route.path.endsWith('/renew'))) {
      exchange.limiter = limiter
      return true
    }
    held.hold(exchange, overloaded)
    return false
  }
}
