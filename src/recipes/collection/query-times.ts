/**
 * An index compares times as text, so a time in a query must have the form of the stored ones. Neither a schema nor a
 * definition tells that form, so it is taken from one record of the index.
 */
import { isDate } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import type { Declaration } from './definition.ts'
import type { Query } from './query-range.ts'
import { fieldOf, isJsonObject, mapFields } from './record-json.ts'

/** `date` is a `Date` for readers, and `instant` is its JSON. `day` has no time of day. */
export type TimeForm = 'date' | 'instant' | 'day' | 'number' | 'other'

const DAY = /^\d{4}-\d\d-\d\d$/
const ZONED = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:?\d\d)$/
const JSON_DATE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/
/** As milliseconds, these are in the years 1973 and 5138. */
const TIMESTAMP_MIN = 1e11
const TIMESTAMP_MAX = 1e14

export function hasTime({ where, from, to }: Query): boolean {
  return isTime(from) || isTime(to) || (isJsonObject(where) && Object.values(where).some(isTime))
}

function isTime(value: unknown): value is Date | number | string {
  if (typeof value === 'string') return DAY.test(value) || ZONED.test(value)
  return isDate(value)
    ? !Number.isNaN(value.getTime())
    : typeof value === 'number' && value >= TIMESTAMP_MIN && value < TIMESTAMP_MAX
}

/** The form of each field of the index, in a record as it is stored and as it is read. */
export function timeFormsOf({ fields }: Declaration, stored: unknown, read: unknown): TimeForm[] {
  return fields.map((field) => {
    const [value, seen] = [stored, read].map((record) => [fieldOf(record, field)].flat()[0])
    if (typeof value !== 'string') return typeof value === 'number' ? 'number' : 'other'
    return JSON_DATE.test(value) ? (isDate(seen) ? 'date' : 'instant') : DAY.test(value) ? 'day' : 'other'
  })
}

/** Converts the times of a query. Throws if one has no equivalent. */
export function withStoredTimes({ fields }: Declaration, forms: readonly TimeForm[], query: Query): Query {
  const convert = (field: string | undefined, value: unknown, isBound: boolean): unknown => {
    if (!isTime(value)) return value
    const form = forms[fields.indexOf(field ?? '')]
    const isZoned = typeof value === 'string' && ZONED.test(value)
    // Other strings of an `instant` field may be spelt differently, and must stay possible to match.
    if (form === 'date' || (form === 'instant' && isBound && isZoned)) return new Date(value)
    if (form === 'day' && (isDate(value) || isZoned))
      throw invalidArgument(
        `the field ${field} holds days, which a time does not match`,
        "pass a day, such as '2027-03-03'",
      )
    if (form === 'number' && isDate(value))
      throw invalidArgument(`the field ${field} holds numbers, which a Date does not match`, 'pass a number')
    return value
  }
  const { where, from, to } = query
  const next = fields[isJsonObject(where) ? Object.keys(where).length : 0]
  const fixed = isJsonObject(where)
    ? mapFields(Object.keys(where), (field) => convert(field, where[field], false))
    : where
  return { ...query, where: fixed, from: convert(next, from, true), to: convert(next, to, true) }
}
