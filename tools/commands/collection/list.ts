/** `flotilla collection ls`: lists the stored definitions, including those that this release cannot use. */
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { type Index, parseDefinition } from '../../../src/recipes/collection/index.ts'
import {
  CliError,
  type Column,
  displayKeyForInput,
  formatTable,
  keyOf,
  printable,
  type Session,
} from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import {
  type JsonName,
  jsonName,
  requireCollection,
  type Selection,
  type StoredCollection,
  scanCollections,
} from './definitions.ts'

interface Total {
  readonly name: string
  readonly by: readonly string[]
  readonly per?: Readonly<Record<string, string>>
  readonly sum: readonly string[]
  readonly ready: boolean
}

interface Row extends JsonName {
  readonly indexes: readonly Omit<Index, 'generation'>[]
  /** These two are present only if the collection has them. */
  readonly totals?: readonly Total[]
  readonly partitionBy?: string
  /** Why the definition is unusable. */
  readonly error?: string
}

const NAME: Column<Row> = {
  name: 'name',
  value: ({ name }) => name,
  show: ({ name, keyEncoding }) => displayKeyForInput(keyOf({ key: name, keyEncoding })),
}
const TOTALS: Column<Row> = { name: 'totals', value: ({ totals }) => totals?.map(totalText).join('; ') }
const PARTITION_BY: Column<Row> = { name: 'partitionBy', value: ({ partitionBy }) => partitionBy }
const PARTITION: Column<Row> = { name: 'partition', value: ({ partition }) => partition }
const COLUMNS: readonly Column<Row>[] = [
  NAME,
  { name: 'keyEncoding', value: ({ keyEncoding }) => keyEncoding },
  { name: 'indexes', value: indexesText },
  { name: 'error', value: ({ error }) => error },
  TOTALS,
  PARTITION_BY,
  PARTITION,
]

export async function listCollections(session: Session, prefix: Uint8Array): Promise<void> {
  const collections: Row[] = []
  const progress = new ProgressLine(session.context, 'scanned')
  let keys = 0
  const onPage = (count: number): Promise<void> => {
    keys += count
    return progress.show({ keys, fraction: undefined })
  }
  try {
    for await (const found of scanCollections(session, prefix, onPage)) collections.push(rowOf(found))
  } catch (error) {
    if (!(error instanceof CliError) || error.code !== 'PERMISSION_DENIED') throw error
    const next = ['flotilla collection ls PREFIX    with a prefix of the token']
    throw new CliError(error.exitCode, error.code, error.message, next, error.hint)
  } finally {
    await progress.clear()
  }
  await print(session, collections)
}

/** Shows the indexes and totals as one partition has them. */
export async function listPartition(session: Session, selection: Selection): Promise<void> {
  await print(session, [rowOf(await requireCollection(session, selection))])
}

async function print(session: Session, collections: readonly Row[]): Promise<void> {
  const indexes: Column<Row> = {
    name: 'indexes',
    value: (row) => printable(row.error === undefined ? indexesText(row) || '-' : `error: ${row.error}`),
  }
  const used = [TOTALS, PARTITION_BY, PARTITION]
    .filter((column) => collections.some((row) => column.value(row) !== undefined))
    .map(({ name, value }): Column<Row> => ({ name, value: (row) => printable(String(value(row) ?? '-')) }))
  await session.print({
    document: { collections },
    items: collections,
    columns: COLUMNS,
    table: () => (collections.length === 0 ? 'no collections' : formatTable(collections, [NAME, indexes, ...used])),
    raw: `${JSON.stringify({ collections })}\n`,
  })
}

function rowOf(stored: StoredCollection): Row {
  try {
    const { indexes, partitionBy } = parseDefinition(stored.definition, stored.name)
    const totals = indexes.flatMap(({ name, fields, total, ready }) =>
      total ? { name, by: fields, ...total, ready } : [],
    )
    return {
      ...jsonName(stored),
      indexes: indexes.flatMap(({ generation: _, ...index }) => (index.total ? [] : index)),
      ...(totals.length > 0 && { totals }),
      ...(partitionBy !== undefined && { partitionBy }),
    }
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error
    return { ...jsonName(stored), indexes: [], error: error.message }
  }
}

function totalText({ name, by, per = {}, sum, ready }: Total): string {
  const fields = by.map((field) => (Object.hasOwn(per, field) ? `${field} per ${per[field]}` : field))
  const traits = [sum.length > 0 && `sum (${sum.join(', ')})`, !ready && 'not built']
  return [`${name} (${fields.join(', ')})`, ...traits.filter(Boolean)].join(' ')
}

function indexesText({ indexes }: Row): string {
  return indexes.map(indexText).join('; ')
}

function indexText({
  name,
  fields,
  unique,
  multiEntry,
  ignoreCase,
  defaults,
  types,
  ready,
}: Row['indexes'][number]): string {
  const traits = [
    unique && 'unique',
    multiEntry && 'multi-entry',
    ignoreCase && 'ignore-case',
    defaults && `defaults ${JSON.stringify(defaults)}`,
    types && `types ${JSON.stringify(types)}`,
    !ready && 'not built',
  ]
  return [`${name} (${fields.join(', ')})`, ...traits.filter(Boolean)].join(' ')
}
