/** Reads a backup of any format as sorted chunks, in partitions that can be restored in parallel. */

import type { Key } from '../../../shard-map/index.ts'
import { CHUNK_BYTES, RecordCursor, RecordPacker, readBlock } from '../../../src/chunks/index.ts'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import { keyOf } from '../../cli/index.ts'
import type { Put } from '../../transfer/batches.ts'
import { putsOfRecords } from '../../transfer/bulk/ingest.ts'
import { DEFINITION } from '../../transfer/keys.ts'
import { mergedLines } from '../changes.ts'
import { type BackupFile, formatOfFile } from '../manifest.ts'
import { blocksOf, type ReadRecordFile } from '../record-file.ts'
import type { Storage } from '../storage/storage.ts'

/** Yields packed records in key order. Every call yields the same chunks. */
export type Partition = () => AsyncGenerator<Buffer>

/** Each file of a full backup is a partition. An incremental backup is merged in one. */
export function partitionsOf(
  backup: Storage,
  files: readonly BackupFile[],
  changes: readonly BackupFile[] | undefined,
  read: ReadRecordFile,
): Partition[] {
  if (changes !== undefined) return [() => packLines(mergedLines(backup, files, changes, read))]
  return files.map(
    (file) =>
      async function* () {
        const { bytes } = await read(backup, file)
        yield* formatOfFile(file) === 'binary' ? joinBlocks(bytes) : packLines(blocksOf(bytes))
      },
  )
}

export async function* chunksOf(partitions: readonly Partition[]): AsyncGenerator<Buffer> {
  for (const read of partitions) yield* read()
}

/** A backup that was taken under load has small blocks. */
async function* joinBlocks(file: Buffer): AsyncGenerator<Buffer> {
  let parts: Buffer[] = []
  let bytes = 0
  for (let offset = 0; offset < file.length;) {
    const { records, end } = await readBlock(file, offset)
    offset = end
    if (records === undefined) continue
    parts.push(records)
    bytes += records.length
    if (bytes < CHUNK_BYTES) continue
    yield parts.length === 1 ? records : Buffer.concat(parts)
    parts = []
    bytes = 0
  }
  if (bytes > 0) yield Buffer.concat(parts)
}

async function* packLines(source: AsyncIterable<string | readonly string[]>): AsyncGenerator<Buffer> {
  let packer = new RecordPacker()
  for await (const lines of source) {
    for (const line of typeof lines === 'string' ? [lines] : lines) {
      const entry = JSON.parse(line) as EntryDocument
      packer.add(keyOf(entry), Buffer.from(entry.value ?? '', entry.encoding ?? 'utf8'), 0, entry.expiresIn)
      if (!packer.isFull) continue
      yield packer.finish()
      packer = new RecordPacker(CHUNK_BYTES + CHUNK_BYTES / 8)
    }
  }
  if (packer.count > 0) yield packer.finish()
}

/** The records must not be empty. */
export function extentOf(records: Buffer): {
  readonly keys: number
  readonly first: Key
  readonly last: Key
  readonly hasTtl: boolean
} {
  const cursor = new RecordCursor(records)
  let keys = 0
  let first = ''
  let hasTtl = false
  while (cursor.next()) {
    if (keys++ === 0) first = cursor.key
    hasTtl ||= cursor.expiresIn !== undefined
  }
  return { keys, first, last: cursor.key, hasTtl }
}

/** The records that may be definitions of collections. Most chunks have none, and are not decoded. */
export function definitionsAmong(records: Buffer): Put[] {
  return records.includes(DEFINITION) ? putsOfRecords(records).filter(({ key }) => key.endsWith(DEFINITION)) : []
}

/** Omits the records with one of the keys. */
export function without(records: Buffer, keys: ReadonlySet<Key>): Buffer {
  if (keys.size === 0) return records
  const packer = new RecordPacker(records.length)
  for (const cursor = new RecordCursor(records); cursor.next();)
    if (!keys.has(cursor.key)) packer.add(cursor.key, cursor.value, 0, cursor.expiresIn)
  return packer.finish()
}
