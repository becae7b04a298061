/** The indexes and totals of a collection, with their state. */
import { type Client, Failure } from '../../api/client.ts'
import type { Entry } from '../../api/shapes.ts'
import { type Child, h } from '../../dom/node.ts'
import { badge } from '../components.ts'
import { plural } from '../format.ts'
import { memberOf } from '../kv/json-text.ts'
import { percentText, utf8Bytes, visible } from '../kv/keys.ts'
import { fetchCollection, hasPartitions } from '../kv/owner.ts'
import { type Column, table } from '../table.ts'

/** An index or a total of the stored definition. */
export interface Index {
  readonly name: string
  readonly fields: readonly string[]
  readonly unique: boolean
  readonly multiEntry?: true
  readonly ignoreCase?: true
  readonly defaults?: Readonly<Record<string, unknown>>
  readonly types?: Readonly<Record<string, string>>
  /** A total is stored among the indexes, and lists groups instead of records. */
  readonly total?: { readonly per?: Readonly<Record<string, string>>; readonly sum: readonly string[] }
  readonly generation: string
  readonly ready: boolean
  /** The number of records that a build has passed. */
  readonly done?: number | undefined
}

export interface Definition {
  readonly indexes: readonly Index[]
  readonly partitionBy: string | undefined
  /** True for a partitioned collection as a whole, and false for one of its partitions. */
  readonly hasPartitions: boolean
}

const INDEX_COLUMNS: readonly Column<Index>[] = [
  { name: 'Index', cell: ({ name }) => codeNode([name]) },
  { name: 'Fields', cell: ({ fields }) => codeNode(fields) },
  { name: 'Options', cell: optionsText },
  { name: 'State', cell: stateNode },
]

const TOTAL_COLUMNS: readonly Column<Index>[] = [
  { name: 'Total', cell: ({ name }) => codeNode([name]) },
  { name: 'Grouped by', cell: (total) => codeNode(total.fields.map((field) => groupLabel(total, field))) },
  { name: 'Sums', cell: ({ total }) => codeNode(total?.sum ?? []) },
  { name: 'State', cell: stateNode },
]

export async function loadDefinition(client: Client, path: string): Promise<Definition> {
  const found = await fetchCollection(client, utf8Bytes(path))
  const indexes = found === undefined ? [] : memberOf(found.definition, 'indexes')
  if (!Array.isArray(indexes) || !indexes.every(isIndex))
    throw new Failure('the definition of the collection is malformed', 'INVALID_VALUE', 412)
  return {
    indexes: indexes.every(({ ready }) => ready) ? indexes : await withProgress(client, path, indexes),
    partitionBy: found?.partitionBy,
    hasPartitions: found !== undefined && hasPartitions(found),
  }
}

async function withProgress(client: Client, path: string, indexes: readonly Index[]): Promise<Index[]> {
  const builds = `${path}/_ix/build/`
  const { items } = await client.json<{ items: Entry[] }>(`kv?prefix=${percentText(utf8Bytes(builds))}`)
  return indexes.map((index) => {
    const done = memberOf(items.find(({ key }) => key === `${builds}${index.name}/${index.generation}`)?.value, 'done')
    return { ...index, done: typeof done === 'number' ? done : undefined }
  })
}

/** Any client can overwrite the stored definition. */
function isIndex(value: Partial<Index> | null): value is Index {
  const areNames = (names: unknown): boolean => Array.isArray(names) && names.every((name) => typeof name === 'string')
  return (
    typeof value?.name === 'string' &&
    areNames(value.fields) &&
    (value.total === undefined || areNames(value.total?.sum))
  )
}

/** Returns the declared type of a field, if it has one. */
export function typeOf({ types, total }: Index, field: string): string | undefined {
  return ownValue(total?.per, field) === undefined ? ownValue(types, field) : 'time'
}

/** A field can have the name of an inherited property, such as `constructor`. */
export function ownValue<Value>(fields: Readonly<Record<string, Value>> | undefined, name: string): Value | undefined {
  return Object.hasOwn(fields ?? {}, name) ? fields?.[name] : undefined
}

export function groupLabel({ total }: Index, field: string): string {
  const period = ownValue(total?.per, field)
  return period === undefined ? field : `${field} per ${period}`
}

export function definitionTables({ indexes: all }: Definition): Child {
  const indexes = all.filter(({ total }) => total === undefined)
  const totals = all.filter(({ total }) => total !== undefined)
  const key = ({ name }: Index): string => name
  return [
    table(INDEX_COLUMNS, indexes, { label: 'Indexes', key, empty: 'The collection has no indexes.' }),
    totals.length > 0 && table(TOTAL_COLUMNS, totals, { label: 'Totals', key }),
  ]
}

function codeNode(names: readonly string[]): Child {
  return names.length === 0 ? h('span.muted', 'none') : h('code', visible(names.join(', ')))
}

function stateNode({ ready, done }: Index): Child {
  if (ready) return badge('ready', 'good')
  const progress = done === undefined ? ' needs a build' : ` ${plural(done, 'record')} indexed`
  return [badge('not ready', 'warn'), h('span.muted', progress)]
}

function optionsText({ unique, multiEntry, ignoreCase, defaults, types }: Index): string {
  const options = [
    unique && 'unique',
    multiEntry && 'multi-entry',
    ignoreCase && 'ignores case',
    defaults && `defaults ${JSON.stringify(defaults)}`,
    types && `types ${JSON.stringify(types)}`,
  ]
  return visible(options.filter(Boolean).join(', '))
}
