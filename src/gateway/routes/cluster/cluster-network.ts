/** Adds each store's broker and peer reachability to the cluster status, and detects that this process is isolated. */
import type { StatusDocument, StoreDocument, StoreNetworkDocument } from '../../documents/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { GatewayOptions } from '../../options.ts'
import { askEverywhere } from '../diagnostics/fan-out.ts'

/** Beyond the supported 200 ms with a margin: leases then have gaps, and snapshots and TTLs start to fail. */
const RTT_MS_MAX = 300

export async function withNetwork(
  exchange: Exchange,
  status: StatusDocument,
  stores: readonly StoreDocument[],
  { network: report, storeId, hasStore }: GatewayOptions,
): Promise<StatusDocument> {
  const own = report?.()
  if (own === undefined) return status
  const responding = stores.filter(({ answers }) => answers).map(({ id }) => id)
  const replies = await Promise.all(
    responding.map((id) => askEverywhere(exchange, async () => own, 'network', null, id)),
  )
  const network = replies.flatMap(({ answers }) =>
    answers.map(({ store, document }) => ({ store, ...document }) as StoreNetworkDocument),
  )

  // A process that still reaches the only broker is not the one that is cut off.
  const isAlone =
    status.placement.leader === null && status.stores.missing.length > 0 && responding.every((id) => id === storeId)
  if (isAlone && (own.broker === null || own.brokers > 1)) {
    const who = hasStore === false ? 'this gateway' : `store ${storeId}`
    const health = `isolated: ${who} reaches ${own.broker === null ? 'no broker' : 'no other store'}; the rest of the cluster may be healthy`
    const next =
      "Ask another store with `flotilla status -e ADDRESS`, and check this host's network and the brokers' routes."
    return { ...status, ok: false, isolated: true, health, next, network }
  }
  const distant = network.find(({ peers }) => peers.some(({ rttMs }) => rttMs !== null && rttMs > RTT_MS_MAX))
  if (distant === undefined || !status.ok) return { ...status, network }
  const health = `degraded: a round trip from store ${distant.store} to a peer takes more than ${RTT_MS_MAX} ms`
  return {
    ...status,
    ok: false,
    health,
    next: "Check that each store can reach a nearby broker, and the brokers' routes.",
    network,
  }
}
