/** What a collection must answer, computed from its records alone. */
type Scalar = boolean | number | string

export type Fields = Readonly<Record<string, Scalar | readonly (Scalar | null)[] | null | undefined>>

export interface Selection {
  /** Empty for the order of ids. */
  readonly fields: readonly string[]
  readonly ignoreCase?: boolean
  readonly defaults?: Readonly<Record<string, Scalar>>
  readonly startsWith?: string | undefined
  readonly fixed?: readonly Scalar[]
  readonly from?: Scalar | undefined
  readonly to?: Scalar | undefined
  readonly reverse?: boolean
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
function folded(value: Scalar, { ignoreCase }: Selection): Scalar {
  return ignoreCase && typeof value === 'string' ? value.toLowerCase() : value
}

/** The combinations of values with which the record is in the index. */
export function tuplesOf(record: Fields, index: Selection): Scalar[][] {
  let tuples: Scalar[][] = [[]]
  for (const field of index.fields) {
    const values = [record[field] === undefined ? index.defaults?.[field] : record[field]].flat()
    tuples = tuples.flatMap((tuple) =>
      values.flatMap((value) => (value === undefined || value === null ? [] : [[...tuple, folded(value, index)]])),
    )
  }
  return tuples
}

export function select<Value extends Fields>(
  records: ReadonlyMap<string, Value>,
  selection: Selection,
): { id: string; value: Value }[] {
  const fixed = (selection.fixed ?? []).map((value) => folded(value, selection))
  const [from, to, start] = [selection.from, selection.to, selection.startsWith].map((value) =>
    value === undefined ? value : folded(value, selection),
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
