/**
 * Hard links to the tables of an open engine. A compaction copies corrupt data under a valid checksum and deletes its
 * input, so the link preserves the only evidence, also through a crash. Each link is named after its table's number.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { removeOwnFiles } from '../../files/index.ts'
import { DATA_RANGE } from '../../layout.ts'
import { type LiveTable, nameOf } from './manifest.ts'

export const LINK_NAME: RegExp = /^\d+$/

export class TableLinks {
  readonly #engine: string
  readonly #directory: string

  constructor(engineDirectory: string) {
    this.#engine = engineDirectory
    this.#directory = `${engineDirectory}.unverified`
  }

  fileOf({ number }: LiveTable): string {
    return path.join(this.#directory, String(number))
  }

  /**
   * Returns false if a link is missing afterwards: the table has been compacted already, or the file system has no hard
   * links.
   */
  async add(tables: readonly LiveTable[]): Promise<boolean> {
    if (tables.length > 0) await fs.mkdir(this.#directory).catch(exists)
    const link = (table: LiveTable) => fs.link(path.join(this.#engine, nameOf(table)), this.fileOf(table))
    return (await Promise.all(tables.map((table) => link(table).then(() => true, exists)))).every(Boolean)
  }

  /** The next start removes a leftover link. */
  async remove(tables: readonly LiveTable[]): Promise<void> {
    await Promise.allSettled(tables.map((table) => fs.unlink(this.fileOf(table))))
  }

  /** Returns the linked tables that the engine has deleted. Their key ranges are no longer known. */
  async orphans(live: ReadonlyMap<number, LiveTable>): Promise<LiveTable[]> {
    const keys = { firstKey: Buffer.from(DATA_RANGE.start), lastKey: Buffer.from(DATA_RANGE.end) }
    const orphans: LiveTable[] = []
    for (const name of await fs.readdir(this.#directory).catch(() => [])) {
      if (!LINK_NAME.test(name) || live.has(Number(name))) continue
      const stats = await fs.stat(path.join(this.#directory, name))
      if (stats.isFile()) orphans.push({ number: Number(name), bytes: stats.size, ...keys })
    }
    return orphans
  }

  /** Removes the folder if no link is left. */
  removeFolder(): Promise<void> {
    return fs.rmdir(this.#directory).catch(() => {})
  }

  clear(): Promise<void> {
    return removeOwnFiles(this.#directory, { files: LINK_NAME })
  }
}

function exists(error: NodeJS.ErrnoException): boolean {
  return error.code === 'EEXIST'
}
