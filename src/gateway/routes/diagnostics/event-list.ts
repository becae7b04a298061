/** Merges the event histories of all stores with the cluster's audit log. */

import { CLUSTER_CHANGE_TYPES, LIMITS } from '../../../base/index.ts'
import type { EventsDocument } from '../../documents/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { EventQuery, EventsPort, EventView } from '../../ports/history-port.ts'
import { AUDIT_TYPES, type AuditListing, isNewer, listAuditLog } from './audit-log.ts'
import { AuditRecords } from './audit-records.ts'
import { type EventCursor, encodeEventCursor } from './event-cursor.ts'
import { type MissingStore, queryStores, targetStores } from './fan-out.ts'

/** One record can replace any number of events, so a page ends early after this many further batches. */
const REFILLS_MAX = 4

const BATCH_MAX = LIMITS.scanPageItemsMax

export interface EventsRequest {
  readonly port: EventsPort
  readonly hasStore: boolean
  readonly filter: EventQuery
  readonly limit: number
  /** The store whose events are wanted; undefined for all of them. */
  readonly only: string | undefined
  readonly cursor: EventCursor | undefined
  /** A stream replays only events that were emitted, which excludes the audit log's records of deletes. */
  readonly isReplay?: boolean
}

export async function eventsOfAll(exchange: Exchange, request: EventsRequest): Promise<EventsDocument> {
  const { port, filter, only, limit, cursor } = request
  const positions = new Map(cursor?.stores)
  const stores = only === undefined ? await targetStores(exchange, port) : [only]
  const pagers = stores.map((store) => new HistoryPager(exchange, port, filter, store, positions.get(store)))
  // One more event shows whether the list is complete.
  await Promise.all(pagers.map((pager) => pager.fetch(limit + 1)))
  const { records, discardedMs, missing } = await readAuditLog(exchange, request, pagers)
  const audit = new AuditRecords(records, filter)
  const remaining = records.filter((record) => isWithinBounds(record, request))
  const { events, lastRecord, truncated } = await merge(pagers, remaining, audit, limit)
  for (const { store, position } of pagers) if (position !== undefined) positions.set(store, position)
  const record = lastRecord === undefined ? cursor?.record : { ts: lastRecord.ts, id: lastRecord.id }
  return {
    events: audit.join(
      events,
      pagers.flatMap(({ fetched }) => fetched),
    ),
    missing: [...pagers.flatMap((pager) => pager.missing), ...missing].sort((a, b) => (a.store < b.store ? -1 : 1)),
    truncated,
    ...(truncated ? { next: encodeEventCursor({ stores: [...positions], record }) } : {}),
    ...(discardedMs > (filter.sinceMs ?? 0) ? { discardedUntil: new Date(discardedMs).toISOString() } : {}),
  }
}

function isWithinBounds(record: EventView, { filter, cursor }: EventsRequest): boolean {
  if (filter.untilMs !== undefined && Date.parse(record.ts) > filter.untilMs) return false
  const last = cursor?.record
  return last === undefined || isNewer(last, record)
}

/** Takes the newest `limit` items. Each store's order is preserved, even if its clock jumped. */
async function merge(
  pagers: readonly HistoryPager[],
  records: readonly EventView[],
  audit: AuditRecords,
  limit: number,
) {
  const events: EventView[] = []
  let taken = 0
  const page = (truncated: boolean) => ({ events, lastRecord: records[taken - 1], truncated })
  for (let refills = 0; ;) {
    const drained = pagers.find(({ needsFetch }) => needsFetch)
    if (drained !== undefined) {
      if (refills++ === REFILLS_MAX) return page(true)
      await drained.fetch()
      continue
    }
    const pager = newestPager(pagers, records[taken])
    const next = pager?.head ?? records[taken]
    if (next === undefined) return page(false)
    const isListed = pager === undefined || !audit.replaces(next)
    if (isListed && events.length === limit) return page(true)
    if (isListed) events.push(next)
    if (pager === undefined) taken++
    else pager.advance()
  }
}

/** Returns undefined if no pager has an event that is at least as new as `record`. */
function newestPager(pagers: readonly HistoryPager[], record: EventView | undefined): HistoryPager | undefined {
  let newest: HistoryPager | undefined
  for (const pager of pagers) if ((pager.head?.ts ?? '') > (newest?.head?.ts ?? '')) newest = pager
  const head = newest?.head
  return head === undefined || (record !== undefined && isNewer(record, head)) ? undefined : newest
}

/** Returns a warning if the list has only part of the matches. */
export function omissionsOf(
  { events, truncated, discardedUntil }: EventsDocument,
  isReplay = false,
): string | undefined {
  const advice = isReplay ? 'to list the older ones, use --all instead of -f' : 'flotilla events --all lists every page'
  const omissions = [
    truncated && `only the newest ${events.length} matching events are shown; ${advice}`,
    discardedUntil && `the audit log has discarded some of its records up to ${discardedUntil}`,
  ]
  return omissions.filter(Boolean).join('; ') || undefined
}

function readAuditLog(
  exchange: Exchange,
  { filter, only, hasStore, isReplay }: EventsRequest,
  pagers: readonly HistoryPager[],
): Promise<AuditListing> {
  const reachable = pagers
    .filter(({ store, hasResponded }) => hasResponded && (hasStore || store !== exchange.services.storeId))
    .map(({ store }) => store)
  return listAuditLog(exchange, { types: isReplay ? CLUSTER_CHANGE_TYPES : AUDIT_TYPES, filter, only, reachable })
}

interface Batch {
  readonly events?: readonly EventView[]
}

/** Reads one store's event history in batches, newest first. Positions are event ids, so clock changes lose nothing. */
class HistoryPager {
  readonly store: string
  readonly fetched: EventView[] = []
  /** The id of the last event that was consumed. */
  position: string | undefined
  hasResponded = false
  readonly #exchange: Exchange
  readonly #port: EventsPort
  readonly #filter: EventQuery
  #consumed = 0
  #hasMore = true
  #missing: readonly MissingStore[] = []

  constructor(exchange: Exchange, port: EventsPort, filter: EventQuery, store: string, position: string | undefined) {
    this.#exchange = exchange
    this.#port = port
    this.#filter = filter
    this.store = store
    this.position = position
  }

  get head(): EventView | undefined {
    return this.fetched[this.#consumed]
  }

  get needsFetch(): boolean {
    return this.head === undefined && this.#hasMore
  }

  /** Empty unless the pager has reached events that it cannot fetch. */
  get missing(): readonly MissingStore[] {
    return this.head === undefined ? this.#missing : []
  }

  advance(): void {
    this.position = this.fetched[this.#consumed++]?.id
  }

  async fetch(wanted: number = BATCH_MAX): Promise<void> {
    const { store, position } = this
    const filter = { ...this.#filter, ...(position === undefined ? {} : { beforeId: position }) }
    const limit = position === undefined ? Math.min(wanted, BATCH_MAX) : BATCH_MAX
    const mine = async (): Promise<Batch> => ({ events: await this.#port.query(filter, limit) })
    const { answers, missing } = await queryStores(this.#exchange, mine, 'events', { filter, limit }, store)
    const { events = [] }: Batch = answers[0]?.document ?? {}
    this.hasResponded ||= answers.length > 0
    this.fetched.push(...events)
    this.#missing = missing
    this.#hasMore = events.length === limit
  }
}
