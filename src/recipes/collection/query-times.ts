/**
 * An index compares times as text, so a time in a query must have the form of the stored ones. Neither a schema nor a
 * definition tells that form, so it is taken from one record of the index.
 */
import { isDate } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import type { Declaration } from './definition.ts'
import type { Query } from './query-range.ts'
import { fieldOf, isJsonObject, mapFields, own } from './record-json.ts'

/** `date` is a `Date` for readers, `instant` is its JSON, and `utc` any other time in UTC. `day` has no time of day. */
export type TimeForm = 'date' | 'instant' | 'utc' | 'day' | 'number' | 'other'

const DAY = /^\d{4}-\d\d-\d\d$/
const ZONED = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:?\d\d)$/
const UTC = /(Z|\+00:?00)$/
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
export function timeFormsOf({ fields, defaults }: Declaration, stored: unknown, read: unknown): TimeForm[] {
  return fields.map((field) => {
    const [value, seen] = [stored, read].map((record) =>
      [fieldOf(record, field) ?? own(defaults, field)].flat().find((each) => each !== null),
    )
    if (typeof value !== 'string') return typeof value === 'number' ? 'number' : 'other'
    if (JSON_DATE.test(value)) return isDate(seen) ? 'date' : 'instant'
    return DAY.test(value) ? 'day' : ZONED.test(value) && UTC.test(value) ? 'utc' : 'other'
  })
}

/** Converts the times of a query. Throws if one has no equivalent. */
export function withStoredTimes({ fields }: Declaration, forms: readonly TimeForm[], query: Query): Query {
  const convert = (field: string | undefined, value: unknown, isBound: boolean): unknown => {
    if (!isTime(value)) return value
    const form = forms[fields.indexOf(field ?? '')]
    const isZoned = typeof value === 'string' && ZONED.test(value)
    if (form === 'date') return new Date(value)
    if (isBound && isZoned && (form === 'instant' || (form === 'utc' && !UTC.test(value)))) return new Date(value)
    // Records may spell the same time in several ways.
    if (!isBound && ((form === 'instant' && isZoned && !JSON_DATE.test(value)) || (form === 'utc' && isDate(value))))
      throw invalidArgument(
        `the field ${field} holds times in another form than the one to match`,
        form === 'utc' ? 'pass the string as it is stored' : 'pass a Date',
      )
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
