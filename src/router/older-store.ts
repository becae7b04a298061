/**
 * A store rejects a request from a newer release with INVALID_ARGUMENT. The request is valid, however, so the router
 * reports NOT_READY and names the store, as an upgraded leader in the same cluster would.
 */
import type { StoreId } from '../../shard-map/index.ts'
import { type ErrorValue, errorValue, isFromOlderStore } from '../protocol/index.ts'

/** Translates the rejection of an outdated store. Other errors are returned unchanged. */
export function namingOlderStore(error: ErrorValue, store: StoreId): ErrorValue {
  if (!isFromOlderStore(error)) return error
  const message = `the cluster cannot do this yet: store ${store} runs an older release; upgrade that store`
  const shard = error.shard === undefined ? {} : { shard: error.shard }
  return errorValue('NOT_READY', message, { reason: 'upgrade-required', ...shard })
}
