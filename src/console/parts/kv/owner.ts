/** Finds the collection or queue that a key belongs to, by the formats in `docs/internals/`. */
import { asFailure, type Client, whole } from '../../api/client.ts'
import { readData } from '../../api/reads.ts'
import type { Entry } from '../../api/shapes.ts'
import { type CollectionName, nameOf } from '../collection/names.ts'
import { memberOf } from './json-text.ts'
import { base64Text, byteString, percentText, utf8Text } from './keys.ts'

/** As for keys, so that an outage does not delay their stale read for long. */
const DESCRIBE_MS = 1_500
const QUEUE_PART =
  /(?<=[^/])\/(?=(?:last|paused)$|(?:items|attempts|taken|scheduled|dead|ids|details|schedules|upcoming)\/)/g

export interface RecordName extends CollectionName {
  readonly id: string
}

export interface StoredCollection extends CollectionName {
  /** The text of the definition. */
  readonly definition: string
  readonly partitionBy: string | undefined
}

export type Owner =
  | ({ readonly kind: 'record' } & RecordName)
  /** The definition, an index entry, the progress of a build, or a key that would be a record but for its partition. */
  | { readonly kind: 'index'; readonly name: Uint8Array }
  /** The token does not cover the definition that would tell. */
  | { readonly kind: 'unknown'; readonly name: Uint8Array }
  | { readonly kind: 'queue'; readonly name: Uint8Array }

/** The owners that a key would have if they existed: collections, outermost first, and then queues. */
export function possibleOwners(key: Uint8Array): Owner[] {
  const text = byteString(key)
  const queues = [...text.matchAll(QUEUE_PART)].map(
    ({ index }): Owner => ({ kind: 'queue', name: key.subarray(0, index) }),
  )
  const collections = [...text.matchAll(/(?<=[^/])\/(?=(id|_ix)\/)/g)].flatMap(({ 1: part, index }): Owner[] => {
    const collection = key.subarray(0, index)
    if (part === '_ix') return [{ kind: 'index', name: collection }]
    const id = utf8Text(key.subarray(index + '/id/'.length))
    return id ? [{ kind: 'record', collection, id }] : []
  })
  return [...collections, ...queues]
}

/** Returns undefined for a plain key. Rejects with Failure if an answer is unavailable. */
export async function ownerOf(client: Client, key: Uint8Array): Promise<Owner | undefined> {
  let unknown: Owner | undefined
  for (const owner of possibleOwners(key)) {
    const name = owner.kind === 'record' ? owner.collection : owner.name
    try {
      if (owner.kind === 'queue') {
        if (await isQueue(client, name)) return owner
        continue
      }
      const found = await fetchCollection(client, name)
      if (found === undefined) continue
      const { collection, partition } = found
      if (owner.kind !== 'record' || hasPartitions(found)) return { kind: 'index', name: collection }
      return { ...owner, collection, partition }
    } catch (error) {
      const { status, code } = asFailure(error)
      // A queue has no such name, is outside the token, or cannot be described until an upgrade ends.
      if (owner.kind === 'queue' && ([400, 403, 413].includes(status) || code === 'NOT_READY')) continue
      if (status !== 403) throw error
      unknown = { kind: 'unknown', name }
    }
  }
  return unknown
}

export async function isQueue(client: Client, name: Uint8Array): Promise<boolean> {
  const queue = utf8Text(name)
  const json = queue === undefined ? { queue: base64Text(name), keyEncoding: 'base64' } : { queue }
  const options = {
    method: 'POST',
    json,
    headers: { 'Flotilla-Timeout-Ms': String(DESCRIBE_MS) },
    isRead: true,
  } as const
  return (await client.json<{ readonly exists: boolean }>('queues/describe', options)).exists
}

/** Whether this is a partitioned collection as a whole, whose records are all in its partitions. */
export function hasPartitions({ partition, partitionBy }: StoredCollection): boolean {
  return partitionBy !== undefined && partition === undefined
}

/** Finds the collection or partition whose keys start with `path` and a slash. */
export async function fetchCollection(client: Client, path: Uint8Array): Promise<StoredCollection | undefined> {
  const name = nameOf(path)
  const own = await fetchDefinition(client, path)
  // A partition has no copy of the definition before its first write.
  const definition = own ?? (name.partition === undefined ? undefined : await fetchDefinition(client, name.collection))
  const partitionBy = memberOf(definition, 'partitionBy')
  if (definition !== undefined && typeof partitionBy === 'string') return { ...name, definition, partitionBy }
  return own === undefined ? undefined : { collection: path, definition: own, partitionBy: undefined }
}

async function fetchDefinition(client: Client, collection: Uint8Array): Promise<string | undefined> {
  // Absence is the usual case. A browser would log each 404 of a get as an error.
  const key = `${percentText(collection)}%2F_ix%2Fdefinition`
  const { answer, old } = await readData(client, `kv?start=${key}&end=${key}%00`)
  const { items } = await whole(answer.json() as Promise<{ readonly items: readonly Entry[] }>)
  // A replica may not have received a new definition.
  if (items.length === 0 && old !== undefined) throw old.failure
  return items[0]?.value
}
