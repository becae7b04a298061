/** Prepares the records of a restore. It checks every file that they come from, before anything is written. */
import type { Key } from '../../../shard-map/index.ts'
import { BACKUP_STATUS_PREFIX, shortestSeparator } from '../../../src/base/index.ts'
import { RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import type { Context } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { SHARD_BYTES } from '../../transfer/bulk/presplit.ts'
import { isUserKey, keyFromBase64 } from '../../transfer/keys.ts'
import type { Source } from '../catalog.ts'
import { FILE_BYTES } from '../file-series.ts'
import { type Change, changesIn, combine } from '../log/changes.ts'
import type { Log } from '../log/log.ts'
import type { BackupFile } from '../manifest.ts'
import { CorruptBackup } from '../metadata-file.ts'
import {
  countReadable,
  type ReadFile,
  type ReadRecordFile,
  readIntactFile,
  readRecordFile,
  type StoredFile,
} from '../record-file.ts'
import { readAhead } from '../storage/read-ahead.ts'
import { recordsIn } from './compare.ts'
import { chunksOf, extentOf, type Partition, partitionsOf } from './partitions.ts'
import { Selection } from './selection.ts'
import type { SortedChanges } from './sorted-changes.ts'

export interface ContentOptions {
  readonly source: Source
  readonly selection: Selection
  /** Restores the readable blocks of corrupt files instead of failing. */
  readonly isSalvage: boolean
  /** The command that repeats this restore, for suggestions. */
  readonly command: string
}

export interface Contents {
  readonly partitions: readonly Partition[]
  /** The number of records in each partition. */
  readonly counts: readonly number[]
  readonly keys: number
  /** The number of unreadable records. For a prefix or a point, some of them may not have been needed. */
  readonly lost: number
  readonly splitKeys: readonly Key[]
  /** The status keys of continuous backups among the records. Restoring one would make its backup look current. */
  readonly statusKeys: readonly Key[]
}

/**
 * Computes the records of a restore point by merging its base with the sorted changes of the log.
 *
 * Yields packed records in key order, with the TTLs that remained at `pointMs`.
 */
export async function* replay(
  base: readonly Partition[],
  sorted: SortedChanges,
  { baseMs, pointMs }: { readonly baseMs: number; readonly pointMs: number },
): AsyncGenerator<Buffer> {
  const changes = sorted.read()
  let change = (await changes.next()).value
  let packer = new RecordPacker()
  /** Returns whether the chunk is full. */
  const add = (state: Change): boolean => {
    if (state.kind !== 'put' || !isUserKey(state.key)) return false
    const { key, value, expiresAtMs } = state
    packer.add(key, value, 0, expiresAtMs && Math.max(0, Math.ceil((expiresAtMs - pointMs) / 1000)))
    return packer.isFull
  }
  const finish = (): Buffer => {
    const records = packer.finish()
    packer = new RecordPacker()
    return records
  }
  for await (const records of chunksOf(base)) {
    for (const cursor = new RecordCursor(records); cursor.next();) {
      const { key, value, expiresIn } = cursor
      const expiresAtMs = expiresIn === undefined ? undefined : baseMs + expiresIn * 1000
      let state: Change = { kind: 'put', key, value, expiresAtMs }
      for (; change !== undefined && change.key <= key; change = (await changes.next()).value) {
        if (change.key === key) state = combine(state, change)
        else if (add(change)) yield finish()
      }
      if (add(state)) yield finish()
    }
  }
  for (; change !== undefined; change = (await changes.next()).value) if (add(change)) yield finish()
  if (packer.count > 0) yield finish()
}

/** The partitions of a restore point read from `sorted`, which the caller closes. */
export async function readContents(
  context: Context,
  options: ContentOptions,
  sorted: SortedChanges,
): Promise<Contents> {
  const { source, selection, isSalvage } = options
  const files = selection.filesOf(source.manifest.files)
  const changes = source.manifest.changes && selection.filesOf(source.manifest.changes)
  const checker = new FileChecker(options)
  const readable = await checkFiles(context, checker, [...files, ...(changes ?? [])])
  const partitions = await selectedPartitions(source, selection, sorted, isSalvage ? readRecordFile : readIntactFile)
  const isUnchanged = selection.isEverything && source.replay === undefined && changes === undefined
  const counts = isUnchanged ? readable : await countRecords(context, partitions)
  const keys = sum(counts)
  const lost = checker.lostOf(keys)
  const splitKeys = splitKeysOf(files).flatMap((key) => (selection.has(key) ? selection.rename(key) : []))
  return { partitions, counts, keys, lost, splitKeys, statusKeys: await statusKeysOf(options, sorted) }
}

/** The selected records under their names in the cluster. This reads the log into `sorted`, but no other file yet. */
export async function selectedPartitions(
  { backup, manifest, replay: point }: Source,
  selection: Selection,
  sorted: SortedChanges,
  read: ReadRecordFile,
): Promise<Partition[]> {
  const changes = manifest.changes && selection.filesOf(manifest.changes)
  const stored = partitionsOf(backup, selection.filesOf(manifest.files), changes, read)
  return (await withLog(stored, point, selection, sorted)).map((chunks) => () => selection.apply(chunks()))
}

async function statusKeysOf({ source, selection }: ContentOptions, sorted: SortedChanges): Promise<Key[]> {
  if (source.replay !== undefined || !selection.has(BACKUP_STATUS_PREFIX)) return []
  const partitions = await selectedPartitions(source, new Selection(BACKUP_STATUS_PREFIX), sorted, readRecordFile)
  const keys: Key[] = []
  for await (const { key } of recordsIn(partitions)) keys.push(selection.rename(key))
  return keys
}

/** Applies the selected changes up to a restore point, if there is one, to its base. */
export async function withLog(
  base: Partition[],
  target: Source['replay'],
  selection: Selection,
  sorted: SortedChanges,
): Promise<Partition[]> {
  if (target === undefined) return base
  const { log, point } = target
  await addSegments(sorted, log, await log.segmentsUpTo(point), selection)
  return [
    () =>
      replay(base, sorted, { baseMs: point.base.clockMs ?? point.base.timeMs, pointMs: point.clockMs ?? point.timeMs }),
  ]
}

export async function addSegments(
  sorted: SortedChanges,
  log: Log,
  segments: readonly StoredFile[],
  selection: Selection,
): Promise<void> {
  for await (const { bytes } of readAhead(segments, (file) => readIntactFile(log.segments, file)))
    for await (const changes of changesIn(bytes)) await sorted.add(changes.filter(({ key }) => selection.has(key)))
}

/** Verifies the files of a backup as they are read, and counts the records that corruption has destroyed. */
export class FileChecker {
  readonly #options: ContentOptions
  /** The number of unreadable records, by file name. */
  readonly #lost = new Map<string, number>()

  constructor(options: ContentOptions) {
    this.#options = options
  }

  /** Unless salvaging, rejects with CliError if the file is corrupt. */
  async read(file: BackupFile): Promise<ReadFile & { readonly readable: number }> {
    const { source, isSalvage, command } = this.#options
    const { damage, bytes } = await readRecordFile(source.backup, file)
    const readable = damage === undefined ? file.keys : await countReadable(file, bytes)
    if (damage !== undefined && !isSalvage) {
      const message = `${damage}; ${readable} of its ${file.keys} keys can still be read; nothing was restored`
      throw new CorruptBackup(message, [`${command} --salvage    restore the readable records`])
    }
    this.#lost.set(file.name, file.keys - readable)
    return { damage, bytes, readable }
  }

  /** Returns `Contents.lost`, once all needed files have been read, and have yielded this many selected keys. */
  lostOf(keys: number): number {
    const { source, selection } = this.#options
    const isWholeBackup = selection.isEverything && source.replay === undefined
    return isWholeBackup ? source.manifest.keys - keys : sum([...this.#lost.values()])
  }
}

/** Returns the number of readable records in each file. */
async function checkFiles(context: Context, checker: FileChecker, files: readonly BackupFile[]): Promise<number[]> {
  const counts: number[] = []
  const progress = new ProgressLine(context, 'checked')
  let bytes = 0
  try {
    for (const file of files) {
      const { readable, bytes: content } = await checker.read(file)
      counts.push(readable)
      bytes += content.length
      await progress.show({ keys: sum(counts), bytes, fraction: counts.length / files.length })
    }
    return counts
  } finally {
    await progress.clear()
  }
}

async function countRecords(context: Context, partitions: readonly Partition[]): Promise<number[]> {
  const counts: number[] = []
  const progress = new ProgressLine(context, 'selected')
  let keys = 0
  let bytes = 0
  try {
    for (const read of partitions) {
      const before = keys
      for await (const records of read()) {
        keys += extentOf(records).keys
        bytes += records.length
        await progress.show({ keys, bytes, fraction: undefined })
      }
      counts.push(keys - before)
    }
    return counts
  } finally {
    await progress.clear()
  }
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0)
}

/** Groups the files into shards. If a manifest records no sizes, every file except the last is full. */
function splitKeysOf(files: readonly BackupFile[]): Key[] {
  const cuts: Key[] = []
  let gathered = 0
  let before = ''
  for (const { first, last, rawBytes = FILE_BYTES } of files) {
    if (gathered > 0 && gathered + rawBytes > SHARD_BYTES) {
      cuts.push(shortestSeparator(keyFromBase64(before), keyFromBase64(first)))
      gathered = 0
    }
    gathered += rawBytes
    before = last
  }
  return cuts
}
