import type { StoreId } from '../../../shard-map/index.ts'
import type { DataStore } from '../../storage/index.ts'
import { decodeStateRecord } from '../../store/index.ts'

/** A sample suffices, because even thousands of replicas have the same few peers. */
const REPLICAS_MAX = 200

/** Returns the peer stores named in the replica states on disk. */
export function neighboursOnDisk(data: Pick<DataStore, 'groups' | 'state'>): StoreId[] {
  const stores = new Set<StoreId>()
  let seen = 0
  for (const group of data.groups()) {
    if (++seen > REPLICAS_MAX) break
    const state = data.state(group)
    const record = state === undefined ? 'none' : decodeStateRecord(state)
    // Replica recovery handles unreadable state.
    if (typeof record === 'string') continue
    for (const { store } of record.shard.replicas) stores.add(store)
  }
  return [...stores]
}
