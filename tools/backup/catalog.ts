/** Lists the backups and restore points of a repository, and chooses the one to restore. */
import { CliError, EXIT, shellPath } from '../cli/index.ts'
import { type Backups, backupsIn, type Complete, compareNames, compareRevisions, UNFINISHED } from './folders.ts'
import { gapsOf, Log, type Point, type PointName, timeOf } from './log/log.ts'
import { MANIFEST, readManifest } from './manifest.ts'
import type { Storage } from './storage/storage.ts'

export interface Catalog extends Backups {
  readonly repository: Storage
  readonly log: Log
  readonly points: readonly PointName[]
}

/** A backup, or a restore point together with its base. */
export interface Source extends Complete {
  /** The location to name in a command. */
  readonly location: string
  readonly takenAt: string
  readonly replay?: { readonly log: Log; readonly point: Point }
}

/** A single backup counts as a repository with that backup. Rejects with CliError if there is nothing to restore. */
export async function readCatalog(repository: Storage): Promise<Catalog> {
  const log = new Log(repository)
  const names = await repository.list()
  if (names.includes(MANIFEST)) {
    const finished = [{ backup: repository, manifest: await readManifest(repository) }]
    return { repository, log, finished, unreadable: [], unfinished: [], points: [] }
  }
  const backups = await backupsIn(repository)
  const points = (await log.list()).restorable
  if (backups.finished.length + backups.unreadable.length + points.length > 0)
    return { repository, log, points, ...backups }
  const isUnfinished = backups.unfinished.length > 0 || names.includes(UNFINISHED) || names.includes(log.folder.name)
  const message = `${repository.location} contains ${isUnfinished ? 'only an unfinished' : 'no'} backup`
  if (repository.name === log.folder.name && names.length > 0)
    throw new CliError(
      EXIT.notFound,
      'INVALID_ARGUMENT',
      message,
      [],
      'for a continuous backup, name the parent folder',
    )
  throw new CliError(EXIT.notFound, 'INVALID_ARGUMENT', message, [`flotilla backup ${shellPath(repository.location)}`])
}

/** Chooses the newest backup or point that is not later than `atMs`. Rejects with CliError if the time is in a gap that has no earlier backup. */
export async function chooseSource(catalog: Catalog, atMs = Number.POSITIVE_INFINITY): Promise<Source> {
  const { repository, log, finished, points } = catalog
  const complete = newestUpTo(finished, atMs, ({ manifest }) => Date.parse(manifest.takenAt))
  const completeMs = Date.parse(complete?.manifest.takenAt ?? '')
  const named = newestUpTo(points, atMs, ({ timeMs }) => timeMs)
  const gap = gapsOf(points).find(({ from }) => from === named && from.timeMs < atMs)
  if (gap !== undefined && !(completeMs > gap.from.timeMs))
    throw noPoint(
      catalog,
      atMs,
      `is in a gap; the nearest restore points are ${timeOf(gap.from)} and ${timeOf(gap.to)}`,
    )
  if (gap === undefined && named !== undefined && completeMs !== atMs) {
    const point = await log.read(named.name)
    if (point === undefined) throw log.unreadable(named.name)
    const isNewer =
      complete === undefined || (compareRevisions(point, complete.manifest) || point.timeMs - completeMs) > 0
    if (isNewer || point.timeMs === atMs) {
      const backup = log.bases.at(point.base.name)
      const manifest = await readManifest(backup)
      return { location: repository.location, takenAt: timeOf(point), backup, manifest, replay: { log, point } }
    }
  }
  // Never fall back silently from a newest backup that is corrupt.
  const unreadable = catalog.unreadable.findLast(
    ({ backup }) => compareNames(backup.name, complete?.backup.name ?? '') > 0,
  )
  if (unreadable !== undefined && (complete === undefined || !Number.isFinite(atMs))) throw unreadable.error
  if (complete !== undefined)
    return { ...complete, location: complete.backup.location, takenAt: complete.manifest.takenAt }
  const [oldest] = [...finished.map(({ manifest }) => manifest.takenAt), ...points.map(timeOf)].sort()
  throw noPoint(catalog, atMs, `is before the oldest restore point, ${oldest}`)
}

/** An exact match wins, so that every listed time stays selectable after the clock was set back. */
function newestUpTo<Item>(items: readonly Item[], atMs: number, msOf: (item: Item) => number): Item | undefined {
  return items.findLast((item) => msOf(item) === atMs) ?? items.findLast((item) => msOf(item) < atMs)
}

function noPoint({ repository }: Catalog, timeMs: number, reason: string): CliError {
  const next = `flotilla backup-list ${shellPath(repository.location)}`
  return new CliError(EXIT.notFound, 'INVALID_ARGUMENT', `${timeOf({ timeMs })} ${reason}`, [next])
}
