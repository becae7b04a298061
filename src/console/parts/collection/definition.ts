/** The indexes and totals of a collection, with their state. */
import { type Client, Failure } from '../../api/client.ts'
import type { Entry } from '../../api/shapes.ts'
import { memberOf } from '../kv/json-text.ts'
import { percentText, utf8Bytes } from '../kv/keys.ts'
import { fetchCollection, hasPartitions } from '../kv/owner.ts'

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
