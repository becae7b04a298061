/** Writes and reads the data files of a backup block by block, and detects corruption. */
import { createHash, type Hash } from 'node:crypto'
import { type FileHandle, open, readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode } from '../../src/base/index.ts'
import { encodeMember, linesOfRecords, readBlock, readMember } from '../../src/chunks/index.ts'
import type { EntryDocument } from '../../src/gateway/documents/index.ts'
import { fileError } from '../cli/index.ts'
import type { Chunk, FileFormat } from '../transfer/bulk/read-chunks.ts'
import { type BackupFile, sha256 } from './manifest.ts'

export class RecordFileWriter {
  readonly #name: string
  readonly #handle: FileHandle
  readonly #hash: Hash = createHash('sha256')
  #bytes = 0
  #keys = 0
  #first = ''
  #last = ''
  /** Uncompressed bytes written. */
  rawBytes = 0

  private constructor(name: string, handle: FileHandle) {
    this.#name = name
    this.#handle = handle
  }

  /** Replaces the file of an earlier attempt with a new one, because a stalled process may still have that open. */
  static async create(folder: string, name: string): Promise<RecordFileWriter> {
    const file = path.join(folder, name)
    await rm(file, { force: true })
    return new RecordFileWriter(name, await open(file, 'wx'))
  }

  /** Writes one block, which must have at least one line. */
  write(items: readonly string[]): Promise<void> {
    const lines = Buffer.from(`${items.join('\n')}\n`, 'utf8')
    const bounds = { first: keyText(items[0]), last: keyText(items.at(-1)) }
    return this.append({
      bytes: encodeMember(lines, items.length),
      rawBytes: lines.length,
      keys: items.length,
      ...bounds,
    })
  }

  /** Writes blocks that are already encoded. */
  async append({ bytes, rawBytes, keys, first, last }: Chunk): Promise<void> {
    await this.#handle.appendFile(bytes)
    this.#hash.update(bytes)
    this.#bytes += bytes.length
    this.rawBytes += rawBytes
    this.#keys += keys
    this.#first ||= first
    this.#last = last
  }

  /** Syncs and closes the file, and returns its manifest entry. */
  async finish(): Promise<BackupFile> {
    await this.#handle.sync()
    await this.#handle.close()
    return {
      name: this.#name,
      bytes: this.#bytes,
      rawBytes: this.rawBytes,
      sha256: this.#hash.digest('hex'),
      keys: this.#keys,
      first: this.#first,
      last: this.#last,
    }
  }

  /** Closes the file without syncing it. */
  close(): Promise<void> {
    return this.#handle.close()
  }
}

function keyBytesOf({ key, keyEncoding }: EntryDocument): Buffer {
  return Buffer.from(key, keyEncoding ?? 'utf8')
}

export function keyOfLine(line: string): Buffer {
  return keyBytesOf(JSON.parse(line) as EntryDocument)
}

function keyText(line: string | undefined): string {
  return line === undefined ? '' : keyOfLine(line).toString('base64')
}

export interface ReadFile {
  /** Describes the corruption. Undefined if the file is intact. */
  readonly damage: string | undefined
  readonly bytes: Buffer
}

/** Reports a missing, truncated or corrupt file in the result. Rejects with CliError on other I/O errors. */
export async function readRecordFile(folder: string, file: BackupFile): Promise<ReadFile> {
  const place = path.join(folder, file.name)
  let bytes: Buffer
  try {
    bytes = await readFile(place)
  } catch (error) {
    if (fileFailureCode(error) !== 'ENOENT') throw fileError('read', place, error)
    return { damage: `${place} is missing`, bytes: Buffer.alloc(0) }
  }
  if (bytes.length < file.bytes)
    return { damage: `${place} is truncated: it has ${bytes.length} of its ${file.bytes} bytes`, bytes }
  return { damage: sha256(bytes) === file.sha256 ? undefined : `${place} is corrupt`, bytes }
}

/** Yields the lines of each intact block. */
export async function* blocksOf(bytes: Buffer, format: FileFormat = 'ndjson'): AsyncGenerator<readonly string[]> {
  for await (const lines of blocksAndGapsOf(bytes, format)) if (lines !== undefined) yield lines
}

/** Yields the lines of each intact block, and undefined for each corrupt region. */
export async function* blocksAndGapsOf(
  bytes: Buffer,
  format: FileFormat,
): AsyncGenerator<readonly string[] | undefined> {
  for (let offset = 0; offset < bytes.length; ) {
    if (format === 'binary') {
      const { records, end } = await readBlock(bytes, offset)
      yield records && linesOfRecords(records)
      offset = end
    } else {
      const found = await readMember(bytes, offset)
      yield found.isWhole ? found.lines : undefined
      offset = found.end
    }
  }
}
