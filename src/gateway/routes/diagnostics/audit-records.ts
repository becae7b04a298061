/** Matches the records of the audit log with the emitted events that they stand for. */
import type { EventQuery, EventView } from '../../ports/history-port.ts'
import { DELETION_TYPES } from './audit-log.ts'

/** If the clocks of a gateway and a leader differ by more, a delete may be listed twice. */
const CLOCK_SKEW_MS = 5_000
/** Shards keep deduplication records for this long. A later request with the same key is a new delete. */
const DEDUPLICATION_MS = 11 * 60_000

interface TimedRecord {
  readonly record: EventView
  readonly fromMs: number
  readonly toMs: number
}

export class AuditRecords {
  readonly #byCall: Map<string, TimedRecord[]>
  readonly #byRetryId: Map<unknown, TimedRecord[]>
  readonly #changeIds: ReadonlySet<string>
  readonly #listsShares: boolean

  constructor(records: readonly EventView[], { types }: EventQuery) {
    this.#listsShares = types?.includes('deletion_recorded') === true
    const isDeletion = ({ type }: EventView): boolean => DELETION_TYPES.includes(type)
    this.#changeIds = new Set(records.filter((record) => !isDeletion(record)).map(({ id }) => id))
    const timed = records.filter(isDeletion).map((record) => ({
      record,
      fromMs: Date.parse(record.ts),
      toMs: Date.parse(String(record.data.endedAt ?? record.ts)),
    }))
    this.#byCall = Map.groupBy(timed, ({ record }) => callOf(record))
    this.#byRetryId = Map.groupBy(timed, ({ record }) => record.data.retryId)
    this.#byRetryId.delete(undefined)
  }

  replaces(event: EventView): boolean {
    if (event.type === 'deletion_recorded') return !this.#listsShares && this.#includesShare(event)
    if (event.type !== 'range_deleted') return this.#changeIds.has(event.id)
    const repeated = overlapping(event, DEDUPLICATION_MS, this.#byRetryId.get(event.data.retryId))
    return repeated.length > 0 || this.#recordsOf(event).length > 0
  }

  /** Completes each record of `page` with its gateway events, except those that match several records. */
  join(page: readonly EventView[], emitted: readonly EventView[]): EventView[] {
    const deletes = emitted.filter(({ type }) => type === 'range_deleted')
    const byRecord = Map.groupBy(deletes, (event) => {
      const [record, other] = this.#recordsOf(event)
      return other === undefined ? record : undefined
    })
    return page.map((item) => joined(item, byRecord.get(item)))
  }

  #recordsOf(event: EventView): EventView[] {
    return overlapping(event, CLOCK_SKEW_MS, this.#byCall.get(callOf(event)))
  }

  #includesShare(event: EventView): boolean {
    const startedMs = Date.parse(String(event.data.startedAt))
    return (this.#byCall.get(callOf(event)) ?? []).some(({ fromMs, toMs }) => startedMs >= fromMs && startedMs <= toMs)
  }
}

/** The records that began before the event's request ended, and ended at most `gapMs` before it began. */
function overlapping({ ts, data }: EventView, gapMs: number, records: readonly TimedRecord[] = []): EventView[] {
  const startedMs = Date.parse(String(data.startedAt))
  const endedMs = Date.parse(ts)
  return records
    .filter(({ fromMs, toMs }) => endedMs >= fromMs - CLOCK_SKEW_MS && startedMs <= toMs + gapMs)
    .map(({ record }) => record)
}

/** A record of a call without a request id shows its own id in that field. */
function callOf({ type, data: { kind = type, requestId, record, address, token } }: EventView): string {
  return JSON.stringify([kind, requestId === record ? undefined : requestId, address, token])
}

/** A record lacks the part of a leader that crashed, so the earlier start and the larger count apply. */
function joined(record: EventView, events: readonly EventView[] | undefined): EventView {
  if (events === undefined) return record
  const first = events.reduce((earliest, event) => (event.ts <= earliest.ts ? event : earliest))
  const { keys, atLeast, ...fields } = record.data
  const recorded = Number(keys ?? atLeast)
  const count = Math.max(recorded, keysDeletedBy(events))
  // Events that add nothing to an unresolved record may lack the request that it is waiting for.
  const isExact = events.every(({ data }) => data.keys !== undefined) && (keys !== undefined || count > recorded)
  const [startedAt] = [record.ts, String(first.data.startedAt)].sort()
  return { ...first, ts: record.ts, data: { [isExact ? 'keys' : 'atLeast']: count, ...fields, startedAt } }
}

/** Requests with one idempotency key may report the same keys, so only the largest of them counts. */
function keysDeletedBy(events: readonly EventView[]): number {
  const counts = new Map<unknown, number>()
  for (const event of events) {
    const request = event.data.retryId ?? event
    counts.set(request, Math.max(counts.get(request) ?? 0, Number(event.data.keys ?? 0)))
  }
  return [...counts.values()].reduce((sum, count) => sum + count, 0)
}
