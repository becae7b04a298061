/**
 * Makes a small durable write in a directory, which reveals a hung disk on an idle store. The file is unlinked as soon
 * as it is open, so it is not part of the directory's format.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'

/** The log and the engine have separate directories, which may be on different volumes. */
export type DiskRole = 'log' | 'engine'

const PAGE = new Uint8Array(4096)

export class DiskProbe {
  readonly #path: string
  #file: fs.FileHandle | undefined
  #running = Promise.resolve()

  constructor(directory: string) {
    this.#path = path.join(directory, 'probe.tmp')
  }

  /** Resolves when the disk has responded. Calls must not overlap. */
  run(): Promise<void> {
    this.#running = this.#write().catch(() => {
      // An error is a response too. The next real write reports a full or failed disk.
    })
    return this.#running
  }

  async close(): Promise<void> {
    await this.#running
    await this.#file?.close()
  }

  async #write(): Promise<void> {
    if (this.#file === undefined) {
      this.#file = await fs.open(this.#path, 'w')
      await fs.unlink(this.#path)
    }
    await this.#file.write(PAGE, 0, PAGE.length, 0)
    await this.#file.datasync()
  }
}
