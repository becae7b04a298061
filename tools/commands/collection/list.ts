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
import { type JsonName, jsonName, type StoredCollection, scanCollections } from './definitions.ts'

interface Row extends JsonName {
  readonly indexes: readonly Omit<Index, 'generation'>[]
  /** Why the definition is unusable. */
  readonly error?: string
}

const NAME: Column<Row> = {
  name: 'name',
  value: ({ name }) => name,
  show: ({ name, keyEncoding }) => displayKeyForInput(keyOf({ key: name, keyEncoding })),
}
const COLUMNS: readonly Column<Row>[] = [
  NAME,
  { name: 'keyEncoding', value: ({ keyEncoding }) => keyEncoding },
  { name: 'indexes', value: indexesText },
  { name: 'error', value: ({ error }) => error },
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
  const indexes: Column<Row> = {
    name: 'indexes',
    value: (row) => printable(row.error === undefined ? indexesText(row) || '-' : `error: ${row.error}`),
  }
  await session.print({
    document: { collections },
    items: collections,
    columns: COLUMNS,
    table: () => (collections.length === 0 ? 'no collections' : formatTable(collections, [NAME, indexes])),
    raw: `${JSON.stringify({ collections })}\n`,
  })
}

function rowOf({ fullName, name, definition }: StoredCollection): Row {
  try {
    const { indexes } = parseDefinition(definition, name)
    return {
      ...jsonName(fullName),
      indexes: indexes.map(({ generation: _, ...index }) => index),
    }
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error
    return { ...jsonName(fullName), indexes: [], error: error.message }
  }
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
