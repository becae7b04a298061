import { readdir } from 'node:fs/promises'
import type { Client } from '../client/index.ts'
import { openStore } from '../server/index.ts'

/** A store that belongs to one database. */

export interface OpenOptions {
  readonly createIfMissing?: boolean | undefined
  readonly errorIfExists?: boolean | undefined
}

/** LevelDB has it in each of its directories. A store has its engine in a folder of its own. */
const LEVELDB_FILE = 'CURRENT'

/** Rejects where there is a store and must be none, or the reverse. The store keeps its one shard, so that every batch can be atomic. */
export async function openDirectory(dir: string, options: OpenOptions): Promise<Client> {
  const files = await filesIn(dir)
  // Opened as a new store, it would look as if everything had been lost.
  if (files.includes(LEVELDB_FILE))
    throw new Error(`${dir} has data of level, which must be copied: see docs/guides/level.md`)
  if (files.length === 0 && options.createIfMissing === false) throw new Error(`${dir} does not exist, or is empty`)
  if (files.length > 0 && options.errorIfExists === true) throw new Error(`${dir} exists`)
  return await openStore(dir, { splits: false })
}

async function filesIn(dir: string): Promise<readonly string[]> {
  try {
    return await readdir(dir)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}
