/**
 * During a rolling upgrade, a store may lack a new request, and rejects it with INVALID_ARGUMENT. The request is valid,
 * however, so the router reports NOT_READY with the reason `upgrade-required`, and names the store. There is no fallback.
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
