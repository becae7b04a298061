/**
 * The delta of an incremental backup: records that differ from the base, and tombstones for deleted keys, in key order.
 * `Comparison` computes the delta and `mergedLines` applies it.
 *
 * The delta is computed by comparing whole records. A watch would miss TTL updates, and revisions cannot be compared if
 * the cluster was bootstrapped again.
 */

import { UnusableBase } from './base.ts'
import { type BackupFile, formatOfFile } from './manifest.ts'
import { blocksAndGapsOf, blocksOf, keyOfLine, type ReadRecordFile, readRecordFile } from './record-file.ts'
import type { Storage } from './storage/storage.ts'

/** An ordinary record cannot have this suffix, because quotes in keys and values are escaped. */
const TOMBSTONE_END = ',"deleted":true}'

/** Merge-joins the base with a snapshot scan. Methods reject with UnusableBase if a base file is corrupt. */
export class Comparison {
  readonly #base: AsyncGenerator<string, undefined>
  /** Lookahead: the next base line to compare, if it has been read. */
  #next: IteratorResult<string, undefined> | undefined

  /** Resumes after the key `after`. Calls `onFile` before reading each base file. */
  constructor(backup: Storage, base: readonly BackupFile[], after: Buffer | undefined, onFile: () => Promise<void>) {
    this.#base = intactLines(backup, base, after, onFile)
  }

  /** Takes the next records of the snapshot, and yields all changes up to the last of them. */
  async *changesUpTo(lines: readonly string[]): AsyncGenerator<string> {
    for (const line of lines) {
      let old = await this.#peek()
      while (old !== undefined && compareKeys(old, line) < 0) {
        yield tombstoneOf(old)
        this.#next = undefined
        old = await this.#peek()
      }
      if (old !== undefined && compareKeys(old, line) === 0) this.#next = undefined
      if (old !== line) yield line
    }
  }

  /** Yields tombstones for the base records after the snapshot's last key. */
  async *rest(): AsyncGenerator<string> {
    for (let old = await this.#peek(); old !== undefined; old = await this.#peek()) {
      yield tombstoneOf(old)
      this.#next = undefined
    }
  }

  async #peek(): Promise<string | undefined> {
    this.#next ??= await this.#base.next()
    return this.#next.value
  }
}

/**
 * Yields the records of an incremental backup. If part of the delta is unreadable, the base records in that key range
 * may be outdated, so they are omitted.
 */
export async function* mergedLines(
  backup: Storage,
  base: readonly BackupFile[],
  changes: readonly BackupFile[],
  read: ReadRecordFile = readRecordFile,
): AsyncGenerator<string> {
  const olds = readableRecords(backup, base, read)
  let old = (await olds.next()).value
  let isInGap = false
  for await (const change of linesAndGaps(backup, changes, read)) {
    if (change === undefined) {
      isInGap = true
      continue
    }
    const key = keyOfLine(change)
    for (; old !== undefined && old.key.compare(key) <= 0; old = (await olds.next()).value)
      if (!isInGap && !old.key.equals(key)) yield old.line
    isInGap = false
    if (!change.endsWith(TOMBSTONE_END)) yield change
  }
  for (; old !== undefined && !isInGap; old = (await olds.next()).value) yield old.line
}

async function* intactLines(
  backup: Storage,
  files: readonly BackupFile[],
  after: Buffer | undefined,
  onFile: () => Promise<void>,
): AsyncGenerator<string, undefined> {
  const isCompared = (key: Buffer): boolean => after !== undefined && key.compare(after) <= 0
  for (const file of files) {
    if (isCompared(Buffer.from(file.last, 'base64'))) continue
    await onFile()
    const { damage, bytes } = await readRecordFile(backup, file)
    if (damage !== undefined) throw new UnusableBase(`${file.name} of the last full backup is corrupt`)
    const isPartlyCompared = isCompared(Buffer.from(file.first, 'base64'))
    for await (const lines of blocksOf(bytes, formatOfFile(file)))
      yield* isPartlyCompared ? lines.filter((line) => !isCompared(keyOfLine(line))) : lines
  }
}

async function* readableRecords(
  backup: Storage,
  files: readonly BackupFile[],
  read: ReadRecordFile,
): AsyncGenerator<{ readonly key: Buffer; readonly line: string }, undefined> {
  for await (const line of linesAndGaps(backup, files, read))
    if (line !== undefined) yield { key: keyOfLine(line), line }
}

/** Yields undefined in place of unreadable lines. */
async function* linesAndGaps(
  backup: Storage,
  files: readonly BackupFile[],
  read: ReadRecordFile,
): AsyncGenerator<string | undefined> {
  for (const file of files) {
    const { bytes } = await read(backup, file)
    for await (const lines of blocksAndGapsOf(bytes, formatOfFile(file))) yield* lines ?? [undefined]
    if (bytes.length < file.bytes) yield undefined
  }
}

function compareKeys(line: string, other: string): number {
  return line === other ? 0 : keyOfLine(line).compare(keyOfLine(other))
}

function tombstoneOf(line: string): string {
  const { key, keyEncoding } = JSON.parse(line) as Record<string, unknown>
  return JSON.stringify({ key, keyEncoding, deleted: true })
}
