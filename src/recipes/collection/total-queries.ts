/**
 * Reads the groups of a total. The keys of a group are read at one instant, and the definition after them, which proves that
 * writers still kept that generation. A transaction or a snapshot is one instant anyway.
 */
import { bytesToLatin1, LIMITS, present, utf8DecodeLossy } from '../../base/index.ts'
import { invalid } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { type Declaration, isSameIndex } from './declarations.ts'
import { currentOf } from './definition.ts'
import { decodeGroup, groupOfKey, keysOfGroup, sumsOf } from './groups.ts'
import type { Index, Layout } from './layout.ts'
import { inLanes, partsIn } from './partitions.ts'
import { INDEX_CHANGED, LIMIT_DEFAULT, notReady, type Place, readChecked, toLimit, withReady } from './queries.ts'
import { boundsOf, type Query, type Range, type Term, termsOf, toCursor } from './query-range.ts'
import { type EntryRange, openSnapshot, type Row, scanAtOnce } from './sources.ts'
import type { GroupPage, Sums } from './types.ts'
import { rangeOfTerms } from './untyped-fields.ts'

const TOTAL_FIELDS = ['where', 'from', 'to', 'startsWith']
export const TOTAL_QUERY_FIELDS = { total: TOTAL_FIELDS, groups: [...TOTAL_FIELDS, 'reverse', 'limit', 'cursor'] }

/** The groups of a long `total` whose values are checked against the query. */
const CHECKED_MAX = 1_000
/** Follows the digit of each key of a group. */
const AFTER_GROUP = ':'

type Bounds = Omit<EntryRange, 'limit'>

interface StoredGroup {
  /** The prefix of its keys. */
  readonly key: string
  /** The count, and then the sums. */
  readonly values: number[]
}

export async function groups(reader: Place, name: string, query: Query): Promise<GroupPage> {
  const { layout } = reader.catalog
  const limit = toLimit(query.limit, LIMIT_DEFAULT)
  const page = await withTotal(reader, name, query, async (total, range) => {
    const base = layout.prefixOf(total)
    const found: StoredGroup[] = []
    // One more key shows that the last group is complete.
    const keys = Math.min(LIMITS.scanPageItemsMax, (limit + 1) * keysOfGroup(total, '').length + 1)
    for await (const group of groupsIn(reader, total, rowsByGroup(reader, boundsOf(base, range), keys)))
      if (found.push(group) > limit) break
    const items = found.slice(0, limit).map(({ key, values }) => ({
      group: decodeGroup(total, key.slice(base.length)) ?? rejectMalformed(layout, total),
      ...toSums(total, values),
    }))
    const last = found[limit] && present(found[limit - 1], 'a group').key.slice(base.length + range.fixed.length)
    const cursor = last === undefined ? {} : { cursor: toCursor(range, range.reverse ? last : last + AFTER_GROUP) }
    return { found, result: { items, ...cursor } }
  })
  return page.result ?? { items: [] }
}

/** Adds up the matching groups of all partitions. */
export async function total(
  { catalog, source }: Place,
  name: string,
  query: Query,
  onPartition?: () => void,
): Promise<Sums> {
  const sums: bigint[] = []
  let fields: Declaration | undefined
  await inLanes(partsIn(catalog, source), async (part) => {
    if (part !== catalog) onPartition?.()
    const reader = { catalog: part, source }
    const { declaration, result = [] } = await withTotal(reader, name, query, async (index, range) => {
      const found: StoredGroup[] = []
      const result: bigint[] = []
      const rows = rowsAtOnce(reader, boundsOf(part.layout.prefixOf(index), range))
      for await (const group of groupsIn(reader, index, rows)) {
        if (found.length < CHECKED_MAX) found.push(group)
        addTo(result, group.values)
      }
      return { found, result }
    })
    // A reader that declares nothing takes each copy's word, and a total can have been replaced in only some.
    if (fields && declaration && !isSameIndex(fields, declaration)) throw notReady(part.layout, declaration)
    fields = declaration
    addTo(sums, result)
  })
  const values = sums.map(Number)
  if (values.every(Number.isSafeInteger)) return toSums(present(fields, 'a total'), values)
  throw new FlotillaError({
    code: 'PRECONDITION_FAILED',
    reason: 'out-of-range',
    message: `a sum of the total ${name} of ${catalog.layout.title} is not a safe integer`,
    hint: 'select fewer groups, or add up the result of groups() as bigints',
    outcome: 'none',
    retryable: false,
    details: { ...catalog.layout.details, index: name },
  })
}

function addTo(sums: bigint[], values: readonly (bigint | number)[]): void {
  for (const [i, value] of values.entries()) sums[i] = (sums[i] ?? 0n) + BigInt(value)
}

function toSums(total: Declaration, [count = 0, ...sums]: readonly number[]): Sums {
  return { count, sum: Object.fromEntries(sumsOf(total).map((field, i) => [field, sums[i] ?? 0])) }
}

/** Validates the query, and runs `read` on the ready total. There is no result if there are no records yet. */
async function withTotal<Result>(
  reader: Place,
  name: string,
  query: Query,
  read: (total: Index, range: Range) => Promise<{ readonly found: StoredGroup[]; readonly result: Result }>,
): Promise<{ readonly declaration: Declaration | undefined; readonly result: Result | undefined }> {
  const { catalog, source } = reader
  let declaration: Declaration | undefined
  const prepare = (total: Declaration): Term[] => {
    declaration = total
    const terms = termsOf(total, query)
    rangeOfTerms(catalog, total, { ...query, cursor: null }, terms)
    return terms
  }
  const result = await withReady(reader, 'total', name, prepare, async (total, given) => {
    let last: Result | undefined
    const found = await readChecked(
      reader,
      total,
      given,
      () => true,
      async (terms) => {
        const { found, result } = await read(total, rangeOfTerms(catalog, total, query, terms))
        last = result
        const [definition] = await source.getMany([catalog.layout.definition])
        return currentOf(catalog.decode(definition), total)?.ready ? found : INDEX_CHANGED
      },
    )
    return found === INDEX_CHANGED ? found : last
  })
  return { declaration, result }
}

/** Yields the groups that have records. */
async function* groupsIn({ catalog }: Place, total: Index, rows: AsyncIterable<Row>): AsyncIterable<StoredGroup> {
  let group: StoredGroup | undefined
  for await (const row of rows) {
    const key = utf8DecodeLossy(row.key)
    if (group?.key !== groupOfKey(key)) {
      if (group?.values[0]) yield group
      group = { key: groupOfKey(key), values: keysOfGroup(total, '').map(() => 0) }
    }
    const [slot, value] = [Number(key.at(-1)), Number(bytesToLatin1(row.value))]
    if (!(slot < group.values.length) || !Number.isSafeInteger(value)) rejectMalformed(catalog.layout, total)
    group.values[slot] = value
  }
  if (group?.values[0]) yield group
}

function rejectMalformed({ title }: Layout, { name }: Index): never {
  throw invalid('INVALID_VALUE', `the total ${name} of ${title} is malformed`, 'call rebuild()')
}

/** Yields the keys of a range, those of each group from one instant. `limit` exceeds the keys of a group. */
async function* rowsByGroup(reader: Place, range: Bounds, limit: number): AsyncIterable<Row> {
  const { catalog, source } = reader
  for (let [rest, size] = [range, limit]; ; size = Math.min(LIMITS.scanPageItemsMax, 2 * size)) {
    const rows = source.options && (await scanAtOnce(catalog, { ...rest, limit: size }, source.options))
    if (rows === undefined || rows.length < size) return yield* rows ?? rowsInSnapshot(reader, rest)
    // The page may end within its last group, which the next one reads again.
    const groupOf = ({ key }: Row): string => groupOfKey(utf8DecodeLossy(key))
    const last = groupOf(present(rows.at(-1), 'a key'))
    yield* rows.filter((row) => groupOf(row) !== last)
    rest = { ...rest, ...(range.reverse ? { end: last + AFTER_GROUP } : { start: last }) }
  }
}

/** Yields all keys of a range from one instant. */
async function* rowsAtOnce(reader: Place, range: Bounds): AsyncIterable<Row> {
  const { catalog, source } = reader
  const limit = LIMITS.scanPageItemsMax
  const rows = source.options && (await scanAtOnce(catalog, { ...range, limit }, source.options))
  yield* rows !== undefined && rows.length < limit ? rows : rowsInSnapshot(reader, range)
}

async function* rowsInSnapshot({ catalog, source }: Place, range: Bounds): AsyncIterable<Row> {
  if (source.options === undefined) return yield* source.scan(range)
  const { reverse: _, ...bounds } = range
  const { scan, close } = await openSnapshot(catalog, bounds, source.options)
  try {
    yield* scan(range)
  } finally {
    await close()
  }
}
