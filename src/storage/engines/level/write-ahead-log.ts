/**
 * LevelDB's write-ahead logs. Each memtable has one, and they are replayed in the order of their numbers. Each record
 * (see `record-file.ts`) is a batch. Numbers are little-endian, and strings have a varint length.
 *
 * | offset | size | meaning                                                                |
 * |--------|------|------------------------------------------------------------------------|
 * | 0      | 8    | the sequence number of the first operation                             |
 * | 8      | 4    | the number of operations                                               |
 * | 12     |      | for each, its type (0: deletion, 1: put), the key and, if any, a value |
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { syncDirectoryAsync } from '../../files/index.ts'
import { DELETION, encodeVarint } from './block.ts'
import { encodeRecord, paddingAfter, readRecords } from './record-file.ts'
import type { KeyVersion } from './version-scan.ts'

const PUT = 1
const SEQUENCE_BYTES = 8
const DRAFT_FILE = 'log.draft'

/** In ascending order. */
export async function logNumbers(directory: string): Promise<number[]> {
  const names = (await fs.readdir(directory)).filter((name) => /^[0-9]+\.log$/.test(name))
  return names.map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b)
}

/** The total size of the logs, which bounds that of the tables that their memtables become. */
export async function logBytes(directory: string): Promise<number> {
  // The engine deletes a log when it has written the table.
  const statOf = (number: number) => fs.stat(fileOf(directory, number)).catch(() => ({ size: 0 }))
  const stats = await Promise.all((await logNumbers(directory)).map(statOf))
  return stats.reduce((sum, { size }) => sum + size, 0)
}

/**
 * Atomically inserts versions at the start of a log of a closed database, and returns their count. They keep their
 * sequence numbers, so the log's own writes override them. A version that an interrupted start has inserted already is
 * skipped, because a memtable must not have duplicates.
 */
export async function prependToLog(
  directory: string,
  number: number,
  versions: AsyncIterable<KeyVersion>,
): Promise<number> {
  const file = fileOf(directory, number)
  const draft = path.join(directory, DRAFT_FILE)
  const log = await fs.readFile(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return Buffer.alloc(0)
    throw error
  })
  const logged = new Set(readRecords(log, 0, true).records.map(sequenceOf))
  let [count, size] = [0, 0]
  try {
    for await (const version of versions) {
      count++
      const batch = encodeBatch(version)
      if (logged.has(sequenceOf(batch))) continue
      const record = encodeRecord(batch, size)
      await fs.writeFile(draft, record, { flag: size === 0 ? 'w' : 'a' })
      size += record.length
    }
    if (size === 0) return count
    await fs.appendFile(draft, Buffer.concat([paddingAfter(size), log]), { flush: true })
    await fs.rename(draft, file)
    await syncDirectoryAsync(directory)
    return count
  } finally {
    await fs.rm(draft, { force: true })
  }
}

function fileOf(directory: string, number: number): string {
  return path.join(directory, `${String(number).padStart(6, '0')}.log`)
}

function sequenceOf(batch: Uint8Array): string {
  return batch.subarray(0, SEQUENCE_BYTES).join()
}

function encodeBatch({ key, sequence, value }: KeyVersion): Buffer {
  const head = Buffer.alloc(13)
  head.writeBigUInt64LE(BigInt(sequence))
  head.writeUInt32LE(1, SEQUENCE_BYTES)
  head[12] = value === null ? DELETION : PUT
  const strings = [Buffer.from(key, 'latin1'), ...(value === null ? [] : [value])]
  return Buffer.concat([head, ...strings.flatMap((bytes) => [encodeVarint(bytes.length), bytes])])
}
