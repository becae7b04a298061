/** The types that an index can declare for its fields, and the JSON values that each accepts. */
import { isDate } from '../../base/index.ts'
import { isJsonObject } from './record-json.ts'
import type { FieldType } from './types.ts'

/** Completes "must be". */
export const FIELD_TYPES: Readonly<Record<FieldType, string>> = {
  time: "a time with a zone and at most nine fractional digits, such as '2027-01-31T12:00:00Z'",
  number: 'a number that a double can hold',
  string: 'a string',
  boolean: 'true or false',
}

/** The members in which MongoDB's Extended JSON wraps a value. */
const WRAPPERS = new Map<string, FieldType>([
  ['$date', 'time'],
  ['$numberInt', 'number'],
  ['$numberLong', 'number'],
  ['$numberDouble', 'number'],
  ['$numberDecimal', 'number'],
])

/** RFC 3339, with the years of `Date`, the offsets of PostgreSQL, and the omitted seconds of Java. */
const TIME =
  /^(\d{4}|[+-]\d{6})-(\d\d)-(\d\d)[T ]([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d|60)(?:\.(\d{1,9}))?)?(?:Z|([+-])([01]\d|2[0-3])(?::?([0-5]\d)(?::([0-5]\d))?)?)$/i
const CYCLE_SECONDS = 146_097 * 86_400
const INTEGER = /^-?\d{1,19}$/
const DOUBLE = /^-?(?:Infinity|\d+(?:\.\d+)?(?:e[+-]?\d+)?)$/i
/** Doubles keep the order of all decimals with up to 15 significant digits. */
const DECIMAL = /^-?(?=\d)(?:0\.?0{0,40})?(?:\d\.?){0,15}0{0,40}(?:e[+-]?\d\d?)?$/i

export interface Instant {
  /** Since 1970, rounded down. */
  readonly seconds: number
  readonly nanoseconds: number
}

/** The type that reads a wrapper with this member. */
export function typeOfWrapper(member: string | undefined): FieldType | undefined {
  return WRAPPERS.get(member ?? '')
}

/** Returns undefined unless the value is a time. A leap second counts as the following second. */
export function instantOf(value: unknown): Instant | undefined {
  if (typeof value === 'string') return parseTime(value)
  if (isDate(value)) return fromMs(value.getTime())
  const [member, wrapped] = onlyMember(value)
  if (member !== '$date') return undefined
  return typeof wrapped === 'string' ? parseTime(wrapped) : fromMs(numberOf(wrapped) ?? Number.NaN)
}

/** Returns undefined unless the value is a number that a double holds. */
export function numberOf(value: unknown): number | undefined {
  if (typeof value === 'number') return Number.isNaN(value) ? undefined : value
  const [member, text] = onlyMember(value)
  if (typeOfWrapper(member) !== 'number' || typeof text !== 'string') return undefined
  const number = Number(text)
  if (Number.isNaN(number)) return undefined
  if (member === '$numberDouble') return DOUBLE.test(text) ? number : undefined
  if (member === '$numberDecimal') return DECIMAL.test(text) ? number : undefined
  return INTEGER.test(text) && BigInt(number) === BigInt(text) ? number : undefined
}

function onlyMember(value: unknown): readonly [name?: string, value?: unknown] {
  const [first = [], second] = isJsonObject(value) ? Object.entries(value) : []
  return second === undefined ? first : []
}

function fromMs(ms: number): Instant | undefined {
  if (new Date(ms).getTime() !== ms) return undefined
  const seconds = Math.floor(ms / 1000)
  return { seconds, nanoseconds: (ms - seconds * 1000) * 1e6 }
}

/** A page parses the time of each of its records. */
function parseTime(text: string): Instant | undefined {
  const match = TIME.exec(text)
  if (match === null) return undefined
  const [year, month, day] = [Number(match[1]), Number(match[2]), Number(match[3])]
  // `Date.UTC` reads a year below 100 as 1900 and more. The calendar repeats after 400 years.
  const cycles = year >= 0 && year < 100 ? 1 : 0
  const ms = Date.UTC(year + 400 * cycles, month - 1, day)
  if (Number.isNaN(ms) || month < 1 || month > 12 || day < 1) return undefined
  if (day > 28 && new Date(ms).getUTCDate() !== day) return undefined
  const offset = toSeconds(match[9], match[10], match[11]) * (match[8] === '-' ? -1 : 1)
  const fraction = match[7] ?? ''
  return {
    seconds: ms / 1000 - cycles * CYCLE_SECONDS + toSeconds(match[4], match[5], match[6]) - offset,
    nanoseconds: Number(fraction) * 10 ** (9 - fraction.length),
  }
}

function toSeconds(hours = '0', minutes = '0', seconds = '0'): number {
  return Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)
}
