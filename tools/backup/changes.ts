/**
 * The changes of an incremental backup: records that differ from its base, and a tombstone for each key that is gone, in key order. `Comparison` finds them and `mergedLines` applies them.
 *
 * They come from comparing whole records of a snapshot. A watch does not report a new lifetime, and equal revisions prove nothing once a cluster was founded anew.
 */
import { UnusableBase } from './base.ts'
import type { BackupFile } from './manifest.ts'
import { blocksAndGapsOf, blocksOf, keyOfLine, readRecordFile } from './record-file.ts'

/** No record ends so: quotes inside its key and value are escaped. */
const TOMBSTONE_END = ',"deleted":true}'

/** Walks through the base in step with a snapshot. Its methods reject with UnusableBase at a damaged file. */
export class Comparison {
  readonly #base: AsyncGenerator<string, undefined>
  /** The first line of the base that is not compared yet, once it was read. */
  #next: IteratorResult<string, undefined> | undefined

  /** `after`: keys up to this one are compared already. `onFile` is called before each file of the base is read. */
  constructor(backup: string, base: readonly BackupFile[], after: Buffer | undefined, onFile: () => Promise<void>) {
    this.#base = intactLines(backup, base, after, onFile)
  }

  /** The changes up to the last of `lines`, which are the next records of the snapshot. */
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

  /** Tombstones for what the base has behind the last record of the snapshot. */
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

/** The records of an incremental backup, as far as they are certain: where changes cannot be read, the records of the base in that key range may be outdated, and are left out. */
export async function* mergedLines(
  backup: string,
  base: readonly BackupFile[],
  changes: readonly BackupFile[],
): AsyncGenerator<string> {
  const olds = readableRecords(backup, base)
  let old = (await olds.next()).value
  let isInGap = false
  for await (const change of linesAndGaps(backup, changes)) {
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
  backup: string,
  files: readonly BackupFile[],
  after: Buffer | undefined,
  onFile: () => Promise<void>,
): AsyncGenerator<string, undefined> {
  const isCompared = (key: Buffer): boolean => after !== undefined && key.compare(after) <= 0
  for (const file of files) {
    if (isCompared(Buffer.from(file.last, 'base64'))) continue
    await onFile()
    const { damage, bytes } = await readRecordFile(backup, file)
    if (damage !== undefined) throw new UnusableBase(`${file.name} of the last full backup is damaged`)
    const isPartlyCompared = isCompared(Buffer.from(file.first, 'base64'))
    for await (const lines of blocksOf(bytes))
      yield* isPartlyCompared ? lines.filter((line) => !isCompared(keyOfLine(line))) : lines
  }
}

async function* readableRecords(
  backup: string,
  files: readonly BackupFile[],
): AsyncGenerator<{ readonly key: Buffer; readonly line: string }, undefined> {
  for await (const line of linesAndGaps(backup, files)) if (line !== undefined) yield { key: keyOfLine(line), line }
}

/** Undefined stands for lines that are lost. */
async function* linesAndGaps(backup: string, files: readonly BackupFile[]): AsyncGenerator<string | undefined> {
  for (const file of files) {
    const { bytes } = await readRecordFile(backup, file)
    for await (const lines of blocksAndGapsOf(bytes)) yield* lines ?? [undefined]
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
