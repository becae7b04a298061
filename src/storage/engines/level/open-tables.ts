/**
 * Checks single blocks through open files, because opening a table and the layers of `checkTable` cost more than the
 * checksum of a compressed block. The reads use the thread pool, since a block need not be in the page cache.
 */
import { promises as fs } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { isSound, TRAILER_BYTES } from './block.ts'

const OPEN_FILES_MAX = 512

export class OpenTables {
  /** By path, oldest first. */
  readonly #files = new Map<string, Promise<FileHandle>>()

  /** Resolves with false unless the block and its trailer are known to be sound. `checkTable` then gives the verdict. */
  async isSound(path: string, offset: number, length: number): Promise<boolean> {
    try {
      const file = await this.#open(path)
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset)
      return bytesRead === length && isSound(buffer, 0, { offset, bytes: length - TRAILER_BYTES })
    } catch {
      return false
    }
  }

  #open(path: string): Promise<FileHandle> {
    const known = this.#files.get(path)
    if (known !== undefined) return known
    const [oldest] = this.#files.size < OPEN_FILES_MAX ? [] : this.#files.keys()
    if (oldest !== undefined) void this.close(oldest)
    const file = fs.open(path, 'r')
    this.#files.set(path, file)
    return file
  }

  /** Closes the file, if it is open, after its running reads. It never rejects. */
  async close(path: string): Promise<void> {
    const file = this.#files.get(path)
    this.#files.delete(path)
    await file?.then((handle) => handle.close()).catch(() => {})
  }

  async closeAll(): Promise<void> {
    await Promise.all([...this.#files.keys()].map((path) => this.close(path)))
  }
}
