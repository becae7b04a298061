/** Reads the cluster's audit log, and reports to it, through the stores that keep its copies. */
import { CLUSTER_CHANGE_TYPES, type LogLevel } from '../../../base/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { EventQuery, EventView } from '../../ports/history-port.ts'
import { type MissingStore, targetStores } from './fan-out.ts'

export const DELETION_TYPES: readonly string[] = ['range_deleted', 'queue_purged']
export const AUDIT_TYPES: readonly string[] = [...DELETION_TYPES, ...CLUSTER_CHANGE_TYPES]
const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']
/** Leaves the store time to collect the latest entries from the others. */
const AUDIT_TIMEOUT_MS = 1_500

interface AuditResponse {
  readonly records?: readonly EventView[]
  readonly discardedMs?: number
  /** A store of 0.8.0 omits these two. */
  readonly changes?: readonly EventView[]
  readonly discardedChanges?: readonly { readonly type: string; readonly untilMs: number }[]
  /** Present if no store has served the query. */
  readonly missing?: readonly MissingStore[]
}

export interface AuditListing {
  /** Deletes, purges and cluster changes, newest first. */
  readonly records: readonly EventView[]
  readonly discardedMs: number
  readonly missing: readonly MissingStore[]
}

/** Every store has the whole log, so the first complete response suffices. */
export async function queryAuditLog(
  exchange: Exchange,
  stores: readonly string[],
  query: object,
  isComplete: (response: AuditResponse) => boolean = () => true,
): Promise<AuditResponse> {
  const missing: MissingStore[] = []
  let response: AuditResponse | undefined
  for (const store of stores) {
    const options = { timeoutMs: Math.min(AUDIT_TIMEOUT_MS, exchange.remainingMs) }
    try {
      response = (await exchange.services.router.admin.queryDiagnostics(
        store,
        'audit',
        query,
        options,
      )) as AuditResponse
      if (isComplete(response)) break
    } catch (error) {
      missing.push({ store, reason: `its audit log could not be read: ${String(error)}` })
    }
  }
  return response ?? { missing }
}

export interface AuditRequest {
  /** The types that the caller can use, of which `filter` selects some. */
  readonly types: readonly string[]
  /** Its `untilMs` is left to the caller, because a later record may still cover an earlier event. */
  readonly filter: EventQuery
  /** Selects the records of this store or gateway, which may have left the cluster. */
  readonly only: string | undefined
  /** The stores that have just responded. */
  readonly reachable: readonly string[]
}

export async function listAuditLog(exchange: Exchange, request: AuditRequest): Promise<AuditListing> {
  const { filter, only, reachable } = request
  const { group, level = 'debug', peer, sinceMs = 0 } = filter
  const admitsDeletions = group === undefined && isAtLeast('info', level)
  const types = request.types.filter(
    (type) => filter.types?.includes(type) !== false && (admitsDeletions || !DELETION_TYPES.includes(type)),
  )
  if (types.length === 0) return { records: [], discardedMs: 0, missing: [] }
  const others = only !== undefined && reachable.length === 0 ? await targetStores(exchange, undefined) : []
  const stores = [...reachable, ...others.filter((store) => store !== only)]
  const query = { types, stores: [only, peer].filter((store) => store !== undefined), sinceMs, limit: 2 ** 31 }
  const wantsChanges = types.some((type) => !DELETION_TYPES.includes(type))
  const response = await queryAuditLog(exchange, stores, query, ({ changes }) => !wantsChanges || changes !== undefined)
  const { records = [], changes = [], discardedMs = 0, discardedChanges = [], missing = [] } = response
  const selected = changes.filter(
    (change) =>
      isAtLeast(change.level, level) &&
      (group === undefined || change.group === group) &&
      (only === undefined || change.store === only) &&
      (peer === undefined || change.peer === peer || change.store === peer),
  )
  // The automatic operators fill their share of the log, which would add a warning to every unfiltered list.
  const discardedTimes = discardedChanges
    .filter(({ type }) => filter.types?.includes(type))
    .map(({ untilMs }) => untilMs)
  if (types.some((type) => DELETION_TYPES.includes(type))) discardedTimes.push(discardedMs)
  return {
    records: [...records, ...selected].sort((a, b) => (isNewer(a, b) ? -1 : 1)),
    discardedMs: Math.max(0, ...discardedTimes),
    missing,
  }
}

/** The ids of one process end in a counter, so its events of one millisecond keep their order. */
export function isNewer(a: Pick<EventView, 'ts' | 'id'>, b: Pick<EventView, 'ts' | 'id'>): boolean {
  if (a.ts !== b.ts) return a.ts > b.ts
  return a.id.length === b.id.length ? a.id > b.id : a.id.length > b.id.length
}

function isAtLeast(level: LogLevel, minimum: LogLevel): boolean {
  return LEVELS.indexOf(level) >= LEVELS.indexOf(minimum)
}
