/** Merges the event histories of all stores with the cluster's audit log of deletes. */
import { LIMITS } from '../../../base/index.ts'
import { FlotillaError } from '../../../protocol/index.ts'
import type { EventsDocument } from '../../documents/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { EventQuery, EventsPort, EventView } from '../../ports/history-port.ts'
import { type MissingStore, queryStores } from './fan-out.ts'
import { newestFirst } from './merged-lists.ts'

const AUDIT_TYPES = ['range_deleted', 'queue_purged']
/** Leaves the store time to collect the latest entries from the others. */
const AUDIT_TIMEOUT_MS = 1_500
/** The largest difference between the start times of a gateway's event and of the same request's record. */
const SAME_REQUEST_MS = 60_000

export interface EventsRequest {
  readonly port: EventsPort
  readonly hasStore: boolean
  readonly filter: EventQuery
  readonly limit: number
  /** The store whose events are wanted; undefined for all of them. */
  readonly only: string | undefined
  /** A stream replays only what it could have delivered live, which excludes the audit log. */
  readonly isReplay?: boolean
}

interface AuditListing {
  readonly records?: readonly EventView[]
  readonly discardedMs?: number
  readonly missing?: readonly MissingStore[]
}

export async function eventsOfAll(exchange: Exchange, request: EventsRequest): Promise<EventsDocument> {
  const { port, filter, only } = request
  // One more event shows whether the list is complete. At the stores' own limit, a full list counts as truncated.
  const limit = Math.min(request.limit + 1, LIMITS.scanPageItemsMax)
  const mine = async (): Promise<object> => ({ events: await port.query(filter, limit) })
  const { answers, missing } = await queryStores(exchange, mine, 'events', { filter, limit }, only)
  const reachable = answers.map(({ store }) => store)
  const audit = request.isReplay ? {} : await readAuditLog(exchange, { ...request, limit }, reachable)
  const { records = [], discardedMs = 0 } = audit
  const lists = answers.map(({ document }) => (document as { readonly events?: readonly EventView[] }).events ?? [])
  const events = newestFirst(joinRecords(lists, records), limit)
  return {
    events: events.slice(0, request.limit),
    missing: [...missing, ...(audit.missing ?? [])],
    truncated: events.length === limit,
    ...(discardedMs > (filter.sinceMs ?? 0) ? { discardedUntil: new Date(discardedMs).toISOString() } : {}),
  }
}

/**
 * Adds the range to each gateway event that has a record, and appends the other records as a list. A caller may reuse
 * a request id, so an ambiguous match keeps both.
 */
function joinRecords(lists: readonly (readonly EventView[])[], records: readonly EventView[]): EventView[][] {
  const emitted = byRequest(lists.flat())
  const joined = new Map<EventView, EventView>()
  const others = new Set(records)
  for (const [key, record] of byRequest(records)) {
    const event = emitted.get(key)
    if (event === undefined || record === undefined) continue
    if (Math.abs(Date.parse(record.ts) - Date.parse(String(event.data.startedAt))) > SAME_REQUEST_MS) continue
    const { keys: _keys, atLeast: _atLeast, ...fields } = record.data
    joined.set(event, { ...event, data: { ...fields, ...event.data } })
    others.delete(record)
  }
  return [...lists.map((list) => list.map((event) => joined.get(event) ?? event)), [...others]]
}

/** A request with several range deletes maps to undefined. */
function byRequest(events: readonly EventView[]): Map<string, EventView | undefined> {
  const found = new Map<string, EventView | undefined>()
  for (const event of events.filter(({ type }) => type === 'range_deleted')) {
    const key = JSON.stringify([event.data.requestId, event.data.address, event.data.token])
    found.set(key, found.has(key) ? undefined : event)
  }
  return found
}

/** Returns a warning if the list has only part of the matches. */
export function omissionsOf({ events, truncated, discardedUntil }: EventsDocument): string | undefined {
  const omissions = [
    truncated && `only the newest ${events.length} matching events are shown; raise the limit or narrow the filter`,
    discardedUntil && `the audit log has discarded some of the deletes and purges up to ${discardedUntil}`,
  ]
  return omissions.filter(Boolean).join('; ') || undefined
}

/** Every store has the whole log, so the first response suffices. */
async function readAuditLog(
  exchange: Exchange,
  { filter, limit, only, hasStore }: EventsRequest,
  reachable: readonly string[],
): Promise<AuditListing> {
  const { router, storeId } = exchange.services
  const { group, level, peer, sinceMs = 0 } = filter
  const types = AUDIT_TYPES.filter((type) => filter.types?.includes(type) !== false)
  if (types.length === 0 || group !== undefined || level === 'warn' || level === 'error') return {}
  const query = { types, stores: [only, peer].filter((store) => store !== undefined), sinceMs, limit }
  const missing: MissingStore[] = []
  for (const store of reachable.filter((each) => hasStore || each !== storeId)) {
    const timeoutMs = Math.min(AUDIT_TIMEOUT_MS, exchange.remainingMs)
    try {
      return (await router.admin.queryDiagnostics(store, 'audit', query, { timeoutMs })) as AuditListing
    } catch (error) {
      // Stores up to 0.4.0 have no audit log, and reject the topic.
      if (error instanceof FlotillaError && error.code === 'INVALID_ARGUMENT') continue
      missing.push({ store, reason: `its audit log could not be read: ${String(error)}` })
    }
  }
  return { missing }
}
