/** Tells a client which store leads the keys around that of its call. */
import type { LeaderHint } from '../../../protocol/calls/index.ts'
import { commonSpan } from '../../../protocol/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import { printable } from '../../http/served-headers.ts'

/** Bounds the client's table. Truncation keeps ranges disjoint, and misroutes only keys that share this many bytes. */
const BOUND_BYTES_MAX = 256

/** Store ids and cluster names recur in other clusters, whereas an incarnation is random. */
export function uniqueStoreName(id: string, incarnation: string): string {
  return printable(`${id}/${incarnation}`)
}

export function leaderHintOf({ routingKey, grant, services }: Exchange): LeaderHint | undefined {
  if (routingKey === undefined) return undefined
  const cached = services.router.cachedLeader(routingKey)
  if (cached === undefined) return undefined
  // A shard's bounds are keys, which may belong to another tenant.
  const visible = grant?.isScoped ? grant.rangeAround(routingKey) : cached.shard
  const range = visible && commonSpan(cached.shard, visible)
  if (range === undefined) return undefined
  const start = range.start.slice(0, BOUND_BYTES_MAX)
  const end = range.end?.slice(0, BOUND_BYTES_MAX)
  const store = uniqueStoreName(services.storeId, services.incarnation)
  const leader = uniqueStoreName(cached.leader.id, cached.leader.incarnation)
  return start === end ? undefined : { store, leader, start, end }
}
