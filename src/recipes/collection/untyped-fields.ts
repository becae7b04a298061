/**
 * Guards the queries of fields without a declared type. Such a field sorts by JSON type, and its times sort as text, so a
 * value of another type or spelling would select the wrong entries. Only the entries tell what the field holds.
 *
 * A value's neighbours are the entries directly before and after it, among those that `where` selects. Values of one type
 * are adjacent, and so are times, so the neighbours show whether there are any.
 *
 * 1. ISO text is converted to the JSON of a `Date` if that is the spelling of its neighbours, or without any, of the index's
 *    first entry. No other spelling is converted.
 * 2. The query runs.
 * 3. Each value needs a witness: an entry of its type, and for a time, one that is a time. The matches usually have one.
 *    Otherwise the index's first entry or a neighbour must be one, or for any but the first field, one of the first 1,000.
 * 4. The query is rejected if there are entries but none of that type, or if any that was read is spelt differently.
 *
 * The outcome depends only on the query and the entries. No probe repeats what an empty page or another probe has shown, and
 * the only thing remembered is the key of a witness, which a get confirms at a fraction of the cost of a scan. The probes of a
 * transaction read the committed entries and add its own, so that they do not join its read set.
 */
import { bytesToLatin1, latin1ToBytes, utf8DecodeLossy, utf8Encode } from '../../base/index.ts'
import { invalidArgument, txScopeOf } from '../../client/index.ts'
import type { FlotillaError } from '../../protocol/error-api/index.ts'
import { LISTED_MAX } from './backfill.ts'
import type { Declaration } from './declarations.ts'
import type { Catalog } from './definition.ts'
import { instantOf, typeOfWrapper } from './field-types.ts'
import { encodeTyped, type Index, type Layout, NULL_PART, titleOf, typeOfField, typeOfPart } from './layout.ts'
import {
  ENCODED_TIME,
  encodeDate,
  indexRange,
  prefixOfTerms,
  type Query,
  type Range,
  startOfTime,
  type Term,
} from './query-range.ts'
import { own } from './record-json.ts'
import { type EntryRange, type Source, sourceOf } from './sources.ts'
import type { FieldType, InvalidRecord } from './types.ts'

const SAMPLE_ENTRIES = 1_000
/** An encoded result of `Date.toString` or `toUTCString`. */
const GMT = /^s[a-z]{3},?#20.{1,50}#20GMT/i
/** Digits since 1970, or a time with any other zone. Such text counts as a time only beside stored ones. */
const OTHER_TIME = /^(?:\d{9,19}(?:\.\d{1,9})?|\d{4}-\d\d-\d\d[T ].{0,80}[\w\]])$/
/** The spelling of a time that is not in ISO 8601. */
const OTHER: Spelling = { clock: 'other', fraction: '', zone: 'other' }
/** Most stored times have this spelling, and a page examines that of each match. */
const DATE_JSON = /^s\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z!$/
const OF_DATE: Spelling = { clock: 'T00:00:00', fraction: '.000', zone: 'Z' }

/** A range of entries, with absolute bounds. */
export interface Gap {
  readonly prefix: string
  readonly start?: string
  readonly end?: string
}

interface Spelling {
  /** The separator and the time of day, with zeros for its digits. Empty for a day. */
  readonly clock: string
  /** Includes the point. */
  readonly fraction: string
  readonly zone: string
}

/** Whether the term is a time in a field without a type. */
export function isUntypedTime({ name, part, isTyped }: Term): boolean {
  return !isTyped && name !== 'startsWith' && spellingOf(part) !== undefined
}

/** The spelling that the stored times must suit. Undefined if only the term's type matters. */
function spellingOfTerm({ name, value, part, text = part }: Term): Spelling | undefined {
  if (name === 'startsWith') return undefined
  return spellingOf(text) ?? (typeof value === 'string' && OTHER_TIME.test(value) ? OTHER : undefined)
}

/** The keys that the terms select. A cursor names them as dates, so that it stays valid whether or not they are converted. */
export function rangeOfTerms(catalog: Catalog, index: Declaration, query: Query, terms: readonly Term[]): Range {
  return indexRange(
    catalog,
    index,
    query,
    terms,
    terms.map((term) => asDate(index, term) ?? term),
  )
}

/** The term as the JSON of a `Date`, if it is ISO text in another spelling. */
function asDate(index: Declaration, term: Term): Term | undefined {
  const instant = typeof term.value === 'string' && isUntypedTime(term) ? instantOf(term.value) : undefined
  if (instant === undefined) return undefined
  const { seconds, nanoseconds } = instant
  // Among whole milliseconds, the next one is an equivalent bound, and none is equal.
  if (term.name === 'where' && nanoseconds % 1e6 !== 0) return undefined
  const part = encodeDate(new Date(seconds * 1000 + Math.ceil(nanoseconds / 1e6)), term.name, index)
  return part === term.part ? undefined : { ...term, part, text: term.part }
}

/** The probes of one query. */
export class Probe {
  readonly #index: Index
  readonly #base: string
  readonly #source: Source
  readonly #uncommitted: (prefix: string) => string[]
  readonly #witnesses: Map<string, string>
  readonly #reads = new Map<string, Promise<string[]>>()
  #gap: Gap | undefined

  constructor(catalog: Catalog, index: Index, source: Source) {
    const hooks = txScopeOf(source)?.hooks
    this.#index = index
    this.#witnesses = catalog.witnesses
    this.#base = catalog.layout.prefixOf(index)
    this.#source = hooks ? sourceOf(catalog, hooks.requestOptions()) : source
    this.#uncommitted = (prefix) => {
      if (hooks === undefined) return []
      const namespace = bytesToLatin1(catalog.scope.namespace)
      const keys = hooks.writtenKeys(namespace + bytesToLatin1(utf8Encode(prefix)))
      return keys.map((key) => utf8DecodeLossy(latin1ToBytes(key.slice(namespace.length))))
    }
  }

  /** Notes that the query has found no committed entry in this range, not even a stale one. */
  noteGap(gap: Gap): void {
    if (gap.start === undefined || gap.end === undefined || gap.start < gap.end) this.#gap = gap
  }

  /** Converts the times of the fields that hold the JSON of a `Date`. */
  async convert(given: readonly Term[]): Promise<Term[]> {
    const terms = [...given]
    for (const [i, term] of given.entries()) {
      const date = asDate(this.#index, term)
      if (date === undefined) continue
      if (hasRangeOfText(date) || this.#holdsDates(term, await this.#parts(terms, term))) terms[i] = date
    }
    return terms
  }

  /** The default decides only if no other time is found. */
  #holdsDates(term: Term, parts: readonly string[]): boolean {
    const others = this.#timesIn(term, parts)
    const times = others.length > 0 ? others : parts.flatMap((part) => spellingOf(part) ?? [])
    return times.length > 0 && times.every(isDateJson)
  }

  /** Returns the error for the first of `checked` that cannot be compared with the entries. */
  async rejection(
    terms: readonly Term[],
    checked: readonly Term[],
    matches: readonly { readonly key: string }[],
  ): Promise<FlotillaError | undefined> {
    let open = checked.filter(({ isTyped, name }) => !isTyped && (name !== 'where' || matches.length === 0))
    if (open.length === 0 || (matches.length === 0 && (await this.#hasKnownWitness(open)))) return undefined
    const time = matches.length === 0 ? open.findLast(isUntypedTime) : undefined
    // The neighbours of a time have the query's values in the earlier fields.
    if (time !== undefined && (await this.#neighbours(terms, time)).length > 0)
      open = open.filter((term) => term.position >= time.position || spellingOfTerm(term) !== undefined)
    for (const term of open) {
      const parts = matches.map(({ key }) => partAt(key, this.#base, term.position))
      if (!parts.some((part) => this.#isWitness(term, part))) parts.push(...(await this.#parts(terms, term)))
      const error = this.#wrongType(term, parts) ?? this.#wrongSpelling(term, parts)
      if (error !== undefined) return error
    }
    return undefined
  }

  /** For the first field, any entry of the right type has the effect of a witness, because a neighbour then is one. */
  async #hasKnownWitness(terms: readonly Term[]): Promise<boolean> {
    const key = this.#witnesses.get(this.#index.name)
    if (!key?.startsWith(this.#base)) return false
    const isShown = (term: Term): boolean =>
      term.position === 0 && term.part[0] === key[this.#base.length] && spellingOfTerm(term) === undefined
    if (!terms.every(isShown)) return false
    if ((await this.#source.getMany([key]))[0] !== undefined) return true
    this.#witnesses.delete(this.#index.name)
    return false
  }

  #wrongType(term: Term, parts: readonly string[]): FlotillaError | undefined {
    const fallback = this.#defaultOf(term)
    const others = parts.filter((part) => part !== fallback)
    if (others.length === 0 || [fallback, ...others].some((part) => part?.[0] === term.part[0])) return undefined
    const held = [...new Set(others.map((part) => `${typeOfPart(part)}s`))].join(' and ')
    const type = typeof term.value === 'object' ? 'Date' : typeOfPart(term.part)
    return this.#error(term, `a ${type}`, held, "pass a value of the field's type")
  }

  #wrongSpelling(term: Term, parts: readonly string[]): FlotillaError | undefined {
    const given = spellingOfTerm(term)
    const fallback = this.#defaultOf(term)
    if (given === undefined || term.part === fallback) return undefined
    const other = parts.find((part) => part !== fallback && !isComparable(term, given, part))
    if (other === undefined) return undefined
    const stored = spellingOf(other) ?? OTHER
    if (stored.clock === '') return this.#error(term, 'a time', 'days', "pass a day, such as '2027-01-31'")
    const remedy = stored.zone === '' ? 'add the zone to the stored times with migrate(), and then ' : ''
    const hint = `pass that spelling, or ${remedy}${replaceWith(this.#index, term.position, 'time')}`
    return this.#error(term, `a time ${patternOf(given)}`, `times ${patternOf(stored)}`, hint)
  }

  #isWitness(term: Term, part: string): boolean {
    return isUntypedTime(term) ? this.#timesIn(term, [part]).length > 0 : part[0] === term.part[0]
  }

  #timesIn(term: Term, parts: readonly string[]): Spelling[] {
    return parts.flatMap((part) => (part === this.#defaultOf(term) ? [] : (spellingOf(part) ?? [])))
  }

  /** The index's default shows that its type is valid, and says nothing about other types or spellings. */
  #defaultOf({ position }: Term): string | undefined {
    if (this.#index.total) return NULL_PART
    return encodeTyped(own(this.#index.defaults, String(this.#index.fields[position])), undefined, this.#index)
  }

  #error({ name, position }: Term, given: string, held: string, hint: string): FlotillaError {
    const field = `the field ${this.#index.fields[position]} of ${titleOf(this.#index)}`
    return invalidArgument(
      `${name === 'where' ? 'where has' : `${name} is`} ${given}, but ${field} holds ${held}`,
      hint,
    )
  }

  /** Values of the term's field, which include a witness if one is found. */
  async #parts(terms: readonly Term[], term: Term): Promise<string[]> {
    const isTime = isUntypedTime(term)
    const parts = isTime ? await this.#neighbours(terms, term) : []
    const lacksType = (): boolean => !parts.some((part) => part[0] === term.part[0])
    if (!parts.some((part) => this.#isWitness(term, part))) parts.push(...(await this.#read(term, '', {})))
    if (parts.length === 0) return parts
    if (!isTime && lacksType()) parts.push(...(await this.#neighbours(terms, term)))
    if (term.position > 0 && lacksType()) parts.push(...(await this.#read(term, '', { limit: SAMPLE_ENTRIES })))
    if (parts.every((part) => part === this.#defaultOf(term)))
      parts.push(...(await this.#read(term, '', { reverse: true })))
    return parts
  }

  async #neighbours(terms: readonly Term[], term: Term): Promise<string[]> {
    const fields = prefixOfTerms(terms, term.position)
    const text = term.text ?? term.part
    const at = this.#base + fields + (term.name === 'where' ? text : startOfTime(text))
    const gap = this.#gap?.prefix === this.#base + fields ? this.#gap : undefined
    // The neighbour on the side of an empty page lies beyond that page.
    const end = at === gap?.end ? gap.start : at
    const start = at === gap?.start ? gap.end : at
    const sides = [...(end === undefined ? [] : [{ end, reverse: true }]), ...(start === undefined ? [] : [{ start }])]
    return (await Promise.all(sides.map((side) => this.#read(term, fields, side)))).flat()
  }

  /** The term's field in the first entry of a range, or in the first `limit`. */
  async #read({ position }: Term, fields: string, bounds: Partial<EntryRange>): Promise<string[]> {
    const range = { prefix: this.#base + fields, limit: 1, ...bounds }
    const id = JSON.stringify(range)
    const read = this.#reads.get(id) ?? Array.fromAsync(this.#source.scan(range), ({ key }) => utf8DecodeLossy(key))
    this.#reads.set(id, read)
    const keys = await read
    if (position === 0 && keys[0] !== undefined) this.#witnesses.set(this.#index.name, keys[0])
    return [...keys, ...this.#uncommitted(this.#base + fields)].map((key) => partAt(key, this.#base, position))
  }
}

/** Finds the fields that sort wrongly. It names one record for a wrapped number, and one for each further spelling of a time. */
export class MissortedFields {
  readonly found: InvalidRecord[] = []
  readonly #layout: Layout
  /** By index and field, the first id with each pattern. */
  readonly #ids = new Map<string, Map<string, string>>()

  constructor(layout: Layout) {
    this.#layout = layout
  }

  add(index: Index, key: string, id: string): void {
    const base = this.#layout.prefixOf(index)
    for (const [position, field] of index.fields.entries()) {
      if (typeOfField(index, field) !== undefined) continue
      const isWrapped = typeOfWrapper(field.slice(field.lastIndexOf('.') + 1)) === 'number'
      const pattern = isWrapped ? field : orderOf(spellingOf(partAt(key, base, position)))
      if (pattern === undefined) continue
      const ids = this.#ids.get(base + field) ?? new Map<string, string>()
      this.#ids.set(base + field, ids)
      if (ids.has(pattern) || this.found.length === LISTED_MAX) continue
      const [[firstPattern, firstId] = []] = ids.set(pattern, id)
      if (!isWrapped && ids.size === 1) continue
      const message = isWrapped
        ? `its ${field} sorts as text; index the enclosing field with a type, or ${replaceWith(index, position, 'string')}`
        : `its ${field} is ${pattern}, but that of the record ${JSON.stringify(firstId)} is ${firstPattern}, so the times ` +
          `can sort wrongly; ${replaceWith(index, position, 'time')}`
      this.found.push({ index: index.name, id, message })
    }
  }
}

/** Times with equal results sort correctly. Every zone but Z sorts before the point and the digits of a fraction. */
function orderOf(spelling: Spelling | undefined): string | undefined {
  if (spelling === undefined || spelling.clock === '') return undefined
  return patternOf(spelling.zone === 'Z' ? spelling : { ...spelling, fraction: '' })
}

function partAt(key: string, base: string, position: number): string {
  let start = base.length
  for (let i = 0; i < position; i++) start = key.indexOf('!', start) + 1
  return key.slice(start, key.indexOf('!', start) + 1)
}

/** Returns undefined unless the encoded value is a day or a time. */
function spellingOf(part: string): Spelling | undefined {
  if (DATE_JSON.test(part)) return OF_DATE
  const match = ENCODED_TIME.exec(part)
  if (match === null) return GMT.test(part) ? OTHER : undefined
  const [, clock = '', fraction = '', zone = ''] = match
  const decoded = (text: string): string => text.replaceAll('#20', ' ').toUpperCase()
  return { clock: decoded(clock).replace(/\d/g, '0'), fraction, zone: decoded(zone) }
}

function isDateJson({ clock, fraction, zone }: Spelling): boolean {
  return clock === 'T00:00:00' && fraction.length === 4 && zone === 'Z'
}

/** Whether a converted bound selects the same keys as its text, as most times in UTC do. It then needs no probe. */
function hasRangeOfText({ name, part, text = '' }: Term): boolean {
  return name !== 'where' && startOfTime(part) === startOfTime(text)
}

/** Whether the term compares with a stored value as their times do, or that value is no time. */
function isComparable(term: Term, given: Spelling, part: string): boolean {
  const stored = spellingOf(part)
  if (stored === undefined) return given === OTHER || !/^s\d{9,19}!$/.test(part)
  // Digits beside days are more likely an id or a phone number.
  if (given === OTHER && stored.clock === '' && !GMT.test(term.part)) return true
  if (term.text !== undefined && (isDateJson(stored) || !hasRangeOfText(term))) return isDateJson(stored)
  const isAlike = given.clock === stored.clock && given.zone === stored.zone
  const further = stored.fraction.length - given.fraction.length
  // PostgreSQL and Python omit zeros. The probe finds the same time with other zeros, unless Z sorts it elsewhere.
  if (term.name === 'where')
    return isAlike && (further === 0 || (stored.zone !== 'Z' && startOfTime(part) !== startOfTime(term.part)))
  // A bound becomes its `startOfTime`. Only a stored Z sorts after the bound's further digits.
  const isPrefix = given.zone === '' && stored !== OTHER && stored.clock.startsWith(given.clock)
  return (isAlike || isPrefix) && (stored.zone !== 'Z' || further >= 0)
}

/** It shows no stored value, and is short whatever the fraction. */
function patternOf(spelling: Spelling): string {
  const { clock, fraction, zone } = spelling
  if (spelling === OTHER) return 'in a form other than ISO 8601'
  return `in the form '0000-00-00${clock}${fraction.slice(0, 13).replace(/\d/g, '0')}${zone}'`
}

function replaceWith({ fields, total }: Index, position: number, type: FieldType): string {
  return `replace the ${total ? 'total' : 'index'} with one that declares the types ${JSON.stringify({ [String(fields[position])]: type })}`
}
