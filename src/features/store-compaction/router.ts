/** The router's side of store compaction: one request to the store itself. */
import type { StoreId } from '../../../shard-map/index.ts'
import type { CompactStoreReply } from '../../protocol/index.ts'
import { type AdminHooks, authorized, type CallOptions } from '../../router/index.ts'

export interface StoreCompactionAdmin {
  /** See `COMPACT_STORE`. */
  compactStore(store: StoreId, starts: boolean, options?: CallOptions): Promise<CompactStoreReply>
}

export function storeCompactionAdmin({ queryUpgraded }: AdminHooks): StoreCompactionAdmin {
  return {
    compactStore: async (store, starts, options = {}) =>
      await queryUpgraded(store, authorized({ kind: 'compact-store', starts }, options), options.timeoutMs),
  }
}
