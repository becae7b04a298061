/**
 * Makes room on a nearly full disk before LevelDB opens. The engine writes its log to a table before it deletes anything,
 * and then starts its pending compaction at once. Without help, a store that ran out of space would do so at every start.
 *
 * 1. If the disk has no room even for the directory's lock, the engine's information logs are deleted.
 * 2. With the lock held, the tables that the MANIFEST does not list are deleted: the output of the failed compaction.
 * 3. If the merge of levels 0 and 1 still lacks room, the levels from 1 to the first empty one move down, so that level 0
 *    is merged on its own. Only the MANIFEST changes. Newer data stays above older data, as reads require. This is
 *    impossible once all seven levels are in use.
 * 4. Once open, the engine catches up before it is used, because a running read keeps the input of a compaction on disk.
 *
 * A running store takes steps 2 to 4 by reopening the engine, if other files have taken the room for the merge. It cannot
 * avoid that merge, because LevelDB also compacts a table that many reads have passed, as those of a backup do. Level 0
 * and the memtable must fit on their own, and so must the merge that follows. A store that has changed from `snappy` to
 * `none` does not reopen, because its tables expand.
 *
 * An unlisted table may be the only copy of its records if the MANIFEST has lost an edit. Steps 2 and 3 therefore require
 * that every edit is valid, and that every table and the log that it names exist. A torn last edit passes that test only
 * if it never took effect, because LevelDB deletes the files that an edit replaces. Otherwise nothing is changed, and the
 * start-up check reports the damage. Nor is anything changed while another process has the engine open.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { diskSpaceOf } from '../../disk/disk-space.ts'
import { engineError } from '../engine-error.ts'
import { LEVEL_1_BYTES_MAX, unlistedTables } from './compaction-space.ts'
import { KernelLock } from './kernel-lock.ts'
import type { LevelKvStore } from './level-kv-store.ts'
import { LEVELS, type LiveTable, Manifest, nameOf } from './manifest.ts'
import { logBytes, logNumbers } from './write-ahead-log.ts'

export const INFORMATION_LOGS: readonly string[] = ['LOG', 'LOG.old']
/** The replay of the Raft log enlarges the merge, and takes space itself. */
const MERGE_MARGIN = 1.5
/** For the Raft log and the engine's small files during a reopening. */
const REOPENING_MARGIN_BYTES = 1024 * 1024
/** A new table ends once it overlaps ten table sizes of the next level, and touches one more at each end. */
const OVERLAPPED_TABLES_MAX = 12
/** With more free space than this multiple of the pending compaction, retained inputs do not matter. */
const AMPLE_RATIO = 4
/** The wait is limited, because a failed compaction leaves the backlog. The first write then reports the failure. */
const BACKLOG = { pollMs: 20, pollsMax: 500 }

/** Needs no lock, because these logs hold no data. */
export async function deleteInformationLogs(directory: string): Promise<void> {
  await Promise.allSettled(INFORMATION_LOGS.map((name) => fs.unlink(path.join(directory, name))))
}

/** The caller must hold the lock of the data directory. Rejects with IO_ERROR or DISK_FULL. */
export async function makeRoom(directory: string, availableBytes: number): Promise<void> {
  try {
    const manifest = await Manifest.find(directory)
    const tables = [...(await manifest.readOn()).values()]
    const mergedBytes = tables.reduce((sum, { level = 0, bytes }) => sum + (level <= 1 ? bytes : 0), 0)
    const neededBytes = MERGE_MARGIN * (mergedBytes + (await logBytes(directory)))
    if (availableBytes >= neededBytes || !(await hasAllFiles(directory, manifest, tables))) return
    // A program that ignores the directory's lock may have the engine open.
    if (await KernelLock.isTaken(directory)) return
    let freedBytes = 0
    for (const { file, bytes } of await unlistedTables(directory, new Set(tables.map(({ number }) => number)))) {
      await fs.unlink(file)
      freedBytes += bytes
    }
    const moved = tablesToMove(tables)
    if (availableBytes + freedBytes < neededBytes && moved.length > 0) await manifest.moveDown(moved)
  } catch (error) {
    const failure = engineError(error, 'make room to start')
    // A new directory has no MANIFEST either.
    if (failure.code !== 'DAMAGED') throw failure
  }
}

/** Returns the free space if the merge of level 0 lacks room, but would have it after `makeRoom`. */
export async function roomToReopen(
  engine: LevelKvStore,
  directory: string,
  tables: readonly LiveTable[],
): Promise<number | undefined> {
  if (tablesToMove(tables).length === 0) return undefined
  // Before the disk, so that the output of a running merge does not count twice.
  const pendingBytes = await engine.pendingCompactionBytes(0, 0)
  const availableBytes = (await diskSpaceOf(directory))?.availableBytes
  if (availableBytes === undefined || availableBytes >= pendingBytes + REOPENING_MARGIN_BYTES) return undefined
  const bytesAt = (at: number): number => tables.reduce((sum, { level, bytes }) => sum + (level === at ? bytes : 0), 0)
  const mergedBytes = bytesAt(0) + (await engine.memtableBytes())
  // If the result overfills level 1, LevelDB at once merges one of its tables with those that have moved down.
  const nextBytes =
    mergedBytes > LEVEL_1_BYTES_MAX
      ? engine.tableBytes + Math.min(bytesAt(1), OVERLAPPED_TABLES_MAX * engine.tableBytes)
      : 0
  return availableBytes >= Math.max(mergedBytes, nextBytes) + REOPENING_MARGIN_BYTES ? availableBytes : undefined
}

/** Waits for the compactions of an engine that has just opened, if the disk has little room for them. */
export async function drainIfShort(engine: LevelKvStore, directory: string): Promise<void> {
  if (!engine.hasBacklog) return
  const neededBytes = AMPLE_RATIO * (await engine.pendingCompactionBytes(0, Number.POSITIVE_INFINITY))
  if (((await diskSpaceOf(directory))?.availableBytes ?? neededBytes) >= neededBytes) return
  await drain(engine)
}

export async function drain(engine: LevelKvStore): Promise<void> {
  for (let polls = 0; polls < BACKLOG.pollsMax && engine.hasBacklog; polls++) await sleep(BACKLOG.pollMs)
}

async function hasAllFiles(directory: string, manifest: Manifest, tables: readonly LiveTable[]): Promise<boolean> {
  for (const table of tables) {
    const stats = await fs.stat(path.join(directory, nameOf(table))).catch(() => undefined)
    if (stats?.size !== table.bytes) return false
  }
  return (await logNumbers(directory)).includes(manifest.logNumber)
}

/**
 * The tables from level 1 to the first empty level. Returns none if moving them is impossible, or would not shrink the
 * next merge of level 0.
 */
function tablesToMove(tables: readonly LiveTable[]): LiveTable[] {
  const levels = new Set(tables.map(({ level }) => level))
  let empty = 0
  while (levels.has(empty)) empty++
  return empty < LEVELS ? tables.filter(({ level = 0 }) => level > 0 && level < empty) : []
}
