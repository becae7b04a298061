/**
 * The audit log as part of an event list. A record replaces the events that gateways and leaders emitted for the same
 * delete. Each page reads the whole log, which is small, so that this does not depend on where a page ends.
 */
import { FlotillaError } from '../../../protocol/index.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { EventQuery, EventView } from '../../ports/history-port.ts'
import type { MissingStore } from './fan-out.ts'

const AUDIT_TYPES = ['range_deleted', 'queue_purged']
/** Leaves the store time to collect the latest entries from the others. */
const AUDIT_TIMEOUT_MS = 1_500
/** The largest distance between the start of a request and its record, on different clocks. */
const SAME_REQUEST_MS = 60_000

export interface AuditResponse {
  /** By start time and id, descending. */
  readonly records?: readonly EventView[]
  readonly discardedMs?: number
  /** Present if no store has served the query. */
  readonly missing?: readonly MissingStore[]
}

/** Every store has the whole log, so the first response suffices. */
export async function queryAuditLog(
  exchange: Exchange,
  stores: readonly string[],
  query: object,
): Promise<AuditResponse> {
  const missing: MissingStore[] = []
  for (const store of stores) {
    const timeoutMs = Math.min(AUDIT_TIMEOUT_MS, exchange.remainingMs)
    try {
      return (await exchange.services.router.admin.queryDiagnostics(store, 'audit', query, {
        timeoutMs,
      })) as AuditResponse
    } catch (error) {
      // Stores up to 0.4.0 reject the topic, and 0.5.0 rejects the report of a restore.
      if (error instanceof FlotillaError && error.code === 'INVALID_ARGUMENT') continue
      missing.push({ store, reason: `its audit log could not be read: ${String(error)}` })
    }
  }
  return { missing }
}

/** Returns undefined if no record can pass the filter. */
export function auditQueryOf(filter: EventQuery, only: string | undefined): object | undefined {
  const { group, level, peer, sinceMs = 0 } = filter
  const types = AUDIT_TYPES.filter((type) => filter.types?.includes(type) !== false)
  if (types.length === 0 || group !== undefined || level === 'warn' || level === 'error') return undefined
  return { types, stores: [only, peer].filter((store) => store !== undefined), sinceMs, limit: 2 ** 31 }
}

interface TimedRecord {
  readonly record: EventView
  readonly fromMs: number
  readonly toMs: number
}

export class AuditRecords {
  readonly #byCall = new Map<string, TimedRecord[]>()
  readonly #retryIds = new Set<unknown>()
  readonly #listsShares: boolean

  constructor(records: readonly EventView[], { types }: EventQuery) {
    this.#listsShares = types?.includes('deletion_recorded') === true
    for (const record of records) {
      const { retryId, endedAt = record.ts } = record.data
      const key = callOf(record)
      const timed = this.#byCall.get(key) ?? []
      timed.push({ record, fromMs: Date.parse(record.ts), toMs: Date.parse(String(endedAt)) })
      this.#byCall.set(key, timed)
      if (retryId !== undefined) this.#retryIds.add(retryId)
    }
  }

  replaces(event: EventView): boolean {
    if (event.type === 'deletion_recorded') return !this.#listsShares && this.#recordsOf(event, 0).length > 0
    if (event.type !== 'range_deleted') return false
    return this.#retryIds.has(event.data.retryId) || this.#recordsOf(event, SAME_REQUEST_MS).length > 0
  }

  /** Completes each record of `page` with its first gateway event. A reused request id may make that ambiguous. */
  join(page: readonly EventView[], emitted: readonly EventView[]): EventView[] {
    const first = new Map<EventView, EventView>()
    for (const event of emitted.filter(({ type }) => type === 'range_deleted')) {
      const [record, other] = this.#recordsOf(event, SAME_REQUEST_MS)
      if (record === undefined || other !== undefined) continue
      if (event.ts <= (first.get(record) ?? event).ts) first.set(record, event)
    }
    return page.map((item) => joined(item, first.get(item)))
  }

  #recordsOf(event: EventView, toleranceMs: number): EventView[] {
    const startedMs = Date.parse(String(event.data.startedAt))
    return (this.#byCall.get(callOf(event)) ?? [])
      .filter(({ fromMs, toMs }) => startedMs >= fromMs - toleranceMs && startedMs <= toMs + toleranceMs)
      .map(({ record }) => record)
  }
}

/** A record of a call without a request id shows its own id in that field. */
function callOf({ type, data: { kind = type, requestId, record, address, token } }: EventView): string {
  return JSON.stringify([kind, requestId === record ? undefined : requestId, address, token])
}

/** A record lacks the part of a leader that crashed, so the earlier start and the larger count apply. */
function joined(record: EventView, event: EventView | undefined): EventView {
  if (event === undefined) return record
  const { keys, atLeast, ...fields } = record.data
  const counted =
    Number(event.data.keys) >= Number(keys ?? atLeast) ? { keys: event.data.keys, ...fields } : record.data
  const [startedAt] = [record.ts, String(event.data.startedAt)].sort()
  return { ...event, ts: record.ts, data: { ...counted, startedAt } }
}
