/**
 * The keys of a collection. The format is public, and `docs/internals/collections.md` specifies it.
 *
 * | Key below `NAME/`                  | Value                                                        |
 * |------------------------------------|--------------------------------------------------------------|
 * | `_ix/build/INDEX/GENERATION`       | The progress of a build; see `backfill.ts`                   |
 * | The same with `/verified`          | What a schema changes in its fields; see `schema-changes.ts` |
 * | `_ix/definition`                   | The indexes; see `definition.ts`                             |
 * | `_ix/e/INDEX/GENERATION/FIELDS`    | The id of the record that holds a value of a unique index    |
 * | `_ix/e/INDEX/GENERATION/FIELDSID`  | The id, for any other index                                  |
 * | `_ix/e/TOTAL/GENERATION/FIELDSN`   | The count or a sum of a group; see `groups.ts`               |
 * | `id/ID`                            | The record, as JSON                                          |
 * | `p/HASH/PARTITION/`                | The same keys for one partition; see `partitions.ts`         |
 *
 * Each field is a type letter, its value and `!`. The terminator sorts below every character of a value, so that entries
 * sort by their first field, then by their second, and finally by id.
 */
import { isDate, LIMITS, utf8Decode, utf8DecodeLossy, utf8Encode } from '../../base/index.ts'
import { invalid, invalidArgument } from '../../client/index.ts'
import type { FlotillaError } from '../../protocol/error-api/index.ts'
import { foldCase } from './case-folding.ts'
import { FIELD_TYPES, instantOf, numberOf, typeOfWrapper } from './field-types.ts'
import { PARTITIONS, partitionPath } from './partition-names.ts'
import { fieldOf, isJsonObject, own, roundedIntegers } from './record-json.ts'
import type { FieldType, Period } from './types.ts'

export const RECORDS = '/id/'
export const RESERVED = '/_ix/'
export const DEFINITION = '/_ix/definition'

/** Records and entries expire separately, so an entry outlives its record by this much. */
export const ENTRY_GRACE_SECONDS = 60

/** The entries of one record in all indexes. With the record and the definition, they fit in the shards of a transaction. */
export const ENTRIES_MAX = 60
const SHOWN_CHARS_MAX = 100

/** In a total, the encoded value of a missing or null field. It sorts before every type. */
export const NULL_PART = 'a!'

export type Scalar = boolean | number | string

/** An index, or a total, whose `fields` are those of `by`. */
export interface Index {
  readonly name: string
  readonly fields: readonly string[]
  readonly unique: boolean
  /** These three are present only if they are set, and need format 2. */
  readonly multiEntry?: true
  readonly ignoreCase?: true
  readonly defaults?: Readonly<Record<string, Scalar>>
  /** Present only if a field has a type, and needs format 3. */
  readonly types?: Readonly<Record<string, FieldType>>
  /** Present only in a total, and needs format 3. `sum` is sorted. */
  readonly total?: { readonly per?: Readonly<Record<string, Period>>; readonly sum: readonly string[] }
  /** Set when a ready total is counted again. It then still rejects the writes that it cannot take. */
  readonly wasReady?: true
  /** Distinguishes the entries from those of any earlier index with this name. */
  readonly generation: string
  readonly ready: boolean
}

/** The keys of a record's entries in one index, or the reason why it cannot have them. */
export type Entries = string[] | FlotillaError

/** The full names of the collections that would own all keys with this prefix, if they exist. */
export function possibleOwners(prefix: string): string[] {
  return [...prefix.matchAll(/\/(?=id\/|_ix\/)/g)].map(({ index }) => prefix.slice(0, index))
}

/** All keys are relative to the namespace of the collection's client. */
export class Layout {
  readonly name: string
  readonly partition: string | undefined
  /** The prefix of all keys, without its final slash. */
  readonly path: string
  readonly prefix: string
  readonly records: string
  readonly definition: string
  readonly entries: string
  readonly builds: string
  readonly partitions: string
  readonly #namespaceBytes: number
  readonly #keyBytesMax: number

  constructor(name: string, namespaceBytes: number, partition?: string) {
    const path = partition === undefined ? name : partitionPath(name, partition)
    this.name = name
    this.partition = partition
    this.path = path
    this.prefix = `${path}/`
    this.records = path + RECORDS
    this.definition = path + DEFINITION
    this.entries = `${path}${RESERVED}e/`
    this.builds = `${path}${RESERVED}build/`
    this.partitions = path + PARTITIONS
    this.#namespaceBytes = namespaceBytes
    this.#keyBytesMax = LIMITS.keyBytesMax - namespaceBytes
  }

  of(partition: string): Layout {
    return new Layout(this.name, this.#namespaceBytes, partition)
  }

  /** The records follow the definition and the entries. */
  get recordsEnd(): string {
    return `${this.records.slice(0, -1)}0`
  }

  /** For messages. */
  get title(): string {
    const collection = `the collection ${this.name}`
    if (this.partition === undefined) return collection
    return `the partition ${JSON.stringify(this.partition.slice(0, SHOWN_CHARS_MAX))} of ${collection}`
  }

  /** For the `details` of errors. */
  get details(): { readonly collection: string; readonly partition?: string } {
    return { collection: this.name, ...(this.partition !== undefined && { partition: this.partition }) }
  }

  /** Throws INVALID_ARGUMENT for a malformed id. */
  record(id: string): string {
    if (typeof id !== 'string') throw invalidArgument(`an id must be a string, not ${typeof id}`)
    if (id === '' || !id.isWellFormed()) throw invalidArgument('an id must be valid Unicode, and must not be empty')
    return this.records + id
  }

  /** Excludes the key that would have an empty id. */
  get allRecords(): { readonly prefix: string; readonly start: string } {
    return { prefix: this.records, start: `${this.records}\0` }
  }

  /** Returns undefined for a key that is not UTF-8, which only a raw write can create. */
  idOf(recordKey: Uint8Array): string | undefined {
    return utf8Decode(recordKey)?.slice(this.records.length)
  }

  /** Replaces the bytes that are not UTF-8. */
  shownIdOf(recordKey: Uint8Array): string {
    return utf8DecodeLossy(recordKey).slice(this.records.length)
  }

  /** Returns undefined if the value of an entry cannot be the id of a record. */
  idIn(entryValue: Uint8Array): string | undefined {
    const id = utf8Decode(entryValue)
    return id && this.fits(this.records + id) ? id : undefined
  }

  prefixOf({ name, generation }: Index): string {
    return `${this.entries}${name}/${generation}/`
  }

  progressOf({ name, generation }: Index): string {
    return `${this.builds}${name}/${generation}`
  }

  verifiedOf(index: Index): string {
    return `${this.progressOf(index)}/verified`
  }

  /** The keys of a record's entries. `record` is parsed JSON, or undefined if there is none. */
  keysOf(index: Index, id: string, record: unknown): string[] {
    const entries = this.#entriesOf(index, id, record)
    return Array.isArray(entries) ? entries : []
  }

  /** The entries in each of the indexes, for a record that was parsed from `text`. Ready indexes use `ENTRIES_MAX` first. */
  entriesOf(indexes: readonly Index[], id: string, record: unknown, text = ''): Entries[] {
    let rounded: Set<number> | undefined
    const isRounded = (number: number): boolean => {
      rounded ??= roundedIntegers(text)
      return rounded.has(number)
    }
    const all = indexes.map((index) => this.#entriesOf(index, id, record, isRounded))
    // Without arrays, the limit on indexes is the lower one.
    if (!indexes.some(({ multiEntry }) => multiEntry)) return all
    let left = ENTRIES_MAX
    for (const ready of [true, false])
      for (const [i, index] of indexes.entries()) {
        const entries = all[i]
        if (index.ready !== ready || !Array.isArray(entries)) continue
        if (entries.length > left) all[i] = tooManyEntries(index)
        else left -= entries.length
      }
    return all
  }

  #entriesOf(index: Index, id: string, record: unknown, isRounded?: (number: number) => boolean): Entries {
    if (record === undefined || index.total) return []
    if (!isJsonObject(record))
      return invalidArgument(
        'a record of a collection with indexes must be an object',
        'pass the object, not its JSON text',
      )
    // With an array, each key is `head`, an element and `tail`.
    let head = ''
    let elements: Set<string> | undefined
    let tail = this.prefixOf(index)
    let isComplete = true
    for (const field of index.fields) {
      const found = fieldOf(record, field)
      if (found === undefined && hasDottedName(record, field)) return dottedName(index, field)
      if (index.multiEntry && elements === undefined && Array.isArray(found) && !liesInArray(record, field)) {
        head = tail
        tail = ''
        elements = new Set()
        for (const element of found) {
          const part = partOf(index, field, element, isRounded)
          if (typeof part === 'object') return part
          if (part !== undefined) elements.add(part)
        }
        continue
      }
      const part = partOf(index, field, found === undefined ? own(index.defaults, field) : found, isRounded)
      if (typeof part === 'object') return part
      if (part === undefined) isComplete = false
      else tail += part
    }
    if (!isComplete) return []
    if (elements !== undefined && elements.size > ENTRIES_MAX) return tooManyEntries(index)
    if (!index.unique) tail += escaped(id)
    const keys = elements === undefined ? [tail] : Array.from(elements, (element) => head + element + tail)
    return keys.every(this.fits, this) ? keys : this.tooLong(index)
  }

  tooLong(index: Index): FlotillaError {
    const message = `${index.total ? 'a group' : 'an entry'} of ${titleOf(index)} must have at most ${LIMITS.keyBytesMax} bytes`
    return invalid('KEY_TOO_LARGE', message, 'index a prefix or a hash of a long field, or use a shorter id')
  }

  /** Whether the key is within the key limit. */
  fits(key: string): boolean {
    return 3 * key.length <= this.#keyBytesMax || utf8Encode(key).length <= this.#keyBytesMax
  }
}

/** Encodes a value of a field. Returns undefined if it is missing or null. */
export function partOf(
  index: Index,
  field: string,
  value: unknown,
  isRounded?: (number: number) => boolean,
): string | FlotillaError | undefined {
  if (value === undefined || value === null) return undefined
  const type = typeOfField(index, field)
  const part = encodeTyped(value, type, index)
  if (part === undefined) return unindexable(index, field, problemOf(index, type, value))
  if (typeof value === 'number' && !Number.isSafeInteger(Math.trunc(value)) && isRounded?.(value))
    return unindexable(index, field, 'has an integer with more digits than an index can hold; store it as a string')
  return part
}

function liesInArray(record: unknown, field: string): boolean {
  return field.includes('.') && Array.isArray(fieldOf(record, field.slice(0, field.lastIndexOf('.'))))
}

/** Whether the rest of the path is a single name at some level, as in an update for MongoDB. */
export function hasDottedName(record: unknown, field: string): boolean {
  const dot = field.indexOf('.')
  if (dot < 0 || !isJsonObject(record)) return false
  return Object.hasOwn(record, field) || hasDottedName(own(record, field.slice(0, dot)), field.slice(dot + 1))
}

export function dottedName(index: Index, field: string): FlotillaError {
  return unindexable(index, field, 'is a path through nested objects, but the record has a name with a dot')
}

function problemOf({ multiEntry, total }: Index, type: FieldType | undefined, value: unknown): string {
  const expected = `must be ${type ? FIELD_TYPES[type] : 'a string, a number, a boolean or null'}`
  if (Array.isArray(value))
    return multiEntry
      ? `${expected}; one field of a record can be an array of those`
      : `${expected}, but is or lies in an array${total ? '' : '; see multiEntry'}`
  const wrapped = type ? undefined : typeOfWrapper(Object.keys(value as object)[0])
  return `${expected}, but is ${kindOf(value, type)}${wrapped ? `; declare the type ${wrapped} for it` : ''}`
}

/** Describes a value that the type does not accept. */
export function kindOf(value: unknown, type: FieldType | undefined): string {
  if (value === undefined || value === null || Number.isNaN(value)) return String(value)
  if (isDate(value)) return Number.isNaN(value.getTime()) ? 'an invalid Date' : 'a Date'
  if (typeof value === 'object') return Array.isArray(value) ? 'an array' : 'an object'
  return typeof value === 'string' && type === 'time' ? 'another string' : `a ${typeof value}`
}

function tooManyEntries({ name }: Index): FlotillaError {
  return invalidArgument(
    `a record must have at most ${ENTRIES_MAX} entries in all indexes, but has more with the index ${name}`,
    'store the elements of a long array as records of another collection',
  )
}

export function unindexable(index: Index, field: string, problem: string): FlotillaError {
  return invalidArgument(`the field ${field} of ${titleOf(index)} ${problem}`)
}

export function titleOf({ name, total }: Pick<Index, 'name' | 'total'>): string {
  return `the ${total ? 'total' : 'index'} ${name}`
}

export function typeOfField({ types }: Pick<Index, 'types'>, field: string): FieldType | undefined {
  return own(types, field) as FieldType | undefined
}

/** Returns undefined unless the type accepts the value. Without a type, any scalar is accepted. */
export function encodeTyped(
  value: unknown,
  type: FieldType | undefined,
  index: Pick<Index, 'ignoreCase'>,
): string | undefined {
  if (type === 'time') {
    const instant = instantOf(value)
    return instant && `t${decimal(instant.seconds + SECONDS_BIAS, 14)}${decimal(instant.nanoseconds, 9)}!`
  }
  const scalar = type === 'number' || typeof value === 'number' ? numberOf(value) : value
  const isScalar = typeof scalar === 'string' || typeof scalar === 'number' || typeof scalar === 'boolean'
  return isScalar && (type ?? typeof scalar) === typeof scalar ? encodeField(scalar, index) : undefined
}

/** The type of an encoded value of a field without a declared type. */
export function typeOfPart(part: string): FieldType {
  return part.startsWith('n') ? 'number' : part.startsWith('b') ? 'boolean' : 'string'
}

export function encodeField(value: Scalar, { ignoreCase }: Pick<Index, 'ignoreCase'>): string {
  if (typeof value === 'string') return `s${escaped(ignoreCase ? foldCase(value) : value)}!`
  if (typeof value === 'boolean') return value ? 'b1!' : 'b0!'
  // The bits of an IEEE 754 double sort by value once the sign bit is flipped, or every bit of a negative number.
  BITS.setFloat64(0, value === 0 ? 0 : value)
  const mask = value < 0 ? 0xff : 0
  let text = `n${HEX_BYTES[BITS.getUint8(0) ^ (mask | 0x80)]}`
  for (let i = 1; i < 8; i++) text += HEX_BYTES[BITS.getUint8(i) ^ mask]
  return `${text}!`
}

/** The value of an encoded field without its terminator. A time becomes ISO text. Undefined if it is malformed. */
export function decodeField(part: string): Scalar | null | undefined {
  if (!/^(?:s|a$|b[01]$|n[\da-f]{16}$|t\d{23}$)/.test(part)) return undefined
  const text = part.slice(1)
  switch (part[0]) {
    case 's':
      return text.replace(/[#~]..|\ud7ff..../g, (code) => String.fromCharCode(Number.parseInt(code.slice(1), 16)))
    case 'b':
      return text === '1'
    case 'n': {
      const bits = BigInt(`0x${text}`)
      BITS.setBigUint64(0, bits >> 63n ? bits ^ (1n << 63n) : ~bits)
      return BITS.getFloat64(0)
    }
    case 't': {
      const json: string | null = new Date((Number(text.slice(0, 14)) - SECONDS_BIAS) * 1000).toJSON()
      return json === null
        ? undefined
        : `${json.slice(0, -4)}${text.slice(14, text.endsWith('000000') ? 17 : undefined)}Z`
    }
    default:
      return null
  }
}

/** Makes the seconds of every `Date` positive. */
const SECONDS_BIAS = 1e13
const BITS = new DataView(new ArrayBuffer(8))
const HEX_BYTES = Array.from({ length: 256 }, (_, byte) => hex(byte, 2))

/**
 * Each range of characters that are unprintable, have no UTF-8 encoding or would sort below the terminator is written as
 * an adjacent character and the code in hexadecimal, which preserves the order of code points.
 */
function escaped(text: string): string {
  return text.replace(/[\0-#~-\x9f\u{d7ff}-\u{dfff}]/gu, (char) => {
    const code = char.charCodeAt(0)
    return code <= 0x23 ? `#${hex(code, 2)}` : code <= 0x9f ? `~${hex(code, 2)}` : `\ud7ff${hex(code, 4)}`
  })
}

function hex(bits: number, digits: number): string {
  return bits.toString(16).padStart(digits, '0')
}

function decimal(number: number, digits: number): string {
  return String(number).padStart(digits, '0')
}

/** The TTL option for the entries of a record with this TTL. */
export function entryTtl(recordSeconds: number | undefined): { readonly ttl?: number } {
  const ttl = (recordSeconds ?? Number.POSITIVE_INFINITY) + ENTRY_GRACE_SECONDS
  return ttl > LIMITS.ttlSecondsMax ? {} : { ttl }
}
