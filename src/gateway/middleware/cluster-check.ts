/**
 * The `Flotilla-Cluster` header. A client sends the identity that it expects, or `*` to learn it, so that no request
 * reaches a cluster that has replaced its own at the same address.
 */
import { clusterReplaced, FlotillaError } from '../../protocol/index.ts'
import { rejection } from '../failures.ts'
import type { Exchange } from '../http/exchange.ts'
import type { RouteDefinition } from '../openapi/route-definition.ts'

export function clusterCheck(isReady: () => boolean): (exchange: Exchange, route: RouteDefinition) => boolean {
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
    // A ready gateway has no identity only if stores of earlier releases lead its cluster.
    if (isReady()) return true
    throw rejection('NOT_READY', 'this gateway has not found its cluster yet')
  }
}
