/**
 * Guards the queries of fields without a declared type. Such a field sorts by JSON type, and its times sort as text, so a
 * value of another type or spelling would select the wrong entries. Only the entries tell what the field holds.
 *
 * 1. ISO text is converted to the JSON of a `Date` if the field holds that. No other spelling is converted.
 * 2. The query runs.
 * 3. Each value needs a witness: an entry of its type, and for a time, one that is a time. The matches usually have one.
 *    Otherwise a probe reads entries until it meets one: a time near the value among those that `where` selects, the
 *    first of the index, the first of that type that `where` selects, and for any but the first field, the first 1,000.
 * 4. The query is rejected if there are entries but none of that type, or if one of them is spelt differently.
 *
 * Only the finding of step 1 is cached. Step 3 verifies it in every query, so it decides no result.
 */
import { utf8DecodeLossy } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import type { FlotillaError } from '../../protocol/error-api/index.ts'
import { LISTED_MAX } from './backfill.ts'
import type { Declaration } from './definition.ts'
import { instantOf, typeOfWrapper } from './field-types.ts'
import { encodeTyped, type Index, type Layout, typeOfField, typeOfPart } from './layout.ts'
import { ENCODED_TIME, encodeDate, prefixOfTerms, startOfTime, type Term } from './query-range.ts'
import { own } from './record-json.ts'
import type { Source } from './sources.ts'
import type { FieldType, InvalidRecord } from './types.ts'

const SAMPLE_ENTRIES = 1_000
const DAY_CHARS = 10
/** An encoded result of `Date.toString` or `toUTCString`. */
const GMT = /^s[a-z]{3},?#20.{1,50}#20GMT/i
/** Digits since 1970, or a time with any other zone. Such text counts as a time only beside stored ones. */
const OTHER_TIME = /^(?:\d{9,19}(?:\.\d{1,9})?|\d{4}-\d\d-\d\d[T ].{0,80}[\w\]])$/
/** The spelling of a time that is not in ISO 8601. */
const OTHER: Spelling = { clock: 'other', fraction: '', zone: 'other' }

interface Spelling {
  /** The separator and the time of day, with zeros for its digits. Empty for a day. */
  readonly clock: string
  /** Includes the point. */
  readonly fraction: string
  readonly zone: string
}

/** The positions of the fields that were found to hold the JSON of a `Date`. Each catalog has its own index objects. */
const dateFields = new WeakMap<Index, Set<number>>()

/** Whether the term is a time in a field without a type. */
export function isUntypedTime({ name, part, isTyped }: Term): boolean {
  return !isTyped && name !== 'startsWith' && spellingOf(part) !== undefined
}

/** The term as the JSON of a `Date`, if it is ISO text in another spelling. */
export function asDate(index: Declaration, term: Term): Term | undefined {
  const instant = typeof term.value === 'string' && isUntypedTime(term) ? instantOf(term.value) : undefined
  if (instant === undefined) return undefined
  const { seconds, nanoseconds } = instant
  // Among whole milliseconds, the next one is an equivalent bound, and none is equal.
  if (term.name === 'where' && nanoseconds % 1e6 !== 0) return undefined
  const part = encodeDate(new Date(seconds * 1000 + Math.ceil(nanoseconds / 1e6)), term.name, index)
  return part === term.part ? undefined : { ...term, part, isConverted: true }
}

/** The probes of one query. */
export class Probe {
  readonly #index: Index
  readonly #base: string
  readonly #source: Source
  #first: Promise<string[]> | undefined

  constructor(layout: Layout, index: Index, source: Source) {
    this.#index = index
    this.#base = layout.prefixOf(index)
    this.#source = source
  }

  /** Converts the times of the fields that hold the JSON of a `Date`. */
  async convert(given: readonly Term[], usesCache: boolean): Promise<Term[]> {
    const cached = dateFields.get(this.#index) ?? new Set()
    dateFields.set(this.#index, cached)
    if (!usesCache) cached.clear()
    const terms = [...given]
    for (const [i, term] of given.entries()) {
      const date = asDate(this.#index, term)
      if (date === undefined) continue
      // In a field of mixed spellings, each must stay possible to match.
      if (term.name === 'where' && (await this.#keys(prefixOfTerms(terms, term.position + 1), 1)).length > 0) continue
      if (!cached.has(term.position)) {
        const stored = spellingOf((await this.#parts(terms, term)).find((part) => this.#isWitness(term, part)) ?? '')
        if (stored === undefined || !isDateJson(stored)) continue
        cached.add(term.position)
      }
      terms[i] = date
    }
    return terms
  }

  /** Returns the error for the first of `checked` that cannot be compared with the entries. */
  async rejection(
    terms: readonly Term[],
    checked: readonly Term[],
    matches: readonly { readonly key: string }[],
  ): Promise<FlotillaError | undefined> {
    for (const term of checked) {
      if (term.isTyped || (term.name === 'where' && matches.length > 0)) continue
      const parts = matches.map(({ key }) => partAt(key, this.#base, term.position))
      if (!parts.some((part) => this.#isWitness(term, part))) parts.push(...(await this.#parts(terms, term)))
      const error = this.#wrongType(term, parts) ?? this.#wrongSpelling(term, parts)
      if (error !== undefined) return error
    }
    return undefined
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
    const isOther = typeof term.value === 'string' && OTHER_TIME.test(term.value)
    const given = term.name === 'startsWith' ? undefined : (spellingOf(term.part) ?? (isOther ? OTHER : undefined))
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
    if (!isUntypedTime(term)) return part[0] === term.part[0]
    return part !== this.#defaultOf(term) && spellingOf(part) !== undefined
  }

  /** The index's default shows that its type is valid, and says nothing about other types or spellings. */
  #defaultOf({ position }: Term): string | undefined {
    return encodeTyped(own(this.#index.defaults, String(this.#index.fields[position])), undefined, this.#index)
  }

  #error({ name, position }: Term, given: string, held: string, hint: string): FlotillaError {
    const field = `the field ${this.#index.fields[position]} of the index ${this.#index.name}`
    return invalidArgument(
      `${name === 'where' ? 'where has' : `${name} is`} ${given}, but ${field} holds ${held}`,
      hint,
    )
  }

  /** Values of the term's field, up to the first witness. */
  async #parts(terms: readonly Term[], term: Term): Promise<string[]> {
    const parts: string[] = []
    const find = (keys: readonly string[]): boolean =>
      keys.some((key) => {
        const part = partAt(key, this.#base, term.position)
        parts.push(part)
        return this.#isWitness(term, part)
      })
    const ofType = prefixOfTerms(terms, term.position) + term.part.charAt(0)
    if (ENCODED_TIME.test(term.part)) {
      const near = term.name === 'where' ? startOfTime(term.part).slice(1) : term.part.slice(1, 1 + DAY_CHARS)
      if (find(await this.#keys(ofType, 1, near))) return parts
      if (term.position > 0 && find(await this.#keys(ofType, 1, '0'))) return parts
    }
    this.#first ??= this.#keys('', 1)
    if (find(await this.#first) || parts.length === 0) return parts
    if (find(await this.#keys(ofType, 1, isUntypedTime(term) ? '0' : ''))) return parts
    if (parts.some((part) => part[0] === term.part[0])) return parts
    if (term.position > 0) find(await this.#keys('', SAMPLE_ENTRIES))
    if (parts.every((part) => part === this.#defaultOf(term))) find(await this.#keys('', 1, '', true))
    return parts
  }

  async #keys(fields: string, limit: number, start = '', reverse = false): Promise<string[]> {
    const prefix = this.#base + fields
    const entries = this.#source.scan({ prefix, start: prefix + start, limit, reverse })
    return await Array.fromAsync(entries, ({ key }) => utf8DecodeLossy(key))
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
  const match = ENCODED_TIME.exec(part)
  if (match === null) return GMT.test(part) ? OTHER : undefined
  const [, clock = '', fraction = '', zone = ''] = match
  const decoded = (text: string): string => text.replaceAll('#20', ' ').toUpperCase()
  return { clock: decoded(clock).replace(/\d/g, '0'), fraction, zone: decoded(zone) }
}

function isDateJson({ clock, fraction, zone }: Spelling): boolean {
  return clock === 'T00:00:00' && fraction.length === 4 && zone === 'Z'
}

/** Whether the term compares with a stored value as their times do, or that value is no time. */
function isComparable(term: Term, given: Spelling, part: string): boolean {
  const stored = spellingOf(part)
  if (stored === undefined) return given === OTHER || !/^s\d{9,19}!$/.test(part)
  // Digits beside days are more likely an id or a phone number.
  if (given === OTHER && stored.clock === '' && !GMT.test(term.part)) return true
  if (term.isConverted) return isDateJson(stored)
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

function replaceWith({ fields }: Index, position: number, type: FieldType): string {
  return `replace the index with one that declares the types ${JSON.stringify({ [String(fields[position])]: type })}`
}
