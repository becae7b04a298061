/** Measures the temporary disk space of LevelDB's own compactions, from its properties and its directory. */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import type { Level } from './level-handle.ts'
import { logBytes } from './write-ahead-log.ts'

const MiB = 1024 * 1024
/** LevelDB compacts level 0 at this number of tables, and level 1 at this size. */
export const LEVEL_0_TABLES_MAX = 4
export const LEVEL_1_BYTES_MAX = 10 * MiB
/** The memtables and the unflushed writes can add this many tables to level 0. */
const ARRIVING_TABLES = 3
/** With more free space than this multiple of a pending compaction, its files are not listed. */
const AMPLE_RATIO = 4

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

/**
 * The free space that the next or running merge of level 0 still needs, if only `unflushedBytes` are still written. They
 * count twice, as a table and in the merge. The merges of deeper levels have a bounded size, which the reserve covers.
 */
export async function pendingCompactionBytes(
  level: Level,
  writeBufferBytes: number,
  unflushedBytes: number,
  availableBytes: number,
): Promise<number> {
  // LevelDB first drains the level that exceeds its limit by the larger factor.
  const excess = Math.max(1, (level0Tables(level) + ARRIVING_TABLES) / LEVEL_0_TABLES_MAX)
  const bytes = levelBytes(level, 0) + Math.min(levelBytes(level, 1), excess * LEVEL_1_BYTES_MAX) + 2 * unflushedBytes
  const usualBytes = bytes + 2 * writeBufferBytes
  if (availableBytes > AMPLE_RATIO * usualBytes) return usualBytes
  return Math.max(0, bytes + (await logBytes(level.location)) - (await transientTableBytes(level)))
}

/** Each row of the statistics has a level, its tables and their size, rounded to MiB. */
function levelBytes(level: Level, number: number): number {
  return Number(new RegExp(`^ +${number} +\\d+ +(\\d+) `, 'm').exec(level.getProperty('leveldb.stats'))?.[1] ?? 0) * MiB
}

/** The size of the tables that belong to no level: the output of a running compaction, and inputs awaiting deletion. */
export async function transientTableBytes(level: Level): Promise<number> {
  const rows = [...level.getProperty('leveldb.sstables').matchAll(/^ (\d+):/gm)]
  const transient = await unlistedTables(level.location, new Set(rows.map(([, number]) => Number(number))))
  return transient.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** The table files whose numbers are not in `listed`. */
export async function unlistedTables(
  directory: string,
  listed: ReadonlySet<number>,
): Promise<{ readonly file: string; readonly bytes: number }[]> {
  const files = (await fs.readdir(directory))
    .filter((name) => /^\d{6,}\.ldb$/.test(name) && !listed.has(Number.parseInt(name, 10)))
    .map((name) => path.join(directory, name))
  const found = await Promise.allSettled(files.map(async (file) => ({ file, bytes: (await fs.stat(file)).size })))
  return found.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
}
