import { EMPTY_MAP, type ShardMap, type StoreId } from '../../../../shard-map/index.ts'
import {
  FlotillaError,
  type InventoryEntry,
  type Reply,
  type Request,
  type StoreInventory,
} from '../../../protocol/index.ts'
import type { Channel } from '../../../router/index.ts'
import type { Inventories } from './plan.ts'

/** Discovers all stores transitively from a few seeds, and collects their replica inventories. */
export interface ClusterInventory extends Inventories {
  /** Unreachable stores and their incarnations, which are empty if unknown. */
  readonly unreachable: ReadonlyMap<StoreId, string>
  /** Unreachable stores that an earlier recovery has fenced. */
  readonly fencedStores: ReadonlySet<StoreId>
}

/** Allows for a store with many thousands of replicas. */
const INVENTORY_TIMEOUT_MS = 3_000

/** Rejects if a store responds with an error. */
export async function collectInventories(
  channel: Channel,
  first: readonly StoreId[],
  waitForStore: WaitForStore,
): Promise<ClusterInventory> {
  const inventories = new Map<StoreId, StoreInventory>()
  const incarnations = new Map<StoreId, string>(first.map((store) => [store, '']))
  const unreachable = new Map<StoreId, string>()
  const queried = new Set<StoreId>()
  const fenced = new Set<string>()
  const isFenced = (store: StoreId): boolean => fenced.has(incarnations.get(store) ?? '')
  for (;;) {
    const next = [...incarnations.keys()].filter((store) => !queried.has(store) && !isFenced(store))
    if (next.length === 0) break
    for (const store of next) queried.add(store)
    const found = await Promise.all(next.map((store) => fetchWithRetry(channel, store, waitForStore)))
    for (const [index, inventory] of found.entries()) {
      if (inventory === undefined) unreachable.set(next[index] as StoreId, '')
      else inventories.set(inventory.store, inventory)
      for (const incarnation of inventory?.fencedIncarnations ?? []) fenced.add(incarnation)
      for (const { store, incarnation } of inventory?.known ?? [])
        if (incarnation !== '' || !incarnations.has(store)) incarnations.set(store, incarnation)
    }
  }
  const fencedStores = new Set([...incarnations.keys()].filter((store) => isFenced(store) && !inventories.has(store)))
  for (const store of unreachable.keys()) unreachable.set(store, incarnations.get(store) ?? '')
  for (const store of fencedStores) unreachable.delete(store)
  return { inventories, unreachable, fencedStores, map: await newestMap(channel, inventories) }
}

/** Waits for an unreachable store. One that has just started is discovered within a second or two. */
export type WaitForStore = (store: StoreId) => Promise<boolean>

async function fetchWithRetry(
  channel: Channel,
  store: StoreId,
  waitForStore: WaitForStore,
): Promise<StoreInventory | undefined> {
  for (;;) {
    const inventory = await fetchInventory(channel, store)
    if (inventory !== undefined || !(await waitForStore(store))) return inventory
  }
}

async function fetchInventory(channel: Channel, store: StoreId): Promise<StoreInventory | undefined> {
  const replicas: InventoryEntry[] = []
  for (let after = 0; ;) {
    const reply = await query(
      channel,
      store,
      { kind: 'recover', step: { kind: 'inventory', after } },
      INVENTORY_TIMEOUT_MS,
    )
    if (reply?.kind === 'error') throw new FlotillaError(reply.error)
    if (reply?.kind !== 'survey') return undefined
    const { survey } = reply
    replicas.push(...survey.replicas)
    if (!survey.hasMore) return { ...survey, replicas }
    after = survey.replicas.at(-1)?.shard.id ?? Number.POSITIVE_INFINITY
  }
}

/** Undefined if no store has a map. */
async function newestMap(
  channel: Channel,
  inventories: ReadonlyMap<StoreId, StoreInventory>,
): Promise<ShardMap | undefined> {
  const [newest] = [...inventories.values()].sort((one, other) => other.mapVersion - one.mapVersion)
  if (newest === undefined || newest.mapVersion === EMPTY_MAP.version) return undefined
  const reply = await query(channel, newest.store, { kind: 'map', since: 0 }, INVENTORY_TIMEOUT_MS)
  return reply?.kind === 'map' ? reply.map : undefined
}

/** Resolves to undefined if the store does not respond. */
export function query(
  channel: Channel,
  store: StoreId,
  request: Request,
  timeoutMs: number,
): Promise<Reply | undefined> {
  return new Promise((resolve) => {
    const done = (reply: Reply | string): void => resolve(typeof reply === 'string' ? undefined : reply)
    channel.request(store, request, timeoutMs, done, timeoutMs)
  })
}
