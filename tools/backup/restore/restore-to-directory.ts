/**
 * Restores a backup or restore point into the data directory of a new cluster of one store. Nothing is visible before the
 * end, so the files are checked as they are read, in one pass, and an interrupted restore starts over.
 *
 * Import this file dynamically, because it loads the store.
 */
import { Readable } from 'node:stream'
import type { Key } from '../../../shard-map/index.ts'
import { BACKUP_STATUS_PREFIX } from '../../../src/base/index.ts'
import { RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import { type BuildOptions, type BuiltDirectory, buildDirectory } from '../../../src/node/index.ts'
import { DataStoreError, LogStoreError } from '../../../src/storage/index.ts'
import { CliError, type Context, EXIT, printable, write } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { SHARD_BYTES } from '../../transfer/bulk/presplit.ts'
import { KnownTotals, newGeneration, withUnreadyTotals } from '../../transfer/collections/known-totals.ts'
import { warnAboutCollections, warnAboutIndexes } from '../../transfer/collections/rebuild-warning.ts'
import { floorAbove } from '../../transfer/raise-revisions.ts'
import { onInterruption } from '../interruption.ts'
import { isEmptyBackup, keysOf } from '../manifest.ts'
import { CorruptBackup } from '../metadata-file.ts'
import { FileChecker, readContents, selectedPartitions } from './contents.ts'
import { inconsistentCollections, isWhole } from './inconsistent-collections.ts'
import { chunksOf, definitionsAmong, extentOf, type Partition, without } from './partitions.ts'
import type { Restored, RestoreOptions } from './restore-backup.ts'
import { SortedChanges } from './sorted-changes.ts'

const CHUNKS_AHEAD = 4

export type DirectoryOptions = Pick<RestoreOptions, 'source' | 'selection' | 'isSalvage' | 'command' | 'warnEmpty'> &
  Pick<BuildOptions, 'dir' | 'engine'>

export type RestoredDirectory = Pick<Restored, 'keys' | 'lost' | 'inconsistentCollections' | 'changedIndexes'> &
  BuiltDirectory

export async function restoreToDirectory(context: Context, options: DirectoryOptions): Promise<RestoredDirectory> {
  const { source, selection, dir, engine } = options
  const interrupted = onInterruption(context, 'interrupted; nothing was restored')
  const sorted = new SortedChanges()
  const checker = new FileChecker(options)
  let outcome: Omit<RestoredDirectory, keyof BuiltDirectory> = { keys: 0, lost: 0 }

  /** Runs once the directory is claimed. The directory is published only if this completes. */
  async function* records(): AsyncGenerator<Buffer> {
    const partitions = await selectedPartitions(source, selection, sorted, (_, file) => checker.read(file))
    const isPartial = options.isSalvage && (await losesRecords(context, options))
    const totals = new KnownTotals()
    const isIntact = (name: Key): boolean => !isPartial && isWhole(selection, name)
    const prepare = (chunk: Buffer): Buffer => withoutInexactTotals(chunk, totals, isIntact)
    const keys = yield* restorableChunks(context, options, partitions, prepare, interrupted)
    const lost = checker.lostOf(keys)
    if (lost !== 0 && !options.isSalvage)
      throw new CorruptBackup(`${source.location} has ${keys} keys, but lists ${keys + lost}; nothing was restored`)
    if (keys === 0 || (source.replay === undefined && isEmptyBackup(source.manifest))) await options.warnEmpty()
    const plan = { ...options, mode: 'empty', partitions, keys, lost } as const
    const { toRebuild, changes } = await inconsistentCollections(context, undefined, plan)
    const audience = { context, suggest: (command: string) => command }
    const rebuilds = await warnAboutCollections(audience, 'restore', toRebuild)
    const changedIndexes = await warnAboutIndexes(audience, 'restore', changes)
    interrupted()
    outcome = {
      keys,
      lost,
      ...(rebuilds.length > 0 && { inconsistentCollections: rebuilds }),
      ...(changedIndexes.length > 0 && { changedIndexes }),
    }
  }

  try {
    const built = await buildDirectory({
      dir,
      engine,
      records: records(),
      shardBytes: SHARD_BYTES,
      revisionFloor: floorAbove((source.replay?.point ?? source.manifest).revision, context.clock),
      warn: (message) => void write(context.stderr, `warning: ${printable(message)}\n`),
    })
    return { ...outcome, ...built }
  } catch (error) {
    if (!(error instanceof LogStoreError || error instanceof DataStoreError)) throw error
    if (error.code === 'STORE_MISMATCH')
      throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', printable(error.message))
    throw new CliError(EXIT.failed, error.code, printable(error.message))
  } finally {
    await sorted.close()
  }
}

/** Yields the records without the status keys of backups (see `Contents`), and returns the number of all. */
async function* restorableChunks(
  context: Context,
  { source, selection }: DirectoryOptions,
  partitions: readonly Partition[],
  prepare: (records: Buffer) => Buffer,
  interrupted: () => void,
): AsyncGenerator<Buffer, number> {
  const { manifest } = source
  // For a prefix or a restore point, this is an estimate.
  const expected = selection.isEverything ? manifest.keys : keysOf(selection.filesOf(manifest.files))
  const statusPrefix = selection.has(BACKUP_STATUS_PREFIX) ? selection.rename(BACKUP_STATUS_PREFIX) : undefined
  const progress = new ProgressLine(context, 'restored')
  let keys = 0
  let bytes = 0
  try {
    // The next chunks are read and decompressed while this one is written.
    const chunks: AsyncIterable<Buffer> = Readable.from(chunksOf(partitions), { highWaterMark: CHUNKS_AHEAD })
    for await (const records of chunks) {
      interrupted()
      yield prepare(statusPrefix === undefined ? records : without(records, keysWithPrefix(records, statusPrefix)))
      keys += extentOf(records).keys
      bytes += records.length
      await progress.show({ keys, bytes, fraction: keys / Math.max(1, expected) })
    }
    return keys
  } finally {
    await progress.clear()
  }
}

/** A definition precedes its records, so a salvage must know its losses beforehand. */
async function losesRecords(context: Context, options: DirectoryOptions): Promise<boolean> {
  const sorted = new SortedChanges()
  try {
    return (await readContents(context, options, sorted)).lost > 0
  } finally {
    await sorted.close()
  }
}

/** Gives a new, unready generation to the totals of each collection that is not intact. */
function withoutInexactTotals(records: Buffer, totals: KnownTotals, isIntact: (name: Key) => boolean): Buffer {
  const inexact = new Set<Key>()
  for (const put of definitionsAmong(records)) {
    const name = totals.definedBy(put)
    if (name !== undefined && !isIntact(name)) inexact.add(put.key)
  }
  if (inexact.size === 0) return records
  const packer = new RecordPacker(records.length)
  for (const cursor = new RecordCursor(records); cursor.next();) {
    const { key, value } = cursor
    packer.add(key, inexact.has(key) ? withUnreadyTotals(value, newGeneration()) : value, 0, cursor.expiresIn)
  }
  return packer.finish()
}

function keysWithPrefix(records: Buffer, prefix: Key): Set<Key> {
  const keys = new Set<Key>()
  if (!records.includes(prefix, 0, 'latin1')) return keys
  for (const cursor = new RecordCursor(records); cursor.next();) if (cursor.key.startsWith(prefix)) keys.add(cursor.key)
  return keys
}
