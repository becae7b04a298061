/** Admission control: rejects data requests beyond the adaptive concurrency limit. */
import type { Clock } from '../../base/index.ts'
import { refusal } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import { DelayedRejections } from './delayed-rejections.ts'
import type { LoadLimiter } from './load-limiter.ts'

export function admission(clock: Clock, limiter: LoadLimiter): (exchange: Exchange, route: RouteDefinition) => boolean {
  const held = new DelayedRejections(clock)
  return (exchange, route) => {
    if (route.tag !== 'data') return true
    if (limiter.enter()) {
      exchange.limiter = limiter
      return true
    }
    held.hold(
      exchange,
      refusal('OVERLOADED', 'too many requests are in progress', 'Retry shortly, or use another store.'),
    )
    return false
  }
}
