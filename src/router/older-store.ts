/**
 * A store that is asked for what only a newer release knows answers INVALID_ARGUMENT and says "upgrade this store". The caller has done nothing wrong and cannot see which store that is,
 * so it gets the answer that an upgraded leader gives in the same cluster: NOT_READY, with the name of the store.
 */
import type { StoreId } from '../../shard-map/index.ts'
import { type ErrorValue, errorValue } from '../protocol/index.ts'

/** How every release ends such a refusal. It has no code of its own. */
const TOO_OLD = '; upgrade this store'

/** The refusal of `store` as the caller should hear it. */
export function namingOlderStore(error: ErrorValue, store: StoreId): ErrorValue {
  if (error.code !== 'INVALID_ARGUMENT' || !error.message.endsWith(TOO_OLD)) return error
  const message = `the cluster cannot do this yet: store ${store} runs an older release, which does not know it; upgrade that store`
  return errorValue('NOT_READY', message, error.shard === undefined ? {} : { shard: error.shard })
}
