/** Writes and reads the data files of a backup block by block, and detects corruption. */
import { createHash, type Hash } from 'node:crypto'
import { type FileHandle, open, readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode } from '../../src/base/index.ts'
import type { EntryDocument } from '../../src/gateway/documents/index.ts'
import { fileError } from '../cli/index.ts'
import { encodeMember, readMember } from './gzip-member.ts'
import { type BackupFile, sha256 } from './manifest.ts'

export class RecordFileWriter {
  readonly #name: string
  readonly #handle: FileHandle
  readonly #hash: Hash = createHash('sha256')
  #bytes = 0
  #keys = 0
  #first: string | undefined
  #last: string | undefined
  /** Uncompressed bytes written. */
  lineBytes = 0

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
  async write(items: readonly string[]): Promise<void> {
    const lines = Buffer.from(`${items.join('\n')}\n`, 'utf8')
    const member = await encodeMember(lines, items.length)
    await this.#handle.appendFile(member)
    this.#hash.update(member)
    this.#bytes += member.length
    this.lineBytes += lines.length
    this.#keys += items.length
    this.#first ??= items[0]
    this.#last = items.at(-1)
  }

  /** Syncs and closes the file, and returns its manifest entry. */
  async finish(): Promise<BackupFile> {
    await this.#handle.sync()
    await this.#handle.close()
    return {
      name: this.#name,
      bytes: this.#bytes,
      sha256: this.#hash.digest('hex'),
      keys: this.#keys,
      first: keyText(this.#first),
      last: keyText(this.#last),
    }
  }

  /** Closes the file without syncing it. */
  close(): Promise<void> {
    return this.#handle.close()
  }
}

export function keyBytesOf({ key, keyEncoding }: EntryDocument): Buffer {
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
export async function* blocksOf(bytes: Buffer): AsyncGenerator<readonly string[]> {
  for await (const lines of blocksAndGapsOf(bytes)) if (lines !== undefined) yield lines
}

/** Yields the lines of each intact block, and undefined for each corrupt region. */
export async function* blocksAndGapsOf(bytes: Buffer): AsyncGenerator<readonly string[] | undefined> {
  for (let offset = 0; offset < bytes.length; ) {
    const found = await readMember(bytes, offset)
    yield found.isWhole ? found.lines : undefined
    offset = found.end
  }
}
