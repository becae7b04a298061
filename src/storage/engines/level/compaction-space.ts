/** Measures the temporary disk space of LevelDB's own compactions, from its properties and its directory. */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import type { Level } from './level-handle.ts'

/** The size of levels 0 and 1, which one compaction rewrites. Each row of the statistics has a level, its tables and MiB. */
export function topLevelBytes(level: Level): number {
  const rows = [...level.getProperty('leveldb.stats').matchAll(/^ +[01] +\d+ +(\d+) /gm)]
  return rows.reduce((sum, [, mebibytes]) => sum + Number(mebibytes) * 1024 * 1024, 0)
}

/** The size of the tables that belong to no level: the output of a running compaction, and inputs awaiting deletion. */
export async function transientTableBytes(level: Level): Promise<number> {
  const names = await fs.readdir(level.location)
  const rows = [...level.getProperty('leveldb.sstables').matchAll(/^ (\d+):/gm)]
  const live = new Set(rows.map(([, number]) => Number(number)))
  const transient = names.filter((name) => /^\d+\.ldb$/.test(name) && !live.has(Number.parseInt(name, 10)))
  const files = await Promise.allSettled(transient.map((name) => fs.stat(path.join(level.location, name))))
  return files.reduce((sum, file) => sum + (file.status === 'fulfilled' ? file.value.size : 0), 0)
}
