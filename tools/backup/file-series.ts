/** Lines on their way into the numbered files of a backup: gathered into blocks, which compress well, and cut into files, which fit into memory. */
import type { BackupFile } from './manifest.ts'
import { RecordFileWriter } from './record-file.ts'

/** Before compression: what has to be read again after an interruption, and held in memory for restoring. */
export const FILE_BYTES = 64 * 1024 * 1024
const BLOCK_CHARS = 128 * 1024
const BLOCK_LINES_MAX = 1_000

export class FileSeries {
  readonly #backup: string
  readonly #prefix: string
  readonly #files: BackupFile[]
  #writer: RecordFileWriter | undefined
  #block: string[] = []
  #blockChars = 0

  /** `prefix`: of the files' names. `files`: those that are complete already. */
  constructor(backup: string, prefix: string, files: readonly BackupFile[]) {
    this.#backup = backup
    this.#prefix = prefix
    this.#files = [...files]
  }

  /** In key order. */
  async add(lines: Iterable<string> | AsyncIterable<string>): Promise<void> {
    for await (const line of lines) {
      this.#block.push(line)
      this.#blockChars += line.length
      if (this.#block.length < BLOCK_LINES_MAX && this.#blockChars < BLOCK_CHARS) continue
      await this.#writeBlock()
      // Only a long run of tombstones gets here: the caller cuts by what it has read.
      if ((this.#writer?.lineBytes ?? 0) >= 2 * FILE_BYTES) await this.cut()
    }
  }

  /** Ends the present file, and answers all files so far, which are durable. */
  async cut(): Promise<readonly BackupFile[]> {
    await this.#writeBlock()
    if (this.#writer !== undefined) this.#files.push(await this.#writer.finish())
    this.#writer = undefined
    return [...this.#files]
  }

  /** Gives up what was added since the last cut. */
  async close(): Promise<void> {
    await this.#writer?.close()
  }

  async #writeBlock(): Promise<void> {
    if (this.#block.length === 0) return
    const name = `${this.#prefix}${String(this.#files.length + 1).padStart(6, '0')}.ndjson.gz`
    this.#writer ??= await RecordFileWriter.create(this.#backup, name)
    await this.#writer.write(this.#block)
    this.#block = []
    this.#blockChars = 0
  }
}
