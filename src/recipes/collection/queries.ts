/**
 * Lists and finds records. A query reads entries from the index that it predicts, and then their records together with
 * the definition. It drops each entry that its record does not confirm, and starts again if the index has changed.
 */
import { bytesToLatin1, isDate, present, utf8Decode, utf8Encode } from '../../base/index.ts'
import { andThen, base64, bytesOf, type Codec, invalidArgument, keyText, type Tx } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import {
  type Catalog,
  checkIndexName,
  currentOf,
  type Declaration,
  type Definition,
  isSameIndex,
} from './definition.ts'
import { encodeField, type Index, parseRecord } from './layout.ts'
import type { Page, StoredRecord } from './types.ts'

const LIMIT_DEFAULT = 100
/** The entries of one round. A request has room for these and the definition. */
const ROUND_ENTRIES_MAX = 999
/** This many of the largest records fit in one response, and use little of a transaction's limits. */
const SMALL_ROUND_ENTRIES = 50
const CHECKSUM_CHARS = 7
const SHOWN_CHARS_MAX = 50

/** A client, a transaction or a snapshot, in the namespace of the collection's client. */
export type Source = Pick<Tx, 'getMany' | 'scan'>

export interface Reader<Value> {
  readonly catalog: Catalog
  readonly source: Source
  readonly codec: Codec<Value, never>
  /** Without a schema, the JSON that confirmed an entry is the result. */
  readonly hasSchema: boolean
  readonly isTransaction: boolean
}

export interface Query {
  readonly index?: string | undefined
  readonly where?: unknown
  readonly from?: unknown
  readonly to?: unknown
  readonly reverse?: boolean | undefined
  readonly limit?: number | undefined
  readonly cursor?: string | undefined
}

export const QUERY_FIELDS = ['index', 'where', 'from', 'to', 'reverse', 'limit', 'cursor']

/** The keys that a query selects, relative to the prefix of its index or of the records. */
interface Range {
  readonly fixed: string
  /** These three follow `fixed`. `after` is the position of the cursor. */
  readonly from: string | undefined
  readonly to: string | undefined
  readonly after: string | undefined
  readonly reverse: boolean
  /** Identifies the query in the checksum of its cursors. */
  readonly identity: string
}

interface Match {
  readonly key: string
  readonly id: string
  readonly bytes: Uint8Array
  readonly json: unknown
}

const INDEX_CHANGED = Symbol('index changed')

export async function list<Value>(reader: Reader<Value>, query: Query): Promise<Page<Value>> {
  const { catalog, source } = reader
  const { index: name, reverse = false, limit = LIMIT_DEFAULT } = query
  if (typeof reverse !== 'boolean') throw invalidArgument('reverse must be true or false')
  if (!Number.isSafeInteger(limit) || limit < 1) throw invalidArgument('limit must be a positive integer')
  const wanted = Math.min(limit + 1, Number.MAX_SAFE_INTEGER)
  if (name === undefined) {
    const { records } = catalog.layout
    const range = idRange(catalog, query)
    const matches: Match[] = []
    for await (const { key, value } of source.scan({ ...boundsOf(records, range), limit: wanted })) {
      const text = keyText(key)
      matches.push({ key: text, id: text.slice(records.length), bytes: value, json: undefined })
    }
    return await toPage(reader, matches, limit, records, range)
  }
  const page = await withIndex(
    reader,
    name,
    (declaration) => indexRange(catalog, declaration, query),
    async (index, range) => {
      const matches = await readMatches(reader, index, range, wanted)
      return matches === INDEX_CHANGED ? matches : toPage(reader, matches, limit, catalog.layout.prefixOf(index), range)
    },
  )
  return page ?? { items: [] }
}

export function find<Value>(
  reader: Reader<Value>,
  name: string,
  where: unknown,
): Promise<StoredRecord<Value> | undefined> {
  const { catalog, source } = reader
  const prepare = (declaration: Declaration): string => {
    if (!declaration.unique) throw invalidArgument(`find requires a unique index, but ${name} is not; use list`)
    const values = fixedFields(declaration, where)
    if (values.length === declaration.fields.length) return values.join('')
    throw invalidArgument(`find must be given every field of the index ${name}: ${declaration.fields.join(', ')}`)
  }
  return withIndex(reader, name, prepare, async (index, fixed) => {
    const key = catalog.layout.prefixOf(index) + fixed
    // The key may exceed the key limit, in which case no record has the value.
    const isPossible = catalog.layout.fits(key)
    for (let previous: string | undefined; ;) {
      const [value] = isPossible ? await source.getMany([key]) : []
      const id = value && catalog.layout.idIn(value)
      if (id !== undefined && id === previous) return undefined
      const matches = await confirm(reader, index, id === undefined ? [] : [{ key, id }])
      if (matches === INDEX_CHANGED) return matches
      if (matches[0] !== undefined) return await toRecord(reader, matches[0])
      if (id === undefined) return undefined
      // The entry is stale, or the value has passed to another record between the two reads.
      previous = id
    }
  })
}

/** Validates a query with `prepare`, and runs it on the ready index. Returns undefined if there are no records yet. */
async function withIndex<Prepared, Result>(
  { catalog, source }: Reader<unknown>,
  name: string,
  prepare: (declaration: Declaration) => Prepared,
  run: (index: Index, prepared: Prepared) => Promise<Result | typeof INDEX_CHANGED>,
): Promise<Result | undefined> {
  checkIndexName(name)
  const { layout } = catalog
  const declared = catalog.declarationOf(name)
  const prepared = declared && prepare(declared)
  const named = ({ indexes }: Definition): Index | undefined => indexes.find((each) => each.name === name)
  const read = async (): Promise<Index | undefined> =>
    named(catalog.decode((await source.getMany([layout.definition]))[0]))
  let index = named(catalog.latest)
  if (!index?.ready || declared === undefined || !isSameIndex(declared, index)) index = await read()
  for (; ; index = await read()) {
    if (index === undefined && declared === undefined)
      throw invalidArgument(`the collection ${layout.name} has no index ${name}`)
    if (!index?.ready) {
      let isEmpty = true
      for await (const _ of source.scan({ ...layout.allRecords, limit: 1 })) isEmpty = false
      if (isEmpty) return undefined
      // The first write may have just stored the index.
      index = await read()
      if (!index?.ready) throw notReady(layout.name, name)
    }
    catalog.checkDeclaration(index)
    const result = await run(index, prepared ?? prepare(index))
    if (result !== INDEX_CHANGED) return result
  }
}

/** Reads until it has `wanted` confirmed entries, or reaches the end of the range. */
async function readMatches(
  reader: Reader<unknown>,
  index: Index,
  range: Range,
  wanted: number,
): Promise<Match[] | typeof INDEX_CHANGED> {
  const { layout } = reader.catalog
  const matches: Match[] = []
  let bounds: Parameters<Source['scan']>[0] = boundsOf(layout.prefixOf(index), range)
  let aheadMax = reader.isTransaction ? SMALL_ROUND_ENTRIES : ROUND_ENTRIES_MAX
  for (let seen = 0; ;) {
    const needed = Math.min(ROUND_ENTRIES_MAX, wanted - matches.length)
    // The rounds double in size while they find only stale entries, so the last one reads more records than it needs.
    const limit = Math.max(needed, Math.min(aheadMax, seen - matches.length))
    const entries: { key: string; id: string }[] = []
    const keys: Uint8Array[] = []
    for await (const { key, value } of reader.source.scan({ ...bounds, limit })) {
      keys.push(key)
      const id = layout.idIn(value)
      if (id !== undefined) entries.push({ key: utf8Decode(key) ?? '', id })
    }
    const confirmed = await confirm(reader, index, entries).catch((error: unknown) => {
      const isAhead = limit > Math.max(needed, SMALL_ROUND_ENTRIES)
      if (!isAhead || !(error instanceof FlotillaError) || error.code !== 'BATCH_TOO_LARGE') throw error
      aheadMax = SMALL_ROUND_ENTRIES
    })
    if (confirmed === undefined) continue
    if (confirmed === INDEX_CHANGED) return confirmed
    matches.push(...confirmed)
    if (matches.length >= wanted || keys.length < limit) return matches
    seen += limit
    const last = present(keys.at(-1), 'the last entry')
    bounds = { ...bounds, ...(range.reverse ? { end: last } : { start: Uint8Array.of(...last, 0) }) }
  }
}

/** The definition is read after the entries, so it proves that they were complete. */
async function confirm(
  { catalog, source }: Reader<unknown>,
  index: Index,
  entries: readonly { readonly key: string; readonly id: string }[],
): Promise<Match[] | typeof INDEX_CHANGED> {
  const { layout } = catalog
  const values = await source.getMany([...entries.map(({ id }) => layout.records + id), layout.definition])
  if (!currentOf(catalog.decode(values.at(-1)), index)?.ready) return INDEX_CHANGED
  const matches: Match[] = []
  for (const [i, { key, id }] of entries.entries()) {
    const bytes = values[i]
    const json = parseRecord(bytes)
    if (bytes !== undefined && layout.entry(index, id, json) === key) matches.push({ key, id, bytes, json })
  }
  return matches
}

/** A match beyond the limit shows that there is another page. */
async function toPage<Value>(
  reader: Reader<Value>,
  matches: readonly Match[],
  limit: number,
  prefix: string,
  { fixed, identity }: Range,
): Promise<Page<Value>> {
  const items: StoredRecord<Value>[] = []
  for (const match of matches.slice(0, limit)) {
    const item = toRecord(reader, match)
    items.push('then' in item ? await item : item)
  }
  if (matches.length <= limit) return { items }
  const position = present(matches[limit - 1], 'the last match').key.slice(prefix.length + fixed.length)
  const text = base64(utf8Encode(checksum(identity, position) + position))
  return { items, cursor: text.replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '') }
}

function toRecord<Value>(
  { catalog, codec, hasSchema }: Reader<Value>,
  { id, bytes, json }: Match,
): StoredRecord<Value> | Promise<StoredRecord<Value>> {
  if (json !== undefined && !hasSchema) return { id, value: json as Value }
  return andThen(codec.decode(bytes, catalog.layout.records + id), (value) => ({ id, value }))
}

function idRange(catalog: Catalog, query: Query): Range {
  const { where, from = '\0', to } = query
  if (where !== undefined) throw invalidArgument('where requires an index; without one, from and to bound the ids')
  if (typeof from !== 'string' || (to !== undefined && typeof to !== 'string'))
    throw invalidArgument('without an index, from and to are ids, and must be strings')
  return toRange(catalog, query, [], '', from || '\0', to)
}

function indexRange(catalog: Catalog, index: Declaration, query: Query): Range {
  const values = query.where === undefined ? [] : fixedFields(index, query.where)
  if (values.length === index.fields.length && (query.from !== undefined || query.to !== undefined))
    throw invalidArgument(
      `from and to bound the field after those of where, but where has every field of ${index.name}`,
    )
  const [from, to] = (['from', 'to'] as const).map((name) =>
    query[name] === undefined ? undefined : encodeArgument(name, query[name]),
  )
  return toRange(catalog, query, [index.name, ...index.fields], values.join(''), from, to)
}

function toRange(
  { scope, layout }: Catalog,
  { reverse = false, cursor }: Query,
  order: readonly string[],
  fixed: string,
  from: string | undefined,
  to: string | undefined,
): Range {
  const identity = JSON.stringify([bytesToLatin1(scope.namespace), layout.name, order, fixed, from, to, reverse])
  const range = { fixed, from, to, reverse, identity }
  return { ...range, after: cursor === undefined ? undefined : positionOf(cursor, range) }
}

/** The checksum detects mistakes. A forged cursor is confined by the query's own prefix and bounds. */
function positionOf(cursor: unknown, { identity, from, to }: Omit<Range, 'after'>): string {
  const isEncoded = typeof cursor === 'string' && /^[\w-]+$/.test(cursor) && cursor.length % 4 !== 1
  const text = (isEncoded && utf8Decode(bytesOf(cursor.replaceAll('-', '+').replaceAll('_', '/'), 'base64'))) || ''
  const position = text.slice(CHECKSUM_CHARS)
  const isBefore = (bound: string): boolean => bytesToLatin1(utf8Encode(position)) < bytesToLatin1(utf8Encode(bound))
  const isInside = (from === undefined || !isBefore(from)) && (to === undefined || isBefore(to))
  if (isInside && text.startsWith(checksum(identity, position))) return position
  throw invalidArgument(
    'cursor must come from a page of the same query, with the same index, where, from, to and reverse',
    'omit cursor for the first page',
  )
}

/** FNV-1a. */
function checksum(identity: string, position: string): string {
  const text = identity + position
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return (hash >>> 0).toString(36).padStart(CHECKSUM_CHARS, '0')
}

function boundsOf(base: string, { fixed, from, to, after, reverse }: Range): Parameters<Source['scan']>[0] {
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

/** Encodes the fields of `where`, which must be the first fields of the index. */
function fixedFields({ name, fields }: Declaration, where: unknown): string[] {
  if (typeof where !== 'object' || where === null || Array.isArray(where) || Symbol.iterator in where || isDate(where))
    throw invalidArgument(`the fields to match must be an object, such as { ${JSON.stringify(fields[0])}: value }`)
  const given = Object.keys(where)
  const unknown = given.find((field) => !fields.includes(field))
  if (unknown !== undefined)
    throw invalidArgument(
      `the index ${name} has no field ${JSON.stringify(unknown.slice(0, SHOWN_CHARS_MAX))}; it has ${fields.join(', ')}`,
    )
  return fields.slice(0, given.length).map((field) => {
    if (given.includes(field)) return encodeArgument(field, (where as Record<string, unknown>)[field])
    throw invalidArgument(`where must have the first fields of the index ${name}, but skips ${field}`)
  })
}

/** Rejects an undefined field, which would otherwise widen the query to other records. */
function encodeArgument(name: string, value: unknown): string {
  if (isDate(value) && !Number.isNaN(value.getTime())) return encodeField(value.toISOString())
  if (typeof value === 'string' || typeof value === 'boolean' || (typeof value === 'number' && !Number.isNaN(value)))
    return encodeField(value)
  const found = value === null || typeof value === 'number' ? value : isDate(value) ? 'an invalid Date' : typeof value
  throw invalidArgument(`${name} must be a string, a number, a boolean or a Date, not ${found}`)
}

function notReady(collection: string, index: string): FlotillaError {
  return new FlotillaError({
    code: 'INVALID_ARGUMENT',
    reason: 'index-not-ready',
    message: `the index ${index} of the collection ${collection} has not been built; call build() and wait for it`,
    outcome: 'none',
    retryable: false,
    details: { collection, index },
  })
}
