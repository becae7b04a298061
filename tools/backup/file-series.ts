/** Writes lines to a backup's numbered files. Blocks are large enough to compress well, and files fit in memory. */

import { type BackupFile, fileName } from './manifest.ts'
import { RecordFileWriter } from './record-file.ts'
import type { Storage } from './storage/storage.ts'

/** The largest file, uncompressed. Bounds the work repeated after an interruption, and the memory that a restore needs. */
export const FILE_BYTES = 64 * 1024 * 1024
const BLOCK_CHARS = 128 * 1024
const BLOCK_LINES_MAX = 1_000

export class FileSeries {
  readonly #backup: Storage
  readonly #prefix: string
  readonly #files: BackupFile[]
  readonly #beforeFile: (() => Promise<void>) | undefined
  #writer: RecordFileWriter | undefined
  #block: string[] = []
  #blockChars = 0

  /**
   * `prefix` starts each file name. `files` lists the files completed by an earlier attempt. `beforeFile` rejects if a
   * new file could replace that of another writer.
   */
  constructor(backup: Storage, prefix: string, files: readonly BackupFile[], beforeFile?: () => Promise<void>) {
    this.#beforeFile = beforeFile
    this.#backup = backup
    this.#prefix = prefix
    this.#files = [...files]
  }

  /** Lines must be in key order. */
  async add(lines: Iterable<string> | AsyncIterable<string>): Promise<void> {
    for await (const line of lines) {
      this.#block.push(line)
      this.#blockChars += line.length
      if (this.#block.length < BLOCK_LINES_MAX && this.#blockChars < BLOCK_CHARS) continue
      await this.#writeBlock()
      // The caller rotates files by bytes read, so only a long run of tombstones reaches this limit.
      if ((this.#writer?.rawBytes ?? 0) >= 2 * FILE_BYTES) await this.cut()
    }
  }

  /** Finishes and syncs the current file, and returns all files written so far. */
  async cut(): Promise<readonly BackupFile[]> {
    await this.#writeBlock()
    if (this.#writer !== undefined) this.#files.push(await this.#writer.finish())
    this.#writer = undefined
    return [...this.#files]
  }

  /** Abandons the lines added since the last `cut`. */
  async close(): Promise<void> {
    await this.#writer?.close()
  }

  async #writeBlock(): Promise<void> {
    if (this.#block.length === 0) return
    const name = this.#prefix + fileName(this.#files.length + 1, 'ndjson')
    if (this.#writer === undefined) await this.#beforeFile?.()
    this.#writer ??= await RecordFileWriter.create(this.#backup, name)
    await this.#writer.write(this.#block)
    this.#block = []
    this.#blockChars = 0
  }
}
