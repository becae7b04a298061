/**
 * Finds collections by their stored definitions. A full name is a namespace followed by the name of a collection.
 *
 * A collection owns the keys under `NAME/_ix/` and `NAME/id/`. They contain ids, which can be any text, so one that ends
 * like a definition is not another collection. A partitioned one also owns `NAME/p/`. All other keys under `NAME/` may
 * belong to nested collections.
 */
import type { Key } from '../../../shard-map/index.ts'
import { type CollectionName, latin1ToBytes, splitCollectionName } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import {
  DEFINITION,
  fieldOf,
  PARTITIONS,
  parseRecord,
  possibleOwners,
  RECORDS,
  RESERVED,
  splitPartitionName,
} from '../../../src/recipes/collection/index.ts'
import { CliError, displayKey, EXIT, jsonKey, keyOf, keyPath, type Session, UsageError } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { keyAfter, spanOf } from '../../transfer/keys.ts'
import { scanPages } from '../../transfer/scan.ts'

export interface NamedCollection extends CollectionName {
  readonly fullName: Key
}

export interface StoredCollection extends NamedCollection {
  readonly definition: Uint8Array
}

/** A full name in JSON: text if it is valid UTF-8, and base64 otherwise. */
export interface JsonName {
  readonly name: string
  readonly keyEncoding?: 'base64'
}

/** Pages start small after each skip, because the next collection often follows at once. */
const PAGE_KEYS_MIN = 16
const PAGE_KEYS_MAX = 1000

export function jsonName(fullName: Key): JsonName {
  const { key, ...encoding } = jsonKey(latin1ToBytes(fullName))
  return { name: key, ...encoding }
}

/** Rejects with KEY_NOT_FOUND if no collection has this full name. */
export async function requireCollection(session: Session, fullName: Key): Promise<StoredCollection> {
  const found = await readCollection(session, fullName)
  if (found !== undefined && !(await isOwned(session, `${fullName}/`))) return found
  const message = `no collection has the name ${displayKey(fullName)}`
  const hint = 'the name must include any namespace; the first write or build() stores the definition'
  throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', message, ['flotilla collection ls'], hint)
}

interface Partition {
  readonly collection: NamedCollection
  readonly partitionBy: string
  readonly partition: string
}

/** Returns undefined unless the name is a partition's, which may lack its copy of the definition, or its master. */
export async function findPartition(session: Session, fullName: Key): Promise<Partition | undefined> {
  const path = splitPartitionName(fullName)
  const parts = path && splitCollectionName(path.collection)
  if (path === undefined || parts === undefined) return undefined
  const stored =
    (await readCollection(session, fullName)) ??
    (await readCollection(session, path.collection).catch(absentOn('PERMISSION_DENIED')))
  const partitionBy = partitionByOf(stored)
  if (partitionBy === undefined) return undefined
  return { collection: { fullName: path.collection, ...parts }, partitionBy, partition: path.partition }
}

export function partitionByOf(stored: StoredCollection | undefined): string | undefined {
  const field = fieldOf(parseRecord(stored?.definition), 'partitionBy')
  return typeof field === 'string' ? field : undefined
}

/** For a command that would find no records in a master, or store them where its collection does not look. */
export async function rejectPartitioned(session: Session, fullName: Key, stored?: StoredCollection): Promise<void> {
  const isPartition = (await findPartition(session, fullName)) !== undefined
  if (!isPartition && partitionByOf(stored) === undefined) return
  const message = `${displayKey(fullName)} is ${isPartition ? 'a partition' : 'partitioned'}, which this command does not support`
  throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', message, [], 'use Collection with partitionBy in a program')
}

/** For a command that creates the collection if it does not exist. */
export async function writableCollection(
  session: Session,
  fullName: Key,
): Promise<NamedCollection & { readonly isNew: boolean }> {
  const parts = splitCollectionName(fullName)
  if (parts === undefined) throw new UsageError('the name of a collection must end with UTF-8 text')
  if (await isOwned(session, `${fullName}/`))
    throw new UsageError(`${displayKey(fullName)} lies among the records or index entries of another collection`)
  const stored = await readCollection(session, fullName)
  await rejectPartitioned(session, fullName, stored)
  return { fullName, ...parts, isNew: stored === undefined }
}

/** Yields the collections whose definitions have the prefix, in key order. */
export async function* scanCollections(
  session: Session,
  prefix: Uint8Array,
  onPage: (keys: number) => Promise<void>,
): AsyncGenerator<StoredCollection> {
  const span = spanOf(prefix)
  /** The owned prefixes that the scan has not passed. A definition sorts before all keys that contain an id. */
  let owned: Key[] = []
  let start: Key | undefined = span.start
  for (let limit = PAGE_KEYS_MIN; start !== undefined && (span.end === undefined || start < span.end);) {
    const keys = await readKeys(session, { start, end: span.end }, limit)
    for (const key of keys) {
      owned = owned.filter((each) => key < each || key.startsWith(each))
      if (!key.endsWith(DEFINITION) || owned.some((each) => key.startsWith(each))) continue
      const found = await readCollection(session, key.slice(0, -DEFINITION.length))
      if (found === undefined) continue
      // The definition of an enclosing collection may lie outside the prefix.
      if (await isOwned(session, `${found.fullName}/`.slice(0, span.start.length + RESERVED.length))) continue
      const parts = [RESERVED, RECORDS, ...(partitionByOf(found) === undefined ? [] : [PARTITIONS])]
      owned.push(...parts.map((part) => found.fullName + part))
      yield found
    }
    await onPage(keys.length)
    const last = keys[limit - 1]
    if (last === undefined) return
    const skipped = owned.find((each) => last.startsWith(each))
    start = skipped === undefined ? keyAfter(last) : spanOf(latin1ToBytes(skipped)).end
    limit = skipped === undefined ? Math.min(PAGE_KEYS_MAX, 4 * limit) : PAGE_KEYS_MIN
  }
}

async function readKeys(session: Session, span: KeySpan, limit: number): Promise<Key[]> {
  const keys: Key[] = []
  for await (const { items } of scanPages(session, { span, limit, keysOnly: true })) keys.push(...items.map(keyOf))
  return keys
}

/** Whether a collection owns all keys with this prefix. It does not count if the token cannot read its definition. */
async function isOwned(session: Session, prefix: Key): Promise<boolean> {
  for (const name of possibleOwners(prefix)) {
    const owner = await readCollection(session, name).catch(absentOn('PERMISSION_DENIED'))
    if (owner !== undefined) return true
  }
  return false
}

async function readCollection(session: Session, fullName: Key): Promise<StoredCollection | undefined> {
  const parts = splitCollectionName(fullName)
  if (parts === undefined) return undefined
  const path = keyPath(latin1ToBytes(fullName + DEFINITION))
  const response = await withRetries(session, (untilMs) => session.client.send({ method: 'GET', path, untilMs })).catch(
    absentOn('KEY_NOT_FOUND'),
  )
  return response && { fullName, ...parts, definition: response.body }
}

function absentOn(code: string): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof CliError && error.code === code) return undefined
    throw error
  }
}
