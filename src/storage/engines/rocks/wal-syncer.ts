/**
 * Syncs RocksDB's write-ahead log (WAL), because `rocksdb-native` has no `sync` write option. RocksDB passes each batch
 * to the kernel before the write completes, so `fdatasync` on any descriptor of the file makes the batch durable.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { openFile, syncDirectoryAsync } from '../../files/index.ts'
import type { RocksSession } from './binding.ts'

const WAL_FILE = /^\d+\.log$/

export class WalSyncer {
  readonly #database: RocksSession
  readonly #directory: string
  /** The file that was current after the previous write. Its directory entry is durable. */
  #current: { readonly number: number; readonly file: fs.FileHandle } | undefined

  constructor(database: RocksSession, directory: string) {
    this.#database = database
    this.#directory = directory
  }

  /** Makes all completed writes durable. No write or other call may run concurrently. */
  async sync(): Promise<void> {
    // The lookup fails if a flush deletes the file meanwhile. Syncing every file is always sufficient.
    const wal = await this.#database.currentWalFile().catch(() => undefined)
    await this.#current?.file.datasync()
    if (wal === undefined || wal.number !== this.#current?.number) await this.#syncAll(wal?.number)
  }

  async close(): Promise<void> {
    await this.#current?.file.close()
    this.#current = undefined
  }

  /** The WAL may have rotated both before and after the write, so the batch can be in any file. */
  async #syncAll(currentNumber: number | undefined): Promise<void> {
    await this.close()
    for (const name of await fs.readdir(this.#directory)) {
      const file = WAL_FILE.test(name) ? await this.#open(name) : undefined
      if (file === undefined) continue
      const number = Number.parseInt(name, 10)
      try {
        await file.datasync()
      } finally {
        if (number === currentNumber) this.#current = { number, file }
        else await file.close()
      }
    }
    await syncDirectoryAsync(this.#directory)
  }

  async #open(name: string): Promise<fs.FileHandle | undefined> {
    try {
      return await openFile(path.join(this.#directory, name), 'r+')
    } catch (error) {
      // RocksDB deletes a WAL file only after syncing the table and the manifest that replace it.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw error
    }
  }
}
