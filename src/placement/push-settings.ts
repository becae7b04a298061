import type { StoreId } from '../../shard-map/index.ts'
import type { ClusterConfig } from '../machine/index.ts'
import { callStore } from '../protocol/index.ts'
import type { RequestContext } from '../store/index.ts'
import type { Transport } from '../transport/index.ts'

/**
 * Pushes cluster settings to stores, so that a change is in effect when its request returns. There are no retries: a
 * store that misses the push receives the settings with its next heartbeat response. The push also identifies the
 * current placement leader to the store.
 */
const TIMEOUT_MS = 1_000

/** After all replies or timeouts, calls `done` with the stores that did not acknowledge. */
export function pushSettings(
  { transport, store }: { readonly transport: Transport; readonly store: RequestContext },
  stores: readonly StoreId[],
  config: ClusterConfig,
  done: (unreached: readonly StoreId[]) => void,
): void {
  store.settings.learn(config)
  const others = stores.filter((id) => id !== store.id)
  const unreached: StoreId[] = []
  let open = others.length
  if (open === 0) done([])
  const request = { kind: 'learn-settings', config } as const
  for (const id of others) {
    callStore(transport, id, request, TIMEOUT_MS, (reply) => {
      if (reply?.kind !== 'done') unreached.push(id)
      open--
      if (open === 0) done(unreached)
    })
  }
  transport.flush()
}
