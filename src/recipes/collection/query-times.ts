/**
 * An index compares times as text, so a time in a query must have the form of the stored ones. Neither a schema nor a
 * definition tells that form, so it is taken from one record of the index.
 */
import { isDate } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import type { Declaration } from './definition.ts'
import type { Query } from './query-range.ts'
import { fieldOf, isJsonObject, type JsonObject, mapFields, own } from './record-json.ts'
import { NonJson, Output } from './schema-output.ts'

/** The value of a field in one record. */
export interface Sample {
  readonly stored: unknown
  /** Whether readers get a `Date`, or the date of a library. */
  readonly isDate: boolean
}

const DAY = /^\d{4}-\d\d-\d\d$/
const ZONED = /^\d{4}-\d\d-\d\d[T ][\d:.]+(Z|[+-]\d\d(:?\d\d)?)$|^\w{3},? .{1,30} GMT/
const UTC = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|\+00(?::?00)?)$/
const JSON_DATE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/
const MILLISECONDS = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3,}(Z|\+00:00)$/
/** As a bound, a time without a zone is a prefix of the stored text. */
const LOCAL = /^\d{4}-\d\d-\d\d[T ][\d:.]+$/
/** The text of a later year starts with a plus sign, which would sort first. */
const LAST_MS = Date.UTC(10_000, 0) - 1
const AFTER_ALL_TIMES = '9999-13'
/** As milliseconds, these are in the years 1973 and 5138. */
const TIMESTAMP_MIN = 1e11
const TIMESTAMP_MAX = 1e14

export function hasTime({ where, from, to }: Query): boolean {
  return isTime(from) || isTime(to) || (isJsonObject(where) && Object.values(where).some(isTime))
}

function isTime(value: unknown): value is Date | number | string {
  if (typeof value === 'string') return DAY.test(value) || ZONED.test(value) || LOCAL.test(value)
  return isDate(value)
    ? !Number.isNaN(value.getTime())
    : typeof value === 'number' && value >= TIMESTAMP_MIN && value < TIMESTAMP_MAX
}

/** Returns undefined if the record lacks the field. */
export function sampleOf(field: string, record: unknown, read: unknown): Sample | undefined {
  const [stored, seen] = [record, read].map((each) => [fieldOf(each, field)].flat().find((value) => value !== null))
  return stored === undefined ? undefined : { stored, isDate: isTimeObject(seen) }
}

function isTimeObject(value: unknown): boolean {
  const { tree } = new Output(value)
  return tree instanceof NonJson && JSON_DATE.test(String(tree.json))
}

/** Converts the times of a query. Throws if one has no equivalent. */
export function withStoredTimes(
  { fields, unique }: Declaration,
  samples: readonly (Sample | undefined)[],
  query: Query,
): Query {
  const convert = (field: string | undefined, value: unknown, isBound: boolean): unknown => {
    const sample = samples[fields.indexOf(field ?? '')]
    if (!isTime(value) || sample === undefined) return value
    if (typeof sample.stored === 'number' && isDate(value))
      throw invalidArgument(`the field ${field} holds numbers, which a Date does not match`, 'pass a number')
    const stored = String(sample.stored)
    const isInstant = isDate(value) || ZONED.test(String(value))
    const [, fraction = '', zone] = UTC.exec(stored) ?? []
    const ms = new Date(value).getTime()
    const boundMs = fraction === '' && zone === 'Z' ? Math.ceil(ms / 1000) * 1000 : ms
    if (isBound && (zone !== undefined || LOCAL.test(stored))) {
      if (LOCAL.test(String(value))) return String(value).replace(/[T ]/, stored.charAt(10))
      if (isInstant && boundMs > LAST_MS) return AFTER_ALL_TIMES
    }
    if (JSON_DATE.test(stored)) return (isInstant || sample.isDate) && !isDate(value) ? new Date(value) : value
    if (isInstant && DAY.test(stored))
      throw invalidArgument(
        `the field ${field} holds days, which a time does not match`,
        "pass a day, such as '2027-03-03'",
      )
    if (!isInstant || zone === undefined || Number.isNaN(ms)) return value
    // Without its zone and trailing zeros, a bound sorts before every spelling of its time.
    const text = new Date(isBound ? boundMs : ms).toISOString()
    const exact = (typeof value === 'string' && fraction !== '' && UTC.exec(value)?.[1]) || text.slice(19, -1)
    const digits = exact.replace(/\.?0*$/, '')
    return (
      text.slice(0, 19).replace('T', stored.charAt(10)) +
      (isBound ? digits : (digits || fraction.slice(0, 1)).padEnd(fraction.length, '0') + zone)
    )
  }
  const { where, from, to } = query
  const next = fields[isJsonObject(where) ? Object.keys(where).length : 0]
  const fixed = isJsonObject(where)
    ? mapFields(Object.keys(where), (field) => convert(field, where[field], false))
    : where
  const converted = { ...query, where: fixed, from: convert(next, from, true), to: convert(next, to, true) }
  const [last = '', sample] = [fields.at(-1), samples[fields.length - 1]]
  const time = own(where, last)
  const isExact = next === undefined && (from ?? to ?? query.startsWith) === undefined && isTime(time)
  const text =
    isExact && !unique && sample?.isDate && MILLISECONDS.test(String(sample.stored)) && new Date(time).toJSON()
  if (!text) return converted
  // The stored times may have further digits (`time-digits.ts`).
  const { [last]: _, ...others } = fixed as JsonObject
  return { ...converted, where: others, startsWith: text.slice(0, -1) }
}
