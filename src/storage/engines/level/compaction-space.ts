/** Measures the temporary disk space of LevelDB's own compactions, from its properties and its directory. */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import type { Level } from './level-handle.ts'

const MiB = 1024 * 1024
/** LevelDB compacts level 0 at this number of tables, and level 1 at this size. */
export const LEVEL_0_TABLES_MAX = 4
const LEVEL_1_BYTES_MAX = 10 * MiB

export function level0Tables(level: Level): number {
  return Number(level.getProperty('leveldb.num-files-at-level0'))
}

/** The size of levels 0 and 1, which one compaction rewrites. */
export function topLevelBytes(level: Level): number {
  return levelBytes(level, 0) + levelBytes(level, 1)
}

/** Whether level 0 or 1 awaits a compaction. */
export function hasBacklog(level: Level): boolean {
  return level0Tables(level) >= LEVEL_0_TABLES_MAX || levelBytes(level, 1) > LEVEL_1_BYTES_MAX
}

/** Each row of the statistics has a level, its tables and their size, rounded to MiB. */
function levelBytes(level: Level, number: number): number {
  return Number(new RegExp(`^ +${number} +\\d+ +(\\d+) `, 'm').exec(level.getProperty('leveldb.stats'))?.[1] ?? 0) * MiB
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
