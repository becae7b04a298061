/** Retention for `backup --continuous --retain`. */
import { backupsIn, removeBackup } from '../folders.ts'
import { requestAll } from '../storage/read-ahead.ts'
import { type Log, type PointName, sequenceOf } from './log.ts'

/** Keeps everything that a restore to `cutoffMs` or later needs. Returns the number of points that expired. */
export async function pruneLog(log: Log, cutoffMs: number, retainMs: number): Promise<number> {
  const { restorable } = await log.list()
  const recent = restorable.findIndex(({ timeMs }) => timeMs > cutoffMs)
  // The last point before the cutoff holds the state at the cutoff.
  const oldest =
    restorable[Math.min(recent === -1 ? restorable.length : recent, await countOld(log, restorable, retainMs)) - 1]
  if (oldest === undefined) return 0
  // Several points have one sequence number if a writer lost a reply or was replaced.
  const branches = restorable.filter(({ sequence }) => sequence === oldest.sequence)
  const bases = (await requestAll(branches, ({ name }) => log.read(name))).flatMap((point) => point?.base ?? [])
  if (bases.length < branches.length) return 0
  const expired = restorable.filter(({ sequence }) => sequence < oldest.sequence).length
  // Hide the points first, so that an interruption never leaves a listed point without its files.
  if (expired > 0) await log.retainFrom(oldest.sequence)
  const { finished } = await backupsIn(log.bases)
  const needed = finished.findIndex(({ backup }) => bases.some(({ name }) => name === backup.name))
  for (const { backup } of finished.slice(0, Math.max(0, needed))) await removeBackup(backup)
  const lastUnneeded = Math.min(...bases.map(({ after }) => after))
  for (const folder of [log.segments, log.points]) {
    const names = (await folder.list()).filter((name) => sequenceOf(name) <= lastUnneeded)
    await requestAll(names, (name) => folder.remove(name))
  }
  return expired
}

/** Counts the points that are old by the cluster's time too, so that a jump of the writer's clock deletes nothing. */
async function countOld(log: Log, points: readonly PointName[], retainMs: number): Promise<number> {
  const clockOf = async (point: PointName | undefined) => point && (await log.read(point.name))?.clockMs
  const newestMs = await clockOf(points.at(-1))
  if (newestMs === undefined) return points.length
  let [low, high] = [0, points.length - 1]
  while (low < high) {
    const middle = (low + high) >>> 1
    // A recovery can set the cluster's time back.
    if (Math.abs(newestMs - ((await clockOf(points[middle])) ?? newestMs)) >= retainMs) low = middle + 1
    else high = middle
  }
  return low
}
