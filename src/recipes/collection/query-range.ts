/** Validates a query, and turns it into a range of keys. A cursor is a position in that range. */
import { bytesToLatin1, isDate, utf8Decode, utf8Encode } from '../../base/index.ts'
import { base64, bytesOf, invalidArgument } from '../../client/index.ts'
import type { Declaration } from './declarations.ts'
import type { Catalog } from './definition.ts'
import { FIELD_TYPES } from './field-types.ts'
import { startOfPeriod } from './groups.ts'
import { encodeField, encodeTyped, kindOf, NULL_PART, titleOf, typeOfField } from './layout.ts'
import { isJsonObject, mapFields, own } from './record-json.ts'

const CHECKSUM_CHARS = 7
const SHOWN_CHARS_MAX = 50
/** An encoded day or time, in which `#20` is a space. Its groups are the clock, the fraction and the zone. */
export const ENCODED_TIME =
  /^s\d{4}-\d\d-\d\d(?:((?:T|#20)[\d:]{1,8})(\.\d+)?(Z|#20UTC|(?:#20[+-]?|[+-])[\d:]{2,8}(?:#20[a-z]{3,5})?)?)?!$/i
/** The text of a later year starts with a plus sign, which would sort first. */
const LAST_MS = Date.UTC(10_000, 0) - 1
const AFTER_ALL_TIMES = '9999-13'

export interface Query {
  readonly index?: string | undefined
  readonly where?: unknown
  readonly from?: unknown
  readonly to?: unknown
  readonly startsWith?: unknown
  readonly reverse?: boolean | undefined
  readonly limit?: number | undefined
  readonly cursor?: string | null | undefined
  readonly onInvalid?: unknown
}

/** One value of a query by an index. */
export interface Term {
  readonly name: 'where' | 'from' | 'to' | 'startsWith'
  /** That of its field in the index. */
  readonly position: number
  readonly isTyped: boolean
  readonly value: unknown
  /** The encoded value. */
  readonly part: string
  /** The encoded text, if `part` is the JSON of a `Date` instead. */
  readonly text?: string
}

/** The keys that a query selects, relative to the prefix of its index or of the records. */
export interface Range {
  readonly fixed: string
  /** These three follow `fixed`. `after` is the position of the cursor. */
  readonly from: string | undefined
  readonly to: string | undefined
  readonly after: string | undefined
  readonly reverse: boolean
  /** Identifies the query in the checksum of its cursors. */
  readonly identity: string
}

type Keys = readonly [fixed: string, from: string | undefined, to: string | undefined]

const QUERY_NAMES = ['index', 'where', 'from', 'to', 'startsWith', 'reverse', 'limit', 'cursor', 'onInvalid'] as const

/**
 * Copies a query, which its caller may go on to change. Fields are read by name, because a spread would drop a getter and
 * widen the selection. An invalid part is left for its error, and a subclass of `Date` keeps its methods.
 */
export function captured(query: Query): Query {
  const copy = (value: unknown): unknown => (isDate(value) && value.constructor === Date ? new Date(value) : value)
  const copyFields = (where: unknown): unknown =>
    isFields(where) ? mapFields(Object.keys(where), (field) => copy(own(where, field))) : where
  const names = QUERY_NAMES.filter((name) => name in query)
  return Object.fromEntries(names.map((name) => [name, name === 'where' ? copyFields(query.where) : copy(query[name])]))
}

function isFields(where: unknown): where is object {
  return isJsonObject(where) && !(Symbol.iterator in where) && !isDate(where)
}

export function idRange(catalog: Catalog, query: Query): Range {
  const { where, from = '\0', to } = query
  if (where !== undefined) throw invalidArgument('where requires an index; without one, from and to bound the ids')
  if (typeof from !== 'string' || (to !== undefined && typeof to !== 'string'))
    throw invalidArgument('without an index, from and to are ids, and must be strings')
  const start = startOf(query)
  const keys = [start ?? '', start ? undefined : from || '\0', to] as const
  return toRange(catalog, query, [], keys, keys)
}

export function termsOf(index: Declaration, query: Query): Term[] {
  const terms = query.where === undefined ? [] : whereTerms(index, query.where)
  const position = terms.length
  startOf(query)
  for (const name of ['from', 'to', 'startsWith'] as const) {
    if (query[name] === undefined) continue
    if (position === index.fields.length)
      throw invalidArgument(
        `from, to and startsWith bound the field after those of where, but where has every field of ${index.name}`,
      )
    terms.push(toTerm(index, name, position, query[name]))
  }
  return terms
}

/** The encoded values of the first `count` fields, as far as `where` has them. */
export function prefixOfTerms(terms: readonly Term[], count = terms.length): string {
  return terms.reduce(
    (prefix, { name, position, part }) => (name === 'where' && position < count ? prefix + part : prefix),
    '',
  )
}

/** `named` are the terms by which cursors identify the query. */
export function indexRange(
  catalog: Catalog,
  index: Declaration,
  query: Query,
  terms: readonly Term[],
  named: readonly Term[],
): Range {
  const keysOf = (list: readonly Term[]): Keys => {
    const part = (name: Term['name']): string | undefined => list.find((each) => each.name === name)?.part
    return [prefixOfTerms(list) + (part('startsWith')?.slice(0, -1) ?? ''), part('from'), part('to')]
  }
  const [fixed, ...bounds] = keysOf(terms)
  const [from, to] = bounds.map((bound) => (bound && terms.at(-1)?.isTyped === false ? startOfTime(bound) : bound))
  // The group of null lies within no bounds.
  const start = from ?? (index.total && to && 'b')
  return toRange(catalog, query, [index.name, ...index.fields], [fixed, start, to], keysOf(named))
}

function startOf({ startsWith, from, to }: Query): string | undefined {
  if (startsWith === undefined) return undefined
  if (typeof startsWith !== 'string' || !startsWith.isWellFormed())
    throw invalidArgument('startsWith must be a string of valid Unicode')
  if (from !== undefined || to !== undefined) throw invalidArgument('startsWith cannot be combined with from or to')
  return startsWith
}

function toRange(
  { scope, layout }: Catalog,
  { reverse = false, cursor }: Query,
  order: readonly string[],
  [fixed, from, to]: Keys,
  named: Keys,
): Range {
  if (typeof reverse !== 'boolean') throw invalidArgument('reverse must be true or false')
  const identity = JSON.stringify([bytesToLatin1(scope.namespace), layout.path, order, ...named, reverse])
  const range = { fixed, from, to, reverse, identity }
  return { ...range, after: cursor === undefined || cursor === null ? undefined : positionOf(cursor, range) }
}

/** Without its zone and trailing zeros, an encoded time sorts before itself with any number of digits. */
export function startOfTime(part: string): string {
  const [, clock, fraction = '', zone = ''] = ENCODED_TIME.exec(part) ?? []
  if (clock === undefined) return part
  const digits = fraction.slice(0, fraction.split('').findLastIndex((char) => char > '0') + 1)
  return part.slice(0, -1 - zone.length - fraction.length) + digits
}

/** `position` follows `fixed` in the last key of a page. */
export function toCursor({ identity }: Range, position: string): string {
  const text = base64(utf8Encode(checksum(identity, position) + position))
  return text
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replace(/={1,2}$/, '')
}

/** The checksum detects mistakes. A forged cursor is confined by the query's own prefix and bounds. */
function positionOf(cursor: unknown, range: Omit<Range, 'after'>): string {
  const isEncoded = typeof cursor === 'string' && /^[\w-]+$/.test(cursor) && cursor.length % 4 !== 1
  const text = (isEncoded && utf8Decode(bytesOf(cursor.replaceAll('-', '+').replaceAll('_', '/'), 'base64'))) || ''
  const position = text.slice(CHECKSUM_CHARS)
  if (isInside(range, position) && text.startsWith(checksum(range.identity, position))) return position
  throw invalidArgument(
    'cursor must come from a page of the same query, with the same index, where, from, to, startsWith and reverse',
    'omit cursor for the first page',
  )
}

/** Whether a query meets `key` before any other of these keys, on whichever page. */
export function comesFirst(base: string, range: Range, key: string, keys: readonly string[]): boolean {
  const prefix = base + range.fixed
  return !keys.some(
    (other) =>
      other.startsWith(prefix) &&
      isInside(range, other.slice(prefix.length)) &&
      (range.reverse ? isBefore(key, other) : isBefore(other, key)),
  )
}

function isInside({ from, to }: Pick<Range, 'from' | 'to'>, position: string): boolean {
  return (from === undefined || !isBefore(position, from)) && (to === undefined || isBefore(position, to))
}

/** Keys sort by their UTF-8 bytes, and strings by UTF-16 code units. */
function isBefore(one: string, other: string): boolean {
  return bytesToLatin1(utf8Encode(one)) < bytesToLatin1(utf8Encode(other))
}

/** FNV-1a. */
function checksum(identity: string, position: string): string {
  const text = identity + position
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return (hash >>> 0).toString(36).padStart(CHECKSUM_CHARS, '0')
}

export function boundsOf(base: string, { fixed, from, to, after, reverse }: Range) {
  const prefix = base + fixed
  const start = after === undefined || reverse ? from : `${after}\0`
  const end = after === undefined || !reverse ? to : after
  return {
    prefix,
    reverse,
    ...(start !== undefined && { start: prefix + start }),
    ...(end !== undefined && { end: prefix + end }),
  }
}

/** `where` must have the first fields of the index. */
export function whereTerms(index: Declaration, where: unknown): Term[] {
  const { fields } = index
  if (!isFields(where))
    throw invalidArgument(`the fields to match must be an object, such as { ${JSON.stringify(fields[0])}: value }`)
  const given = Object.keys(where)
  const unknown = given.find((field) => !fields.includes(field))
  if (unknown !== undefined)
    throw invalidArgument(
      `${titleOf(index)} has no field ${JSON.stringify(unknown.slice(0, SHOWN_CHARS_MAX))}; it has ${fields.join(', ') || 'none'}`,
    )
  return fields.slice(0, given.length).map((field, position) => {
    if (given.includes(field)) return toTerm(index, 'where', position, (where as Record<string, unknown>)[field])
    throw invalidArgument(`where must have the first fields of ${titleOf(index)}, but skips ${field}`)
  })
}

/** Rejects an undefined field, which would otherwise widen the query to other records. */
function toTerm(index: Declaration, name: Term['name'], position: number, given: unknown): Term {
  const field = String(index.fields[position])
  const type = typeOfField(index, field)
  const subject = name === 'where' ? field : name
  if (given === null && index.total && name === 'where')
    return { name, position, isTyped: true, value: null, part: NULL_PART }
  if (typeof given === 'bigint' && String(Number(given)) !== String(given))
    throw invalidArgument(
      `${subject} has more digits than an index can hold`,
      'store and query such a number as a string',
    )
  if (name === 'startsWith' && (type ?? 'string') !== 'string')
    throw invalidArgument(`startsWith requires strings, but the field ${field} has the type ${type}`, 'use from and to')
  const value = typeof given === 'bigint' ? Number(given) : given
  const isUntypedDate = type === undefined && isDate(value) && !Number.isNaN(value.getTime())
  const part = isUntypedDate ? encodeDate(value, name, index) : encodeTyped(value, type, index)
  if (part !== undefined && (startOfPeriod(index, field, value) ?? part) !== part)
    throw invalidArgument(
      `${subject} must be the start of ${index.total?.per?.[field] === 'hour' ? 'an' : 'a'} ${index.total?.per?.[field]} in UTC, by which ${titleOf(index)} groups`,
      'for a part of a period, scan an index, or declare a total with a shorter period',
    )
  if (part !== undefined) return { name, position, isTyped: type !== undefined, value, part }
  if (type === undefined)
    throw invalidArgument(`${subject} must be a string, a number, a boolean or a Date, not ${kindOf(value, type)}`)
  throw invalidArgument(
    `the field ${field} of ${titleOf(index)} has the type ${type}, so ${name === 'where' ? 'its value' : name} ` +
      `must be ${FIELD_TYPES[type]}, not ${kindOf(value, type)}`,
  )
}

/** For a field without a type. */
export function encodeDate(date: Date, name: Term['name'], index: Declaration): string {
  return encodeField(name !== 'where' && date.getTime() > LAST_MS ? AFTER_ALL_TIMES : date.toISOString(), index)
}
