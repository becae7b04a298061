/**
 * Finds the last restore point that has keys, without replaying every point. It reads the log backwards, up to a point
 * that may have added a key. After that point the keys only decrease, so a binary search applies.
 */
import { present } from '../../../src/base/index.ts'
import { isClientKey } from '../../transfer/keys.ts'
import type { Log, Point, PointName } from '../log/log.ts'
import { bytesOf, readManifest } from '../manifest.ts'
import { readIntactFile } from '../record-file.ts'
import { readAhead } from '../storage/read-ahead.ts'
import { addSegments, withLog } from './contents.ts'
import { chunksOf, partitionsOf } from './partitions.ts'
import type { Selection } from './selection.ts'
import { SortedChanges } from './sorted-changes.ts'

/** With these limits, a mistyped prefix does not download the whole log. */
const POINTS_MAX = 20_000
const SEGMENT_BYTES_MAX = 256 * 1024 * 1024

/** `points` are in sequence. Rejects with CliError if a file is unreadable. */
export async function lastPopulatedPoint(
  log: Log,
  points: readonly PointName[],
  selection: Selection,
): Promise<Point | undefined> {
  const searched = points.slice(-POINTS_MAX).reverse()
  const read = async ({ name }: PointName) => (await log.read(name)) ?? Promise.reject(log.unreadable(name))
  /** Newest first. Of consecutive points with the same keys, only the last is a candidate. */
  const candidates: Point[] = []
  let isCandidate = true
  let bytes = 0
  for await (const point of readAhead(searched, read)) {
    if (isCandidate) candidates.push(point)
    bytes += bytesOf(point.segments)
    const isLast = bytes > SEGMENT_BYTES_MAX || point.name === searched.at(-1)?.name
    const effect = isLast || point.isFirst ? 'may-add' : await effectOf(log, point, selection)
    isCandidate = effect !== 'none'
    if (effect !== 'may-add') continue
    const found = await bisect(log, candidates.splice(0), selection)
    if (found !== undefined || isLast) return found
  }
  return undefined
}

async function effectOf(log: Log, point: Point, selection: Selection): Promise<'none' | 'deletes' | 'may-add'> {
  const sorted = new SortedChanges()
  try {
    await addSegments(sorted, log, point.segments, selection)
    let hasDeletes = false
    for await (const { kind, key } of sorted.read()) {
      if (!isClientKey(key)) continue
      if (kind === 'put') return 'may-add'
      hasDeletes ||= kind === 'delete'
    }
    return hasDeletes ? 'deletes' : 'none'
  } finally {
    await sorted.close()
  }
}

/** Returns the first candidate with keys. The empty ones must precede all others. */
async function bisect(log: Log, candidates: readonly Point[], selection: Selection): Promise<Point | undefined> {
  let [low, high] = [0, candidates.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (await hasKeys(log, present(candidates[middle], 'a candidate point'), selection)) high = middle
    else low = middle + 1
  }
  return candidates[low]
}

async function hasKeys(log: Log, point: Point, selection: Selection): Promise<boolean> {
  const backup = log.bases.at(point.base.name)
  const base = partitionsOf(backup, selection.filesOf((await readManifest(backup)).files), undefined, readIntactFile)
  const sorted = new SortedChanges()
  try {
    const { done } = await selection.apply(chunksOf(await withLog(base, { log, point }, selection, sorted))).next()
    return done !== true
  } finally {
    await sorted.close()
  }
}
