/** Gateway queries shared by several views. */
import { asFailure, type Client } from './client.ts'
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

/** The process that serves the console. A standalone gateway has no store. */
export type Responder = { readonly store: string } | { readonly store: null; readonly gateway: string }

/** The part of the status that every token may read. Its members are null if the gateway could not obtain it in time. */
export interface Health {
  readonly ok: boolean | null
  readonly health: string | null
  readonly findingCodes?: readonly string[]
}

/** A gateway that is not ready responds with an error, which still describes the cluster. */
export async function clusterHealth(client: Client): Promise<Health> {
  try {
    return await client.json<Health>('health')
  } catch (error) {
    const { problem } = asFailure(error)
    if ('ok' in problem) return problem as Health
    throw error
  }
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
