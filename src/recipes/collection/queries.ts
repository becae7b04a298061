/**
 * Lists and finds records. A query reads entries from the index that it predicts, and then their records together with
 * the definition (`sources.ts`). It drops each entry that its record does not confirm, and starts again if the index has
 * changed. The values for fields without a type are checked against the entries (`untyped-fields.ts`).
 */
import { isPromise, LIMITS, present } from '../../base/index.ts'
import { invalidArgument, keyText, txScopeOf } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { isTooLarge } from './batches.ts'
import { checkIndexName, type Declaration, isSameIndex } from './declarations.ts'
import { type Catalog, currentOf, type Definition } from './definition.ts'
import { type Index, type Layout, titleOf } from './layout.ts'
import {
  boundsOf,
  comesFirst,
  idRange,
  prefixOfTerms,
  type Query,
  type Range,
  type Term,
  termsOf,
  toCursor,
  whereTerms,
} from './query-range.ts'
import { parseRecord } from './record-json.ts'
import { type Decode, isUnreadable } from './records.ts'
import { type EntryPage, type EntryRange, fetchEntries, rangeOfEntry, type Source } from './sources.ts'
import type { Page, StoredRecord } from './types.ts'
import { type Gap, isUntypedTime, Probe, rangeOfTerms } from './untyped-fields.ts'

export const LIMIT_DEFAULT = 100
const ROUND_ENTRIES_MAX = LIMITS.lookupEntriesMax
/** This many of the largest records fit in one response, and use little of a transaction's limits. */
const SMALL_ROUND_ENTRIES = 50

/** A collection or a partition in a source. */
export interface Place {
  readonly catalog: Catalog
  readonly source: Source
  /** Its results are text, and it shares its thread with a store, so it neither keeps nor parses much JSON at once. */
  readonly isText?: boolean
}

export interface Reader<Value> extends Place {
  readonly decode: Decode<Value>
  readonly hasSchema: boolean
}

const COUNT_FIELDS = ['index', 'where', 'from', 'to', 'startsWith', 'reverse', 'onInvalid']
export const QUERY_FIELDS = {
  count: COUNT_FIELDS,
  scan: [...COUNT_FIELDS, 'limit'],
  list: [...COUNT_FIELDS, 'limit', 'cursor'],
}

export interface Match {
  readonly key: string
  readonly id: string
  readonly bytes: Uint8Array
  /** Undefined unless the record is known to be JSON. A reader of text gets null instead of the value. */
  readonly json: unknown
}

/** A page before its records are decoded. */
interface Matches {
  readonly matches: readonly Match[]
  readonly index?: Index
  readonly cursor?: string
}

const TURN_BYTES_MAX = 256 * 1024
export const INDEX_CHANGED = Symbol('index changed')

/** Returns a function to call before parsing a record. It returns a pause whenever other work is due. */
function pacerOf({ catalog, isText }: Place): (record: Uint8Array) => Promise<void> | undefined {
  let bytes = 0
  return ({ length }) => {
    bytes += length
    if (!isText || bytes <= TURN_BYTES_MAX) return undefined
    bytes = length
    return catalog.pause(1, {})
  }
}

export function skipsInvalid({ onInvalid = 'throw' }: Pick<Query, 'onInvalid'>): boolean {
  if (onInvalid === 'throw' || onInvalid === 'skip') return onInvalid === 'skip'
  throw invalidArgument("onInvalid must be 'throw' or 'skip'")
}

export async function list<Value>(reader: Reader<Value>, query: Query): Promise<Page<Value>> {
  const skips = skipsInvalid(query)
  const { matches, cursor } = await readPage(reader, query)
  const items: StoredRecord<Value>[] = []
  const invalid: string[] = []
  const pace = pacerOf(reader)
  for (const { id, bytes, json } of matches)
    try {
      const pause = json === undefined && pace(bytes)
      if (pause) await pause
      const value = reader.decode(id, bytes, json)
      items.push({ id, value: isPromise(value) ? await value : value })
    } catch (error) {
      if (!skips || !isUnreadable(error)) throw error
      invalid.push(id)
    }
  return { items, ...(cursor !== undefined && { cursor }), ...(skips && { invalid }) }
}

/** Yields the records before an invalid one, and sizes its pages by the records that it has seen. */
export async function* scan<Value>(reader: Reader<Value>, query: Query): AsyncIterable<StoredRecord<Value>> {
  const skips = skipsInvalid(query)
  let left = toLimit(query.limit, Number.MAX_SAFE_INTEGER)
  const pace = pacerOf(reader)
  let cursor: string | undefined
  for (let size = SMALL_ROUND_ENTRIES; ;) {
    const limit = Math.min(left, size)
    const page = await readPage(reader, { ...query, limit, cursor }).catch((error: unknown) => {
      if (!isTooLarge(error) || limit <= SMALL_ROUND_ENTRIES) throw error
    })
    size = SMALL_ROUND_ENTRIES
    if (page === undefined) continue
    let pageBytes = 1
    for (const { id, bytes, json } of page.matches) {
      pageBytes += bytes.length
      const pause = json === undefined && pace(bytes)
      if (pause) await pause
      let value: Value
      try {
        const decoded = reader.decode(id, bytes, json)
        value = isPromise(decoded) ? await decoded : decoded
      } catch (error) {
        if (skips && isUnreadable(error)) continue
        throw error
      }
      left--
      yield { id, value }
    }
    cursor = page.cursor
    if (cursor === undefined || left === 0) return
    if (txScopeOf(reader.source) === undefined)
      size = Math.min(ROUND_ENTRIES_MAX - 1, Math.ceil((limit * LIMITS.scanPageBytesMax) / pageBytes))
  }
}

export async function count(reader: Reader<unknown>, query: Query): Promise<number> {
  const { catalog, source } = reader
  if (!skipsInvalid(query) && query.index === undefined && !reader.hasSchema && source.countKeys !== undefined) {
    const { reverse: _, ...range } = boundsOf(catalog.layout.records, idRange(catalog, query))
    return await source.countKeys(range)
  }
  let total = 0
  for await (const _ of scan(reader, query)) total++
  return total
}

export function toLimit(limit: number | undefined, fallback: number): number {
  if (limit === undefined || (Number.isSafeInteger(limit) && limit >= 1)) return limit ?? fallback
  throw invalidArgument('limit must be a positive integer')
}

export async function readPage(reader: Place, query: Query): Promise<Matches> {
  const { catalog, source } = reader
  const { layout } = catalog
  const limit = toLimit(query.limit, LIMIT_DEFAULT)
  const wanted = Math.min(limit + 1, Number.MAX_SAFE_INTEGER)
  // A match beyond the limit shows that there is another page.
  const toPage = (matches: readonly Match[], base: string, range: Range): Matches => {
    if (matches.length <= limit) return { matches }
    const position = present(matches[limit - 1], 'the last match').key.slice(base.length + range.fixed.length)
    return { matches: matches.slice(0, limit), cursor: toCursor(range, position) }
  }
  if (query.index === undefined) {
    const range = idRange(catalog, query)
    const matches: Match[] = []
    for await (const { key, value } of source.scan({ ...boundsOf(layout.records, range), limit: wanted })) {
      const text = keyText(key)
      matches.push({ key: text, id: text.slice(layout.records.length), bytes: value, json: undefined })
    }
    return toPage(matches, layout.records, range)
  }
  const prepare = (declaration: Declaration) => {
    const terms = termsOf(declaration, query)
    // The position of a cursor lies within the converted bounds.
    const isFinal = !terms.some(isUntypedTime)
    return {
      terms,
      range: rangeOfTerms(catalog, declaration, isFinal ? query : { ...query, cursor: null }, terms),
      isFinal,
    }
  }
  const page = await withReady(reader, 'index', query.index, prepare, async (index, prepared) => {
    let { range } = prepared
    const read = (terms: readonly Term[], onGap?: (gap: Gap) => void): ReturnType<typeof readMatches> => {
      if (!prepared.isFinal) range = rangeOfTerms(catalog, index, query, terms)
      return readMatches(reader, index, range, wanted, onGap)
    }
    const matches = await readChecked(reader, index, prepared.terms, () => true, read)
    return matches === INDEX_CHANGED ? matches : { ...toPage(matches, layout.prefixOf(index), range), index }
  })
  return page ?? { matches: [] }
}

/** Converts the times of a query, runs it, and rejects it if one of the checked values cannot be compared. */
export async function readChecked<Found extends { readonly key: string }>(
  { catalog, source }: Place,
  index: Index,
  given: readonly Term[],
  isChecked: (term: Term) => boolean,
  read: (terms: readonly Term[], onGap?: (gap: Gap) => void) => Promise<Found[] | typeof INDEX_CHANGED>,
): Promise<Found[] | typeof INDEX_CHANGED> {
  if (given.every(({ isTyped }) => isTyped)) return await read(given)
  const probe = new Probe(catalog, index, source)
  const terms = await probe.convert(given)
  // A transaction does not see the committed entries that it has deleted.
  const matches = await read(terms, txScopeOf(source) ? undefined : (gap) => probe.noteGap(gap))
  const error = matches === INDEX_CHANGED ? undefined : await probe.rejection(terms, terms.filter(isChecked), matches)
  if (error !== undefined) throw error
  return matches
}

export async function find<Value>(
  reader: Reader<Value>,
  name: string,
  fields: unknown,
): Promise<StoredRecord<Value> | undefined> {
  const prepare = (declaration: Declaration): Term[] => {
    if (!declaration.unique) throw invalidArgument(`find requires a unique index, but ${name} is not; use list`)
    const terms = whereTerms(declaration, fields)
    if (terms.length === declaration.fields.length) return terms
    throw invalidArgument(`find must be given every field of the index ${name}: ${declaration.fields.join(', ')}`)
  }
  // Most finds that have no match test whether a value is free, and must not pay for a probe.
  const [match] =
    (await withReady(reader, 'index', name, prepare, (index, given) =>
      readChecked(reader, index, given, isUntypedTime, (terms) => readUnique(reader, index, terms)),
    )) ?? []
  return match && { id: match.id, value: await reader.decode(match.id, match.bytes, match.json) }
}

async function readUnique(
  reader: Place,
  index: Index,
  terms: readonly Term[],
): Promise<Match[] | typeof INDEX_CHANGED> {
  const { catalog, source } = reader
  const key = catalog.layout.prefixOf(index) + prefixOfTerms(terms)
  for (let previous: string | undefined; ;) {
    // The key may exceed the key limit, in which case no record has the value.
    const page = catalog.layout.fits(key)
      ? await fetchEntries(catalog, source, rangeOfEntry(key))
      : { entries: [], definition: (await source.getMany([catalog.layout.definition]))[0] }
    const id = page.entries[0]?.id
    const matches = await confirm(reader, index, page)
    if (matches === INDEX_CHANGED || matches.length > 0 || id === undefined || id === previous) return matches
    // The entry is stale, or the value has passed to another record between the two reads.
    previous = id
  }
}

/** Validates a query with `prepare`, and runs it on the ready index or total. Returns undefined if there are no records yet. */
export async function withReady<Prepared, Result>(
  { catalog, source }: Place,
  kind: 'index' | 'total',
  name: string,
  prepare: (declaration: Declaration) => Prepared,
  run: (index: Index, prepared: Prepared) => Promise<Result | typeof INDEX_CHANGED>,
): Promise<Result | undefined> {
  checkIndexName(name)
  const { layout } = catalog
  const declared = catalog.declarationOf(name)
  const prepareKind = (declaration: Declaration): Prepared => {
    if (!declaration.total === (kind === 'index')) return prepare(declaration)
    const hint = declaration.total ? 'read it with groups or total' : 'read it with list, scan, count or find'
    throw invalidArgument(`${titleOf(declaration)} of ${layout.title} is no ${kind}`, hint)
  }
  const prepared = declared && prepareKind(declared)
  const named = ({ indexes }: Definition): Index | undefined => indexes.find((each) => each.name === name)
  const read = async (): Promise<Index | undefined> =>
    named(catalog.decode((await source.getMany([layout.definition]))[0]))
  let index = named(catalog.latest)
  if (!index?.ready || declared === undefined || !isSameIndex(declared, index)) index = await read()
  for (; ; index = await read()) {
    const known = declared ?? index ?? (await catalog.inherited(name, source.options ?? {}))
    if (known === undefined) throw invalidArgument(`${layout.title} has no ${kind} ${name}`)
    if (!index?.ready) {
      prepareKind(known)
      let isEmpty = true
      for await (const _ of source.scan({ ...layout.allRecords, limit: 1 })) isEmpty = false
      if (isEmpty) return undefined
      // The first write may have just stored the index.
      index = await read()
      if (!index?.ready) throw notReady(layout, known)
    }
    catalog.checkDeclaration(index)
    const result = await run(index, prepared ?? prepareKind(index))
    if (result !== INDEX_CHANGED) return result
  }
}

/** Reads until it has `wanted` confirmed entries, or reaches the end of the range. */
async function readMatches(
  reader: Place,
  index: Index,
  range: Range,
  wanted: number,
  onGap: ((gap: Gap) => void) | undefined,
): Promise<Match[] | typeof INDEX_CHANGED> {
  const { catalog, source } = reader
  const matches: Match[] = []
  const whole = boundsOf(catalog.layout.prefixOf(index), range)
  let bounds: Omit<EntryRange, 'limit'> = whole
  let aheadMax = txScopeOf(source) !== undefined ? SMALL_ROUND_ENTRIES : ROUND_ENTRIES_MAX
  for (let seen = 0; ;) {
    const needed = Math.min(ROUND_ENTRIES_MAX, wanted - matches.length)
    // The rounds double in size while they find only stale entries, so the last one reads more records than it needs.
    const limit = Math.max(needed, Math.min(aheadMax, seen - matches.length))
    const page = await fetchEntries(catalog, source, { ...bounds, limit }).catch((error: unknown) => {
      const isAhead = limit > Math.max(needed, SMALL_ROUND_ENTRIES)
      if (!isAhead || !isTooLarge(error)) throw error
      aheadMax = SMALL_ROUND_ENTRIES
    })
    if (page === undefined) continue
    const confirmed = await confirm(reader, index, page, range)
    if (confirmed === INDEX_CHANGED) return confirmed
    if (seen === 0 && page.entries.length === 0 && page.rest === undefined) onGap?.(whole)
    matches.push(...confirmed)
    if (matches.length >= wanted || page.rest === undefined) return matches
    seen += limit
    bounds = { ...bounds, ...page.rest }
  }
}

/** Returns the entries that their records confirm, unless the index has changed. */
async function confirm(
  reader: Place,
  index: Index,
  { entries, definition }: Omit<EntryPage, 'rest'>,
  range?: Range,
): Promise<Match[] | typeof INDEX_CHANGED> {
  const { catalog, isText } = reader
  const { layout } = catalog
  if (!currentOf(catalog.decode(definition), index)?.ready) return INDEX_CHANGED
  // The entries of a multi-entry index can name a record many times.
  const records = index.multiEntry && new Map<string, { readonly json: unknown; readonly keys: readonly string[] }>()
  const pace = pacerOf(reader)
  const matches: Match[] = []
  for (const { key, id, bytes } of entries) {
    if (bytes === undefined) continue
    let record = records?.get(id)
    if (record === undefined) {
      const pause = pace(bytes)
      if (pause) await pause
      const json = parseRecord(bytes)
      record = { json: isText ? null : json, keys: layout.keysOf(index, id, json) }
      records?.set(id, record)
    }
    if (!record.keys.includes(key)) continue
    const isRepeated = range && record.keys.length > 1 && !comesFirst(layout.prefixOf(index), range, key, record.keys)
    if (!isRepeated) matches.push({ key, id, bytes, json: record.json })
  }
  return matches
}

export function notReady({ title, details, partition }: Layout, index: Declaration): FlotillaError {
  const remedy = partition === undefined ? 'call build() and wait for it' : 'call build(), or after a restore rebuild()'
  return new FlotillaError({
    code: 'INVALID_ARGUMENT',
    reason: 'index-not-ready',
    message: `${titleOf(index)} of ${title} has not been built; ${remedy}`,
    hint: 'without JavaScript, flotilla collection rebuild completes a stored index or total, and add-index or add-total adds one',
    outcome: 'none',
    retryable: false,
    details: { ...details, index: index.name },
  })
}
