/**
 * Hard links to the tables that are not verified yet. A compaction copies corrupt data under a valid checksum and
 * deletes its input, so the link preserves the only evidence. Each link is named after its table's number.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { removeOwnFiles } from '../../files/index.ts'
import { DATA_RANGE } from '../../layout.ts'
import { type LiveTable, nameOf } from './manifest.ts'

const LINK_NAME = /^\d+$/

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

  /** Returns false if the link cannot be created, as on a file system without hard links. */
  add(table: LiveTable): Promise<boolean> {
    return fs
      .mkdir(this.#directory, { recursive: true })
      .then(() => fs.link(path.join(this.#engine, nameOf(table)), this.fileOf(table)))
      .then(
        () => true,
        () => false,
      )
  }

  async remove(table: LiveTable): Promise<void> {
    await fs.unlink(this.fileOf(table)).catch(() => {
      // The next start removes a leftover link.
    })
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

  clear(): Promise<void> {
    return removeOwnFiles(this.#directory, { files: LINK_NAME })
  }
}
