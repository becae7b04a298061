/**
 * The NDJSON file in which a repair saves the differing records. Each line is an item of
 * `GET /admin/comparisons/{id}/differences`, with the `shard`, the compared log `index` and the `kept` store.
 */
import { type FileHandle, rm } from 'node:fs/promises'
import path from 'node:path'
import { openPrivateFile } from '../../../src/storage/files/index.ts'
import { syncFolder } from '../../backup/storage/folder-storage.ts'
import { fileError } from '../../cli/index.ts'

export class DifferenceFile {
  readonly name: string
  readonly #handle: FileHandle
  #isEmpty = true

  private constructor(name: string, handle: FileHandle) {
    this.name = name
    this.#handle = handle
  }

  /** Rejects if the file exists. Only its owner can read it, because it holds values. */
  static async create(name: string): Promise<DifferenceFile> {
    return new DifferenceFile(name, await writing(name, openPrivateFile(name, 'wx')))
  }

  async append(records: readonly object[]): Promise<void> {
    this.#isEmpty &&= records.length === 0
    await writing(this.name, this.#handle.appendFile(records.map((record) => `${JSON.stringify(record)}\n`).join('')))
  }

  async sync(): Promise<void> {
    await writing(this.name, this.#handle.sync())
    await writing(this.name, syncFolder(path.dirname(this.name)))
  }

  /** Removes the file if nothing was saved. */
  async close(): Promise<void> {
    await this.#handle.close()
    if (this.#isEmpty) await rm(this.name, { force: true })
  }
}

function writing<Result>(name: string, work: Promise<Result>): Promise<Result> {
  return work.catch((error: unknown) => {
    throw fileError('written', name, error)
  })
}
