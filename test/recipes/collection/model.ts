/** What a collection must answer, computed from its records alone. */
import { isDeepStrictEqual } from 'node:util'

type Scalar = boolean | number | string

export type Fields = Readonly<Record<string, Scalar | readonly (Scalar | null)[] | null | undefined>>

export interface Selection {
  /** Empty for the order of ids. */
  readonly fields: readonly string[]
  readonly ignoreCase?: boolean
  readonly defaults?: Readonly<Record<string, Scalar>>
  readonly types?: Readonly<Record<string, keyof typeof TYPED_VALUES>>
  readonly startsWith?: string | undefined
  readonly fixed?: readonly Scalar[]
  readonly from?: Scalar | undefined
  readonly to?: Scalar | undefined
  readonly reverse?: boolean
}

/** A time or a number in one of its spellings, with the value by which it sorts. */
interface Spelt {
  readonly json: unknown
  readonly order: number
}

/** Instants in ascending order, each in all of its spellings. */
const TIMES = [
  ['-000001-12-31T23:00:00Z', '0000-01-01T00:00:00+01:00'],
  ['0099-02-28T00:00:00Z', { $date: { $numberLong: '-59037984000000' } }],
  ['1969-12-31T23:59:59.999Z', { $date: { $numberLong: '-1' } }, '1970-01-01 00:53:27.999+00:53:28'],
  ['1969-12-31T23:59:59.999999999Z', '1969-12-31t18:29:59.999999999-05:30'],
  ['1970-01-01T00:00:00Z', '1969-12-31T23:59:60Z', { $date: 0 }, '1970-01-01T02:00+0200'],
  ['2028-02-29T10:00:00Z', '2028-02-29T10:00:00.000Z', '2028-03-01 00:00:00+14', { $date: '2028-02-29T10:00:00Z' }],
  ['2028-02-29T10:00:00.2Z', '2028-02-29 10:00:00.200000+00'],
  ['2028-02-29T10:00:00.25Z', { $date: { $numberLong: '1835431200250' } }],
  ['+010000-01-01T00:30:00.000Z', '9999-12-31T23:30:00-01:00'],
]
const NUMBERS = [
  [{ $numberDouble: '-Infinity' }],
  [-10, { $numberInt: '-10' }],
  [0, { $numberDouble: '-0.0' }],
  [{ $numberDecimal: '0.000123456789012345' }],
  [9, { $numberLong: '9' }],
  [9.5, { $numberDouble: '9.5' }, { $numberDecimal: '9.50000000000000000000' }],
  [10, { $numberLong: '10' }, { $numberDouble: '1.0E+1' }],
  [2 ** 53, { $numberLong: '9007199254740992' }],
]

function spelt(values: readonly (readonly unknown[])[]): Spelt[] {
  return values.flatMap((spellings, order) => spellings.map((json) => ({ json, order })))
}

/** The values of each declared type. Their order is written out, so that it owes nothing to a parser. */
export const TYPED_VALUES = {
  time: spelt(TIMES),
  number: spelt(NUMBERS),
  string: spelt([[''], ['10'], ['2028-02-29T10:00:00.000Z'], ['2028-02-29T10:00:00Z'], ['9'], ['a']]),
  boolean: spelt([[false], [true]]),
}

/** Booleans come before numbers, and numbers before strings, which sort by code point. */
function compareScalars(a: Scalar, b: Scalar): number {
  if (typeof a !== typeof b) return typeof a < typeof b ? -1 : 1
  if (typeof a !== 'string') return a < b ? -1 : Number(a > b)
  const codePoints = (text: Scalar): number[] => Array.from(String(text), (char) => Number(char.codePointAt(0)))
  return compareTuples(codePoints(a), codePoints(b))
}

export function compareTuples(a: readonly Scalar[], b: readonly Scalar[]): number {
  for (let i = 0; i < Math.min(a.length, b.length); i++) {
    const order = compareScalars(a[i] as Scalar, b[i] as Scalar)
    if (order !== 0) return order
  }
  return Math.sign(a.length - b.length)
}

/** The tests use no letter whose lower case differs from its folding. */
function folded(value: Scalar, { ignoreCase, types }: Selection, field = ''): Scalar {
  const type = types?.[field]
  if (type) return Number(TYPED_VALUES[type].find(({ json }) => isDeepStrictEqual(json, value))?.order)
  return ignoreCase && typeof value === 'string' ? value.toLowerCase() : value
}

/** The combinations of values with which the record is in the index. */
export function tuplesOf(record: Fields, index: Selection): Scalar[][] {
  let tuples: Scalar[][] = [[]]
  for (const field of index.fields) {
    const values = [record[field] === undefined ? index.defaults?.[field] : record[field]].flat()
    tuples = tuples.flatMap((tuple) =>
      values.flatMap((value) =>
        value === undefined || value === null ? [] : [[...tuple, folded(value, index, field)]],
      ),
    )
  }
  return tuples
}

export function select<Value extends Fields>(
  records: ReadonlyMap<string, Value>,
  selection: Selection,
): { id: string; value: Value }[] {
  const fixed = (selection.fixed ?? []).map((value, i) => folded(value, selection, selection.fields[i]))
  const [from, to, start] = [selection.from, selection.to, selection.startsWith].map((value) =>
    value === undefined ? value : folded(value, selection, selection.fields[fixed.length]),
  )
  const rows = [...records].flatMap(([id, value]) =>
    tuplesOf(value, selection).flatMap((tuple) => {
      const next = tuple[fixed.length] ?? id
      if (compareTuples(tuple.slice(0, fixed.length), fixed) !== 0) return []
      if ((from !== undefined && compareScalars(next, from) < 0) || (to !== undefined && compareScalars(next, to) >= 0))
        return []
      if (start !== undefined && !(typeof next === 'string' && next.startsWith(String(start)))) return []
      return [{ order: [...tuple, id], id, value }]
    }),
  )
  rows.sort((a, b) => (selection.reverse ? -1 : 1) * compareTuples(a.order, b.order))
  // A map keeps the position of each record's first row.
  return [...new Map(rows.map(({ id, value }) => [id, { id, value }])).values()]
}

/** Whether a field without a type has entries besides its default, but none with the type of its value in the query. */
export function hasForeignType(records: ReadonlyMap<string, Fields>, selection: Selection): boolean {
  const { fields, types, fixed = [], from, to, startsWith } = selection
  const tuples = [...records.values()].flatMap((record) => tuplesOf(record, selection))
  return [...fixed, from, to, startsWith].some((value, at) => {
    const i = Math.min(at, fixed.length)
    const isChecked = value !== undefined && fields[i] !== undefined && types?.[fields[i]] === undefined
    const fallback = selection.defaults?.[fields[i] ?? '']
    const others = tuples.filter((tuple) => tuple[i] !== fallback).map((tuple) => typeof tuple[i])
    return isChecked && others.length > 0 && ![typeof fallback, ...others].includes(typeof value)
  })
}
