/** Writes and reads the data files of a backup block by block, and detects corruption. */

import { createHash, type Hash } from 'node:crypto'
import { encodeMember, linesOfRecords, readBlock, readMember } from '../../src/chunks/index.ts'
import type { EntryDocument } from '../../src/gateway/documents/index.ts'
import type { Chunk, FileFormat } from '../transfer/bulk/read-chunks.ts'
import { type BackupFile, formatOfFile } from './manifest.ts'
import { CorruptBackup, sha256 } from './metadata-file.ts'
import type { Storage, Upload } from './storage/storage.ts'

export class RecordFileWriter {
  readonly #upload: Upload
  readonly #hash: Hash = createHash('sha256')
  #bytes = 0
  #keys = 0
  #first = ''
  #last = ''
  /** Uncompressed bytes written. */
  rawBytes = 0

  private constructor(upload: Upload) {
    this.#upload = upload
  }

  static async create(folder: Storage, name: string): Promise<RecordFileWriter> {
    return new RecordFileWriter(await folder.upload(name))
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
    await this.#upload.append(bytes)
    this.#hash.update(bytes)
    this.#bytes += bytes.length
    this.rawBytes += rawBytes
    this.#keys += keys
    this.#first ||= first
    this.#last = last
  }

  /** Makes the file durable, and returns its manifest entry. */
  async finish(): Promise<BackupFile> {
    return {
      name: await this.#upload.finish(),
      bytes: this.#bytes,
      rawBytes: this.rawBytes,
      sha256: this.#hash.digest('hex'),
      keys: this.#keys,
      first: this.#first,
      last: this.#last,
    }
  }

  /** Abandons the file. */
  close(): Promise<void> {
    return this.#upload.abort()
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

export type StoredFile = Pick<BackupFile, 'name' | 'bytes' | 'sha256'>

export interface ReadFile {
  /** Describes the corruption. Undefined if the file is intact. */
  readonly damage: string | undefined
  readonly bytes: Buffer
}

export type ReadRecordFile = (folder: Storage, file: BackupFile) => Promise<ReadFile>

/** Reports a missing, truncated or corrupt file in the result. Rejects with CliError on other I/O errors. */
export async function readRecordFile(folder: Storage, file: StoredFile): Promise<ReadFile> {
  const place = folder.at(file.name).location
  const bytes = await folder.read(file.name)
  if (bytes === undefined) return { damage: `${place} is missing`, bytes: Buffer.alloc(0) }
  if (bytes.length < file.bytes)
    return { damage: `${place} is truncated: it has ${bytes.length} of its ${file.bytes} bytes`, bytes }
  return { damage: sha256(bytes) === file.sha256 ? undefined : `${place} is corrupt`, bytes }
}

/** Like `readRecordFile`, but rejects with CorruptBackup unless the file is intact. */
export async function readIntactFile(folder: Storage, file: StoredFile): Promise<ReadFile> {
  const read = await readRecordFile(folder, file)
  if (read.damage !== undefined) throw new CorruptBackup(read.damage)
  return read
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
  for (let offset = 0; offset < bytes.length;) {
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

export async function countReadable(file: BackupFile, content: Buffer): Promise<number> {
  let readable = 0
  for await (const lines of blocksOf(content, formatOfFile(file))) readable += lines.length
  return readable
}
