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
  PARTITION_VALUES,
  PARTITIONS,
  parseRecord,
  partitionPath,
  possibleOwners,
  RECORDS,
  RESERVED,
  splitPartitionName,
  toPartitionName,
} from '../../../src/recipes/collection/index.ts'
import {
  CliError,
  displayKey,
  EXIT,
  jsonKey,
  keyOf,
  keyPath,
  printable,
  type Session,
  shellOption,
  UsageError,
  write,
} from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { collectionCommand, nameArgument } from '../../transfer/collections/rebuild-warning.ts'
import { keyAfter, spanOf } from '../../transfer/keys.ts'
import { hasKey, scanPages } from '../../transfer/scan.ts'

/** What the arguments of a command name: a collection, or one of its partitions. */
export interface Selection {
  readonly fullName: Key
  readonly partition?: string | undefined
}

export interface NamedCollection extends CollectionName, Selection {
  readonly partitionBy?: string | undefined
}

export interface StoredCollection extends NamedCollection {
  /** For a partition, its own copy if it has one. */
  readonly definition: Uint8Array
}

/** A full name in JSON: text if it is valid UTF-8, and base64 otherwise. */
export interface JsonName {
  readonly name: string
  readonly keyEncoding?: 'base64'
  readonly partition?: string
}

/** Pages start small after each skip, because the next collection often follows at once. */
const PAGE_KEYS_MIN = 16
const PAGE_KEYS_MAX = 1000

export function jsonName({ fullName, partition }: Selection): JsonName {
  const { key, ...encoding } = jsonKey(latin1ToBytes(fullName))
  return { name: key, ...encoding, ...(partition !== undefined && { partition }) }
}

/** For messages. It is safe for a terminal. */
export function displayName({ fullName, partition }: Selection): string {
  const place = partition === undefined ? '' : `the partition ${printable(JSON.stringify(partition))} of `
  return place + displayKey(fullName)
}

/** A partition whose name a terminal cannot show is covered by the command for the whole collection. */
export function maintenanceCommand(action: 'check' | 'rebuild', { fullName, partition }: Selection): string {
  const isShown = partition !== undefined && printable(partition) === partition
  return collectionCommand(action, fullName) + (isShown ? ` ${shellOption('--partition', partition)}` : '')
}

/** The prefix of the keys of the collection or partition, without its final slash. */
export function pathOf({ fullName, partition }: Selection): Key {
  return fullName + (partition === undefined ? '' : Buffer.from(partitionPath('', partition)).toString('latin1'))
}

/** Rejects with KEY_NOT_FOUND if there is no such collection. An absent partition reads as empty, with a warning. */
export async function requireCollection(session: Session, selection: Selection): Promise<StoredCollection> {
  const found = await findCollection(session, selection)
  if (found === undefined || (await isOwned(session, `${selection.fullName}/`))) throw notFound(selection)
  if (found.partition !== undefined && !(await hasKeysUnder(session, `${pathOf(found)}/`)))
    await write(session.context.stderr, `warning: ${displayName(found)} does not exist, and reads as empty\n`)
  return found
}

/** For a command that must visit every record. */
export async function rejectMisplacedRecords(session: Session, stored: StoredCollection): Promise<void> {
  const { fullName, partitionBy, partition } = stored
  if (partitionBy === undefined || partition !== undefined || !(await hasKeysUnder(session, fullName + RECORDS))) return
  const message = `${displayKey(fullName)} is partitioned, but has records outside its partitions`
  const hint = 'a partition that is restored under another name must keep the end of its prefix, from /p/ on'
  throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', message, [], hint)
}

/** For a command that creates the collection if it does not exist, which it can do only without a partition. */
export async function writableCollection(
  session: Session,
  selection: Selection,
): Promise<NamedCollection & { readonly isNew: boolean }> {
  const { fullName, partition } = selection
  const parts = splitCollectionName(fullName)
  if (parts === undefined) throw new UsageError('the name of a collection must end with UTF-8 text')
  if (await isOwned(session, `${fullName}/`))
    throw new UsageError(`${displayKey(fullName)} lies among the records or index entries of another collection`)
  const stored = await findCollection(session, selection)
  if (stored === undefined && partition !== undefined) throw notFound(selection)
  return { fullName, ...parts, ...stored, isNew: stored === undefined }
}

function notFound({ fullName }: Selection): CliError {
  const message = `no collection has the name ${displayKey(fullName)}`
  const hint =
    'the name must include any namespace; collection create, the first write or build() stores the definition'
  return new CliError(EXIT.notFound, 'KEY_NOT_FOUND', message, ['flotilla collection ls'], hint)
}

/** A partition's own copy of the definition suffices, so that a token for it needs no other key. */
async function findCollection(session: Session, selection: Selection): Promise<StoredCollection | undefined> {
  const { fullName, partition } = selection
  await rejectPartitionPath(session, fullName)
  if (partition === undefined) return await readCollection(session, fullName)
  if (toPartitionName(partition) === undefined) throw new UsageError(`--partition must be ${PARTITION_VALUES}`)
  const copy = asPartition(await readCollection(session, pathOf(selection)))
  if (copy !== undefined) return copy
  const whole = await readCollection(session, fullName)
  if (whole !== undefined && whole.partitionBy === undefined)
    throw new UsageError(`${displayKey(fullName)} has no partitions; omit --partition`)
  return whole && { ...whole, partition }
}

/** The path would be taken for a collection of its own. The partition may lack its copy, or its master. */
async function rejectPartitionPath(session: Session, fullName: Key): Promise<void> {
  const path = splitPartitionName(fullName)
  if (path === undefined) return
  const stored = (await readCollection(session, fullName)) ?? (await readPermitted(session, path.collection))
  if (stored?.partitionBy === undefined) return
  const message = `${displayKey(fullName)} is the path of a partition, not the name of a collection`
  const hint = `name the collection ${nameArgument(path.collection)}, and for only this partition add ${shellOption('--partition', path.partition)}`
  throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', message, [], hint)
}

/** Returns undefined unless the definition is a partition's copy. */
function asPartition(found: StoredCollection | undefined): StoredCollection | undefined {
  const path = found?.partitionBy === undefined ? undefined : splitPartitionName(found.fullName)
  const parts = path && splitCollectionName(path.collection)
  return found && path && parts && { ...found, ...parts, fullName: path.collection, partition: path.partition }
}

function hasKeysUnder(session: Session, prefix: Key): Promise<boolean> {
  return hasKey(session, spanOf(latin1ToBytes(prefix)), () => true)
}

/**
 * Yields the collections whose definitions have the prefix, in key order. Partitions yield their collection once, and
 * themselves only if its definition is absent or the token cannot read it.
 */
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
      const copy = asPartition(found)
      const master = copy && (await readPermitted(session, copy.fullName))
      const whole = master?.partitionBy === undefined ? undefined : master
      const owner = whole ?? found
      const parts = [RESERVED, RECORDS, ...(owner.partitionBy === undefined ? [] : [PARTITIONS])]
      owned.push(...parts.map((part) => owner.fullName + part))
      yield whole ?? copy ?? found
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
    const owner = await readPermitted(session, name)
    if (owner !== undefined) return true
  }
  return false
}

function readPermitted(session: Session, fullName: Key): Promise<StoredCollection | undefined> {
  return readCollection(session, fullName).catch(absentOn('PERMISSION_DENIED'))
}

async function readCollection(session: Session, fullName: Key): Promise<StoredCollection | undefined> {
  const parts = splitCollectionName(fullName)
  if (parts === undefined) return undefined
  const path = keyPath(latin1ToBytes(fullName + DEFINITION))
  const response = await withRetries(session, (untilMs) => session.client.send({ method: 'GET', path, untilMs })).catch(
    absentOn('KEY_NOT_FOUND'),
  )
  const found = response && { fullName, ...parts, definition: response.body }
  const partitionBy = fieldOf(parseRecord(found?.definition), 'partitionBy')
  return found && typeof partitionBy === 'string' ? { ...found, partitionBy } : found
}

function absentOn(code: string): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof CliError && error.code === code) return undefined
    throw error
  }
}
