/**
 * The keys of a total, and what a record adds to them. `docs/internals/collections.md` specifies the format.
 *
 * | Key below the total's prefix | Value, in decimal. An absent key counts as 0 |
 * |------------------------------|----------------------------------------------|
 * | `FIELDS0`                    | The number of records in the group           |
 * | `FIELDS1`, `FIELDS2`, ...    | The sum of each field of `sum`               |
 *
 * `FIELDS` are the fields of `by`, encoded as in an index, with `a!` for null.
 */
import { compareBytes, utf8Encode } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import type { FlotillaError } from '../../protocol/error-api/index.ts'
import { instantOf } from './field-types.ts'
import {
  decodeField,
  dottedName,
  encodeTyped,
  hasDottedName,
  type Index,
  kindOf,
  type Layout,
  NULL_PART,
  partOf,
  type Scalar,
  unindexable,
} from './layout.ts'
import { fieldOf, isJsonObject, own, parseRecord, roundedIntegers } from './record-json.ts'
import type { Period } from './types.ts'

/** With the count, each needs one digit. */
export const SUMS_MAX = 9

export type Amount = readonly [key: string, delta: number]

/** What a record adds to a total, or the reason why it cannot be counted. */
export type Amounts = Amount[] | FlotillaError

/** `record` was parsed from `text`, and is undefined if there is none. The count is first. */
export function amountsOf(layout: Layout, total: Index, record: unknown, text = ''): Amounts {
  if (record === undefined) return []
  if (!isJsonObject(record))
    return invalidArgument(
      'a record of a collection with totals must be an object',
      'pass the object, not its JSON text',
    )
  const dotted = [...total.fields, ...sumsOf(total)].find(
    (field) => hasDottedName(record, field) && fieldOf(record, field) === undefined,
  )
  if (dotted !== undefined) return dottedName(total, dotted)
  let group = layout.prefixOf(total)
  for (const field of total.fields) {
    const value = fieldOf(record, field)
    const part = partOf(total, field, value, (number) => roundedIntegers(text).has(number)) ?? NULL_PART
    if (typeof part === 'object') return part
    group += part === NULL_PART ? part : (startOfPeriod(total, field, value) ?? part)
  }
  if (!layout.fits(`${group}0`)) return layout.tooLong(total)
  const amounts: Amount[] = [[`${group}0`, 1]]
  for (const [i, field] of sumsOf(total).entries()) {
    const value = fieldOf(record, field) ?? 0
    if (!Number.isSafeInteger(value))
      return unindexable(
        total,
        field,
        `must be a safe integer or null, but is ${typeof value === 'number' ? 'another number' : kindOf(value, undefined)}`,
      )
    if (value !== 0) amounts.push([`${group}${i + 1}`, value as number])
  }
  return amounts
}

export function hasTtl({ name }: Index): FlotillaError {
  return invalidArgument(
    `a record must not have a TTL, because its expiry would not be subtracted from the total ${name}`,
    'delete old records with delWhere',
  )
}

export function sumsOf({ total }: Pick<Index, 'total'>): readonly string[] {
  return total?.sum ?? []
}

/** The encoded start of the period of a valid time. Returns undefined unless the total groups the field by a period. */
export function startOfPeriod({ total }: Pick<Index, 'total'>, field: string, time: unknown): string | undefined {
  const period = own(total?.per, field) as Period | undefined
  if (period === undefined) return undefined
  const length = period === 'hour' ? 3_600 : 86_400
  const date = new Date(Math.floor((instantOf(time)?.seconds ?? Number.NaN) / length) * length * 1000)
  if (period === 'month') date.setUTCDate(1)
  return encodeTyped(date, 'time', {})
}

/** All keys of a group share this prefix. */
export function groupOfKey(key: string): string {
  return key.slice(0, -1)
}

export function keysOfGroup(total: Index, group: string): string[] {
  return Array.from({ length: 1 + sumsOf(total).length }, (_, slot) => group + slot)
}

/** `fields` is a group without the total's prefix. Returns undefined if it is malformed. */
export function decodeGroup(total: Index, fields: string): Record<string, Scalar | null> | undefined {
  const parts = fields.split('!')
  const values = total.fields.map((field, i) => [field, decodeField(parts[i] ?? '')] as const)
  return values.some(([, value]) => value === undefined)
    ? undefined
    : (Object.fromEntries(values) as Record<string, Scalar>)
}

/** The progress of a build: every record up to the id `after` is indexed or counted. */
export function parseProgress(bytes: Uint8Array | undefined): { readonly after?: string; readonly done: number } {
  const { after, done } = (parseRecord(bytes) ?? {}) as Record<string, unknown>
  return typeof after === 'string' && typeof done === 'number' ? { after, done } : { done: 0 }
}

/** Whether the build with this stored progress has counted the record, or would have if it existed. */
export function hasPassed(progress: Uint8Array | undefined, id: string): boolean {
  const { after } = parseProgress(progress)
  return after !== undefined && compareBytes(utf8Encode(id), utf8Encode(after)) <= 0
}

/** Merges the increments of each key, as long as their sum is exact. */
export class Increments {
  readonly #open = new Map<string, number>()
  readonly #closed: Amount[] = []

  get size(): number {
    return this.#open.size + this.#closed.length
  }

  add([key, delta]: Amount): void {
    const sum = (this.#open.get(key) ?? 0) + delta
    if (Number.isSafeInteger(sum)) this.#open.set(key, sum)
    else this.#closed.push([key, delta])
  }

  list(): Amount[] {
    return [...this.#open, ...this.#closed].filter(([, delta]) => delta !== 0)
  }
}
