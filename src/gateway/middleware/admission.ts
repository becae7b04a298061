/** Admission control: rejects data requests beyond their token's rate or the adaptive concurrency limit. */
import type { Clock } from '../../base/index.ts'
import { CALLS_PATH } from '../../protocol/calls/index.ts'
import { errorValue, FlotillaError } from '../../protocol/index.ts'
import { rejection } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'
import { DelayedRejections } from './delayed-rejections.ts'
import type { LoadLimiter } from './load-limiter.ts'
import { LEASE_ROUTE } from './token-usage.ts'

export function admission(clock: Clock, limiter: LoadLimiter): (exchange: Exchange, route: RouteDefinition) => boolean {
  const held = new DelayedRejections(clock)
  const overloaded = rejection(
    'OVERLOADED',
    'too many requests are in progress',
    'Retry shortly, or use another store.',
  )
  const throttled = rateExceeded()
  return (exchange, route) => {
    const { grant, memory } = exchange
    if (grant !== undefined) memory.pool.assign(memory, grant.name)
    // The calls of a list are admitted individually.
    if (route.tag !== 'data' || route.path === CALLS_PATH) return true
    const isRenewal = exchange.adapter.call?.isRenewal === true || /\/(renew|release)$/.test(route.path)
    const completionLimit = grant?.limit && LEASE_ROUTE.test(route.path) ? grant.completionLimit : undefined
    const leaseLimit = isRenewal ? grant?.renewalLimit : completionLimit
    const isWithinRate = leaseLimit?.take(1, clock.nowMs()) || grant?.limit?.take(1, clock.nowMs()) !== false
    if (isWithinRate && limiter.enter(isRenewal, grant?.usage)) {
      exchange.limiter = limiter
      if (grant !== undefined) grant.usage.operations++
      return true
    }
    held.hold(exchange, isWithinRate ? overloaded : throttled)
    return false
  }
}

/** Counts an admitted request as `count` operations. Throws OVERLOADED if others have used up the rate meanwhile. */
export function countOperations({ grant, services }: Exchange, count: number): void {
  if (grant === undefined || count <= 1) return
  grant.usage.operations--
  grant.limit?.refund()
  if (grant.limit?.take(count, services.clock.nowMs()) === false) throw rateExceeded()
  grant.usage.operations += count
}

function rateExceeded(): FlotillaError {
  const details = { reason: 'rate-limit', hint: 'Retry shortly, or use a token with a higher rate.' } as const
  return new FlotillaError(errorValue('OVERLOADED', 'the token has exceeded its rate limit', details))
}
