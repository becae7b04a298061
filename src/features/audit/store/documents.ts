/**
 * Validates the audit log's file, and the documents that stores and gateways send to it. Unknown fields are dropped.
 * Every embedded store loads this file, so it does not use zod, which would add a fifth to the time of a short script.
 */
import { ORIGIN_CHARS_MAX } from '../../../protocol/index.ts'
import type { Change, Contents, Entry } from './entry.ts'
import type { RestoreReport } from './table.ts'

/** A position in the changes of one run of a store. */
export interface Cursor {
  readonly instance: string
  readonly sequence: number
}

interface Exchange {
  readonly contents: Contents
  readonly after: Cursor
}

interface ExchangeReply {
  readonly contents: Contents
  readonly cursor: Cursor
}

interface Listing {
  readonly types: string[]
  /** Selects the records in which all of these stores took part. */
  readonly stores: string[]
  readonly sinceMs: number
  readonly limit: number
}

interface ChangeReport {
  readonly changes: Change[]
}

/** Longer texts of a change are cut, so that one change cannot displace all others. */
const TEXT_CHARS_MAX = 8_192

const INVALID = Symbol('invalid')
type Parser<T> = (value: unknown) => T | typeof INVALID

const string: Parser<string> = (value) => (typeof value === 'string' ? value : INVALID)
const number: Parser<number> = (value) => (typeof value === 'number' && Number.isFinite(value) ? value : INVALID)
const truncated: Parser<string> = (value) => (typeof value === 'string' ? value.slice(0, ORIGIN_CHARS_MAX) : INVALID)

function integer(min = Number.MIN_SAFE_INTEGER, max = Number.MAX_SAFE_INTEGER): Parser<number> {
  return (value) =>
    typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max ? value : INVALID
}

function oneOf<const T>(...allowed: T[]): Parser<T> {
  return (value) => (allowed.includes(value as T) ? (value as T) : INVALID)
}

function nullable<T>(parse: Parser<T>): Parser<T | null> {
  return (value) => (value === null ? null : parse(value))
}

function optional<T>(parse: Parser<T>): Parser<T | undefined> {
  return (value) => (value === undefined ? undefined : parse(value))
}

function array<T>(parse: Parser<T>): Parser<T[]> {
  return (value) => {
    if (!Array.isArray(value)) return INVALID
    const items = value.map((item) => parse(item))
    return items.includes(INVALID) ? INVALID : (items as T[])
  }
}

/** A field is omitted if its parser returns undefined. */
function object<T>(fields: { readonly [Name in keyof Required<T>]: Parser<T[Name]> }): Parser<T> {
  const parsers = Object.entries<Parser<unknown>>(fields)
  return (value) => {
    if (typeof value !== 'object' || value === null) return INVALID
    const result: Record<string, unknown> = {}
    for (const [name, parse] of parsers) {
      const field = parse(Reflect.get(value, name))
      if (field === INVALID) return INVALID
      if (field !== undefined) result[name] = field
    }
    return result as T
  }
}

function orUndefined<T>(parse: Parser<T>): (value: unknown) => T | undefined {
  return (value) => {
    const parsed = parse(value)
    return parsed === INVALID ? undefined : parsed
  }
}

const time = integer(0, 8e15)

const entry = object<Entry>({
  type: oneOf('range_deleted', 'queue_purged'),
  start: string,
  end: nullable(string),
  isInferred: oneOf(true, false),
  address: string,
  requestId: nullable(string),
  token: nullable(string),
  state: nullable(string),
  retryId: optional(string),
  id: string,
  version: integer(),
  store: string,
  startedMs: time,
  endedMs: time,
  deleted: integer(0),
  unresolved: integer(0),
})
const change = object<Change>({
  id: string,
  ts: (value) => (typeof value === 'string' && time(Date.parse(value)) !== INVALID ? value : INVALID),
  level: oneOf('info', 'warn', 'error'),
  type: string,
  store: string,
  group: optional(number),
  term: optional(number),
  index: optional(number),
  peer: optional(string),
  traceId: optional(string),
  data(value) {
    if (typeof value !== 'object' || value === null) return INVALID
    const cut = (field: unknown): unknown => (typeof field === 'string' ? field.slice(0, TEXT_CHARS_MAX) : field)
    return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, cut(field)]))
  },
})
const contents = object<Contents>({
  format: oneOf(1),
  discardedMs: time,
  entries: array(entry),
  changes: optional(array(change)),
  discardedChanges: optional(array(object({ type: string, untilMs: time }))),
})
const cursor = object<Cursor>({ instance: string, sequence: integer() })
const restore = object<RestoreReport>({
  id: truncated,
  phase: oneOf('started', 'finished'),
  elapsedMs: integer(0),
  start: truncated,
  end: nullable(truncated),
  deleted: integer(0),
  address: truncated,
  requestId: truncated,
  token: (value) => nullable(truncated)(value ?? null),
})

const parseExchange = orUndefined(object<Exchange>({ contents, after: cursor }))
const parseRestore = orUndefined(object<{ restore: RestoreReport }>({ restore }))
const parseListing = orUndefined(
  object<Listing>({ types: array(string), stores: array(string), sinceMs: number, limit: integer(1) }),
)

/** These return undefined for an invalid document. */
export const parseContents = orUndefined(contents)
export const parseChanges = orUndefined(object<ChangeReport>({ changes: array(change) }))
export const parseReply = orUndefined(object<ExchangeReply>({ contents, cursor }))

export function parseQuery(query: unknown): Exchange | { restore: RestoreReport } | ChangeReport | Listing | undefined {
  return parseExchange(query) ?? parseRestore(query) ?? parseChanges(query) ?? parseListing(query)
}
