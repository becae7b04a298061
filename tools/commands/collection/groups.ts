/** `flotilla collection groups`: prints the groups of a total, in a partitioned collection for one partition or for each. */
import { type CsvValue, parseExactJson, parseJson } from '../../../src/base/index.ts'
import type { RequestOptions } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { Collection, type Index, parseDefinition } from '../../../src/recipes/collection/index.ts'
import {
  CliError,
  type Column,
  csvHeader,
  csvLine,
  EXIT,
  formatTable,
  parseWhole,
  printable,
  type Session,
  writeOrEnd,
} from '../../cli/index.ts'
import { partitioning, withClient } from './connection.ts'
import {
  displayName,
  jsonName,
  maintenanceCommand,
  requireCollection,
  type Selection,
  type StoredCollection,
} from './definitions.ts'
import { objectOption } from './indexes.ts'

export interface GroupsFlags {
  readonly where?: string
  readonly from?: string
  readonly to?: string
  readonly limit?: string
}

interface Row {
  readonly partition?: string
  readonly group: Readonly<Record<string, CsvValue>>
  readonly count: number
  readonly sum: Readonly<Record<string, number>>
}

interface Page {
  readonly items: readonly Row[]
  readonly cursor?: string
}

/** Reads a page of a partition, or without one, of an unpartitioned collection. */
type ReadPage = (partition: string | undefined, cursor?: string) => Promise<Page>

const PAGE_GROUPS_MAX = 1_000
/** The partitions whose first pages are read ahead of the output. */
const AHEAD_MAX = 32

export async function printGroups(
  session: Session,
  selection: Selection,
  name: string,
  flags: GroupsFlags,
): Promise<void> {
  const limitMax = Number.MAX_SAFE_INTEGER
  const limit = flags.limit === undefined ? limitMax : parseWhole('--limit', flags.limit, 1, limitMax)
  const where = flags.where === undefined ? undefined : objectOption('--where', flags.where, '{"meter": "api"}')
  const stored = await requireCollection(session, selection)
  const isAll = stored.partitionBy !== undefined && stored.partition === undefined
  await withClient(session, stored, undefined, async (client, options) => {
    const total = requireTotal(stored, name)
    const { fields, types = {} } = total
    // The declaration rejects a partition whose total has other columns.
    const totals = { [name]: { by: fields, types, ...total.total } }
    const collection = new Collection(client, stored.name, { totals, ...partitioning(stored) })
    const isText = types[fields[Object.keys(where ?? {}).length] ?? ''] === 'string'
    const query = {
      ...options,
      ...(where !== undefined && { where }),
      ...(flags.from !== undefined && { from: boundOf(flags.from, isText) }),
      ...(flags.to !== undefined && { to: boundOf(flags.to, isText) }),
      limit: Math.min(limit, PAGE_GROUPS_MAX),
    }
    const read: ReadPage = async (partition, cursor) => {
      const part = partition === undefined ? collection : collection.partition(partition)
      const page = await (part as Collection)
        .groups(name, { ...query, cursor } as RequestOptions)
        .catch((error: unknown) => {
          throw explained(error, stored)
        })
      return { ...page, items: page.items.map((item) => (isAll ? { partition, ...item } : item)) } as Page
    }
    const partitions = isAll ? orAbsent(collection.partitions(options)) : [stored.partition]
    const header = { ...jsonName(stored), total: name }
    await print(session, header, columnsOf(total, isAll), limited(pagesOf(partitions, read), limit))
  })
}

function requireTotal(stored: StoredCollection, name: string): Index {
  const totals = parseDefinition(stored.definition, stored.name).indexes.filter(({ total }) => total)
  const found = totals.find((each) => each.name === name)
  if (found !== undefined) return found
  const message = `${displayName(stored)} has no total ${printable(JSON.stringify(name))}`
  const hint = totals.length === 0 ? 'add-total adds one' : `it has ${totals.map((each) => each.name).join(', ')}`
  throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', message, [], hint)
}

/** The collection rejects a bound whose type differs from that of the field's values. */
function boundOf(text: string, isText: boolean): unknown {
  return isText || parseJson(text) === undefined ? text : parseExactJson(text.trim())
}

function explained(error: unknown, selection: Selection): unknown {
  if (!(error instanceof FlotillaError) || error.reason !== 'index-not-ready') return error
  const next = [maintenanceCommand('rebuild', selection)]
  return new CliError(EXIT.precondition, error.code, printable(error.message), next, undefined, error.reason)
}

/** Without any partition, an absent one still validates the query. */
async function* orAbsent(partitions: AsyncIterable<string>): AsyncGenerator<string> {
  let isEmpty = true
  for await (const partition of partitions) {
    isEmpty = false
    yield partition
  }
  if (isEmpty) yield '0'
}

/** Yields the pages of each partition in turn. */
async function* pagesOf(
  partitions: AsyncIterable<string> | Iterable<string | undefined>,
  read: ReadPage,
): AsyncGenerator<readonly Row[]> {
  const ahead: { readonly partition: string | undefined; readonly first: Promise<Page> }[] = []
  async function* drain(count: number): AsyncGenerator<readonly Row[]> {
    for (const { partition, first } of ahead.splice(0, count))
      for (let page = await first; ; page = await read(partition, page.cursor)) {
        yield page.items
        if (page.cursor === undefined) break
      }
  }
  for await (const partition of partitions) {
    const first = read(partition)
    // It is awaited only in its turn, which a limit or an earlier error can prevent.
    first.catch(() => {})
    if (ahead.push({ partition, first }) === AHEAD_MAX) yield* drain(1)
  }
  yield* drain(ahead.length)
}

async function* limited(pages: AsyncIterable<readonly Row[]>, limit: number): AsyncGenerator<readonly Row[]> {
  let left = limit
  for await (const rows of pages) {
    yield rows.slice(0, left)
    left -= rows.length
    if (left <= 0) return
  }
}

/** A field whose name another column has takes its path in the JSON output, as the sums do. */
function columnsOf({ fields, total }: Index, hasPartition: boolean): Column<Row>[] {
  const first: Column<Row>[] = hasPartition ? [{ name: 'partition', value: ({ partition }) => partition }] : []
  const figures: Column<Row>[] = [
    { name: 'count', value: ({ count }) => count, align: 'right' },
    ...(total?.sum ?? []).map(
      (field): Column<Row> => ({ name: `sum.${field}`, value: ({ sum }) => sum[field], align: 'right' }),
    ),
  ]
  const isTaken = (field: string): boolean => [...first, ...figures].some(({ name }) => name === field)
  const by = fields.map(
    (field): Column<Row> => ({ name: isTaken(field) ? `group.${field}` : field, value: ({ group }) => group[field] }),
  )
  return [...first, ...by, ...figures].map((column) => ({
    ...column,
    title: printable(column.name),
    show: (row) => printable(String(column.value(row) ?? '-')),
  }))
}

/** Streams CSV and NDJSON. The other formats need all groups at once. */
async function print(
  session: Session,
  header: object,
  columns: readonly Column<Row>[],
  pages: AsyncIterable<readonly Row[]>,
): Promise<void> {
  const { format, context } = session
  if (format === 'csv' || format === 'ndjson') {
    const lineOf = (row: Row): string => `${format === 'csv' ? csvLine(row, columns) : JSON.stringify(row)}\n`
    // The header waits for the first page, so that a rejected query prints nothing.
    let head = format === 'csv' ? `${csvHeader(columns)}\n` : ''
    for await (const rows of pages) {
      await writeOrEnd(context.stdout, head + rows.map(lineOf).join(''))
      head = ''
    }
    return
  }
  const groups = (await Array.fromAsync(pages)).flat()
  const document = { ...header, groups }
  await session.print({
    document,
    items: groups,
    columns,
    table: () => (groups.length === 0 ? 'no groups' : formatTable(groups, columns)),
    raw: format === 'raw' ? `${JSON.stringify(document)}\n` : '',
  })
}
