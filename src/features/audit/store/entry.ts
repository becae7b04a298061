/**
 * The format of the audit log. An entry is one store's share of a delete, and a record is the entries of all stores.
 * A change is a copy of an event that has changed the whole cluster.
 *
 *   audit.0, audit.1   a `FileRecord` of JSON: { format: 1, discardedMs, entries, changes, discardedChanges }
 *
 * Stores exchange the same document. Times are Unix milliseconds on the clock of the entry's store.
 * Release 0.8.0 omits the last two fields, and ignores them.
 */
import type { LogLevel } from '../../../base/index.ts'
import { ORIGIN_CHARS_MAX } from '../../../protocol/index.ts'

/** Entries with the same subject belong to one record unless they are further apart than this. */
export const RECORD_GAP_MS = 10_000
/** An entry accepts requests, and a record accepts entries, for this long after its start. */
export const GROUPING_MS_MAX = 60_000

export interface Subject {
  readonly type: 'range_deleted' | 'queue_purged'
  /** Latin-1. `end` is null at the end of the key space. */
  readonly start: string
  readonly end: string | null
  /** The caller did not send its range, so the bounds enclose the slices that removed keys. */
  readonly isInferred: boolean
  readonly address: string
  readonly requestId: string | null
  readonly token: string | null
  /** The state of the purged jobs, or the phase of the restore that replaces the range. */
  readonly state: string | null
  /** Equal for all attempts of an idempotent HTTP request. */
  readonly retryId?: string
}

export interface Entry extends Subject {
  readonly id: string
  /** Only the process that created an entry changes it, so the highest version is the current one. */
  readonly version: number
  readonly store: string
  /** Read before the first proposal, so that it precedes every effect. */
  readonly startedMs: number
  readonly endedMs: number
  readonly deleted: number
  /** The requests that are running, or whose outcome is unknown. */
  readonly unresolved: number
}

export interface Change {
  readonly id: string
  /** ISO 8601. */
  readonly ts: string
  readonly level: LogLevel
  readonly type: string
  /** The store or storeless gateway that emitted it. */
  readonly store: string
  readonly group?: number
  readonly term?: number
  readonly index?: number
  readonly peer?: string
  readonly traceId?: string
  readonly data: Readonly<Record<string, unknown>>
}

export interface ChangeContents {
  readonly changes?: readonly Change[]
  /** The time of the newest change of each type that was evicted. */
  readonly discardedChanges?: readonly { readonly type: string; readonly untilMs: number }[]
}

export interface Contents extends ChangeContents {
  readonly format: 1
  /** The end of the newest record that was evicted, or 0. */
  readonly discardedMs: number
  readonly entries: Entry[]
}

/** Equal for all slices of one delete. */
export function subjectKey({ type, start, end, isInferred, address, requestId, token, state }: Subject): string {
  return JSON.stringify(isInferred ? [address] : [type, start, end, address, requestId, token, state])
}

export function restorePhaseOf({ type, state }: Subject): string | null {
  return type === 'range_deleted' ? state : null
}

export function mayHaveDeleted({ deleted, unresolved }: Entry): boolean {
  return deleted > 0 || unresolved > 0
}

export function enclosingRange(a: Subject, b: Subject): Pick<Subject, 'start' | 'end'> {
  const start = a.start < b.start ? a.start : b.start
  if (a.end === null || b.end === null) return { start, end: null }
  return { start, end: a.end > b.end ? a.end : b.end }
}

/** The sum has the id, store and start time of `earlier`. */
export function sumOf(earlier: Entry, later: Entry): Entry {
  return {
    ...earlier,
    ...enclosingRange(earlier, later),
    endedMs: Math.max(earlier.endedMs, later.endedMs),
    deleted: earlier.deleted + later.deleted,
    unresolved: earlier.unresolved + later.unresolved,
  }
}

export function eventOf(total: Entry) {
  const { type, id, start, end, deleted, address, token, retryId } = total
  const restore = restorePhaseOf(total)
  const isExact = total.unresolved === 0 || restore === 'finished'
  const isCut = Math.max(start.length, end?.length ?? 0) >= ORIGIN_CHARS_MAX
  const data = {
    startedAt: new Date(total.startedMs).toISOString(),
    endedAt: new Date(total.endedMs).toISOString(),
    start: printableKey(start),
    ...(end === null ? {} : { end: printableKey(end) }),
    ...(total.isInferred || isCut ? { approximate: true } : {}),
    ...(isExact ? {} : { atLeast: deleted }),
    ...(token === null ? {} : { token }),
    address,
    record: id,
    ...(retryId === undefined ? {} : { retryId }),
    ...(restore === null ? {} : { restore }),
  }
  if (type === 'queue_purged')
    return { type, data: { ...(isExact ? { jobs: deleted } : {}), state: total.state ?? 'all', ...data } }
  return { type, data: { ...(isExact ? { keys: deleted } : {}), ...data, requestId: total.requestId ?? id } }
}

function printableKey(key: string): string {
  return key.replace(/[^!-~]|%/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`)
}
