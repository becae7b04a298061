/** Gateway queries shared by several views. */
import type { Client } from './client.ts'
import type { EventRow, MissingStore, Operator, Shard, Store } from './shapes.ts'

const PAGE_SHARDS = 1000
/** Larger clusters are truncated to this many shards. */
const SHARDS_MAX = 20_000

export async function allShards(client: Client): Promise<Shard[]> {
  const shards: Shard[] = []
  let cursor: string | null | undefined
  do {
    const more: string = cursor === undefined ? '' : `&cursor=${encodeURIComponent(cursor ?? '')}`
    const page: { shards: Shard[]; next?: string | null } = await client.json(
      `admin/shards?limit=${PAGE_SHARDS}${more}`,
    )
    shards.push(...page.shards)
    cursor = page.next ?? undefined
  } while (cursor !== undefined && shards.length < SHARDS_MAX)
  return shards
}

export async function allStores(client: Client): Promise<readonly Store[]> {
  return (await client.json<{ stores: readonly Store[] }>('admin/stores')).stores
}

export async function allOperators(client: Client): Promise<readonly Operator[]> {
  return (await client.json<{ operators: readonly Operator[] }>('admin/operators')).operators
}

export interface Events {
  readonly events: readonly EventRow[]
  readonly truncated?: boolean
  readonly missing?: readonly MissingStore[]
}

/** Queries the events of all stores. */
export function listEvents(client: Client, query: Readonly<Record<string, string>>): Promise<Events> {
  return client.json<Events>(`events?${new URLSearchParams(query)}`)
}

export async function lastEvents(
  client: Client,
  query: Readonly<Record<string, string>>,
): Promise<readonly EventRow[]> {
  return (await listEvents(client, query)).events
}
