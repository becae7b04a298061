/**
 * Guards the queries of fields without a declared type. Such a field sorts by JSON type, and its times sort as text, so a
 * value of another type or spelling would select the wrong entries. Only the entries tell what the field holds.
 *
 * 1. ISO text is converted to the JSON of a `Date` if the field holds that. No other spelling is converted.
 * 2. The query runs.
 * 3. Each value needs a witness: an entry of its type, and for a time, one that is a time. The matches usually have one.
 *    Otherwise a probe reads the first entry of the index, then the first of that type among those that `where` selects,
 *    and for any but the first field, the first 1,000 of the index.
 * 4. The query is rejected if there are entries but none of that type, or if a witness is spelt differently.
 *
 * Only the finding of step 1 is cached. Step 3 verifies it in every query, so it decides no result.
 */
import { utf8DecodeLossy } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import type { FlotillaError } from '../../protocol/error-api/index.ts'
import type { Declaration } from './definition.ts'
import { instantOf } from './field-types.ts'
import { type Index, type Layout, typeOfField, typeOfPart } from './layout.ts'
import { encodeDate, prefixOfTerms, type Term } from './query-range.ts'
import type { Source } from './sources.ts'
import type { InvalidRecord } from './types.ts'

const SAMPLE_ENTRIES = 1_000
/** These match an encoded string, in which `#20` is a space. */
const ISO = /^s\d{4}-\d\d-\d\d(?:((?:T|#20)[\d:]{1,8})(\.\d+)?(Z|#20UTC|(?:[+-]|#20)[\d:]{2,8})?)?!$/i
const GMT = /^s[a-z]{3},?#20.{1,50}#20GMT/i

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
  return part === term.part ? undefined : { ...term, part }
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
        const stored = (await this.#parts(terms, term)).map(spellingOf).find((each) => each !== undefined)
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
      const given = isUntypedTime(term) ? spellingOf(term.part) : undefined
      const matched = matches.map(({ key }) => partAt(key, this.#base, term.position))
      const parts = matched.some((part) => isWitness(term, part)) ? matched : await this.#parts(terms, term)
      const field = `the field ${this.#index.fields[term.position]} of the index ${this.#index.name}`
      const subject = term.name === 'where' ? 'where has' : `${term.name} is`
      if (parts.length > 0 && !parts.some((part) => part[0] === term.part[0])) {
        const held = [...new Set(parts.map((part) => `${typeOfPart(part)}s`))].join(' and ')
        const type = typeof term.value === 'object' ? 'Date' : typeOfPart(term.part)
        return invalidArgument(`${subject} a ${type}, but ${field} holds ${held}`, "pass a value of the field's type")
      }
      for (const part of given === undefined ? [] : parts) {
        const stored = spellingOf(part)
        if (given === undefined || stored === undefined || isComparable(given, stored, term.name !== 'where')) continue
        if (stored.clock === '')
          return invalidArgument(`${subject} a time, but ${field} holds days`, "pass a day, such as '2027-01-31'")
        return invalidArgument(
          `${subject} a time that is spelt as ${patternOf(given)}, but ${field} has text such as ${patternOf(stored)}`,
          `pass that spelling, or replace the index with one that declares ${timeTypes(this.#index, term.position)}`,
        )
      }
    }
    return undefined
  }

  /** Values of the term's field, up to the first witness. */
  async #parts(terms: readonly Term[], term: Term): Promise<string[]> {
    const parts: string[] = []
    const find = (keys: readonly string[]): boolean =>
      keys.some((key) => {
        const part = partAt(key, this.#base, term.position)
        parts.push(part)
        return isWitness(term, part)
      })
    this.#first ??= this.#keys('', 1)
    if (find(await this.#first) || parts.length === 0) return parts
    const ofType = prefixOfTerms(terms, term.position) + term.part.charAt(0)
    if (find(await this.#keys(ofType, 1, isUntypedTime(term) ? '0' : ''))) return parts
    if (term.position > 0) find(await this.#keys('', SAMPLE_ENTRIES))
    return parts
  }

  async #keys(fields: string, limit: number, start = ''): Promise<string[]> {
    const prefix = this.#base + fields
    return await Array.fromAsync(this.#source.scan({ prefix, start: prefix + start, limit }), ({ key }) =>
      utf8DecodeLossy(key),
    )
  }
}

/** Finds the fields whose times sort wrongly, and names one record for each further spelling. */
export class MixedSpellings {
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
      const spelling = typeOfField(index, field) ? undefined : spellingOf(partAt(key, base, position))
      if (spelling === undefined || spelling.clock === '') continue
      // Every zone but Z sorts before the point and the digits, so the length of the fraction has no effect.
      const pattern = patternOf(spelling.zone === 'Z' ? spelling : { ...spelling, fraction: '' })
      const ids = this.#ids.get(base + field) ?? new Map<string, string>()
      this.#ids.set(base + field, ids)
      if (ids.has(pattern)) continue
      const [first] = ids.set(pattern, id)
      if (ids.size === 1 || first === undefined) continue
      const message =
        `its ${field} is spelt as ${pattern}, but that of the record ${JSON.stringify(first[1])} as ${first[0]}, so ` +
        `the times can sort wrongly; replace the index with one that declares ${timeTypes(index, position)}`
      this.found.push({ index: index.name, id, message })
    }
  }
}

function partAt(key: string, base: string, position: number): string {
  let start = base.length
  for (let i = 0; i < position; i++) start = key.indexOf('!', start) + 1
  return key.slice(start, key.indexOf('!', start) + 1)
}

function isWitness(term: Term, part: string): boolean {
  return isUntypedTime(term) ? spellingOf(part) !== undefined : part[0] === term.part[0]
}

/** Returns undefined unless the encoded value is a day or a time. */
function spellingOf(part: string): Spelling | undefined {
  const match = ISO.exec(part)
  if (match === null) return GMT.test(part) ? { clock: ' …', fraction: '', zone: ' GMT' } : undefined
  const [, clock = '', fraction = '', zone = ''] = match
  const decoded = (text: string): string => text.replace('#20', ' ').toUpperCase()
  return { clock: decoded(clock).replace(/\d/g, '0'), fraction, zone: decoded(zone) }
}

function isDateJson({ clock, fraction, zone }: Spelling): boolean {
  return clock === 'T00:00:00' && fraction.length === 4 && zone === 'Z'
}

/** Whether the texts compare as their times do. */
function isComparable(given: Spelling, stored: Spelling, isBound: boolean): boolean {
  const isShorter = given.fraction.length < stored.fraction.length
  const isEqual = given.fraction.length === stored.fraction.length
  // Without a zone, a bound is a prefix of the stored text. `indexRange` removes the zone of a `Date`.
  if (isBound && (given.zone === '' || (isDateJson(given) && stored.zone === 'Z')))
    if (stored.clock.startsWith(given.clock) && (isShorter || isEqual) && stored.zone !== ' GMT') return true
  if (given.clock !== stored.clock || given.zone !== stored.zone) return false
  // PostgreSQL omits trailing zeros.
  return isEqual || (given.zone !== 'Z' && !given.fraction.endsWith('0') && (isBound || !stored.fraction.endsWith('0')))
}

/** It shows no stored value, and is short whatever the fraction. */
function patternOf({ clock, fraction, zone }: Spelling): string {
  return zone === ' GMT' ? "'… GMT'" : `'0000-00-00${clock}${fraction.slice(0, 13).replace(/\d/g, '0')}${zone}'`
}

function timeTypes({ fields }: Index, position: number): string {
  return `the types ${JSON.stringify({ [String(fields[position])]: 'time' })}`
}
