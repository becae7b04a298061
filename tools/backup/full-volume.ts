/**
 * What follows a backup that has filled its volume, once its own files are deleted.
 *
 * Retention normally runs after a successful backup, so a lower `--keep` could never make room. It is therefore also applied
 * to the existing backups, but only if that can plausibly make the new one fit, and after the newest with keys has been
 * verified. That leaves as many as `--keep` asks for. If there is still no room, the error lists what remains.
 */
import { stat } from 'node:fs/promises'
import { CliError, type Session, shellPath, shortBytes } from '../cli/index.ts'
import { estimateBytes } from '../cli/shard-ranges.ts'
import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { chooseBase } from './base.ts'
import { readCatalog } from './catalog.ts'
import { backupsIn, backupsOf, type Complete } from './folders.ts'
import { Log } from './log/log.ts'
import { bytesOf, isEmptyBackup, MANIFEST, type Manifest } from './manifest.ts'
import { planRetention } from './retention.ts'
import { isStorageFull, type Storage } from './storage/storage.ts'
import { verifyRepository } from './verify-repository.ts'

const LISTED_MAX = 10
/** The shards' sizes are rough, and an overestimate must not keep `--keep` from making room. */
const ESTIMATE_SHARE = 0.8
/** The size of an incremental backup is unknown, but a retry with less than this much more room would hardly succeed. */
const INCREMENTAL_ROOM_FACTOR = 1.1
/** The unit of `Stats.blocks`. */
const BLOCK_BYTES = 512

/** A backup has lost its snapshot after it had nearly filled a store's disk. */
export class VolumeFilled extends CliError {
  constructor({ exitCode, code, message, hint, reason }: CliError) {
    super(exitCode, code, message, [], hint, reason)
  }
}

export function isVolumeFull(error: unknown): error is CliError {
  return error instanceof VolumeFilled || isStorageFull(error)
}

interface FailedBackup {
  readonly folder: Storage
  readonly format: FileFormat
  readonly isIncremental: boolean
}

/** Whether older backups may be deleted to make room. `problem` is a defect of the backup that would have to remain. */
type RoomPlan =
  | { readonly kind: 'prune'; readonly newest: Complete; readonly keepMax: number }
  | { readonly kind: 'corrupt'; readonly problem: string }
  | { readonly kind: 'insufficient' | 'adopting' }

/** Both the deletion and the advice follow this plan, so that no `--keep` is suggested that would then be refused. */
export async function planRoom(session: Session, failed: FailedBackup, ids: readonly string[]): Promise<RoomPlan> {
  const own = await backupsOf(failed.folder, ids)
  const keepMax = await mostToKeep(session, failed, own)
  const newest = own.at(-1)
  if (newest === undefined || keepMax === 0) return { kind: 'insufficient' }
  const { backup } = own.findLast(({ manifest }) => !isEmptyBackup(manifest)) ?? newest
  const [problem] = (await verifyRepository(await readCatalog(backup))).problems
  return problem === undefined ? { kind: 'prune', newest, keepMax } : { kind: 'corrupt', problem }
}

/** Returns the highest `--keep` that plausibly makes room for the backup that has just failed, or 0 if none does. */
async function mostToKeep(
  session: Session,
  { folder, format, isIncremental }: FailedBackup,
  own: readonly Complete[],
): Promise<number> {
  const { volume, location } = folder
  const shortfallBytes = volume?.takeShortfall() ?? 0
  const newest = own.at(-1)
  if (newest === undefined) return 0
  const space = await volume?.measure(location)
  if (space === undefined) return own.length - 1
  const hasBase = isIncremental && (await chooseBase(folder, format, newest.manifest.cluster ?? [])) !== undefined
  const expectedBytes = hasBase
    ? INCREMENTAL_ROOM_FACTOR * Math.max(0, space.roomBytes)
    : await estimateBackup(session, newest.manifest)
  const neededBytes = Math.max(1, shortfallBytes, expectedBytes - space.roomBytes)
  const backups = await backupsIn(folder)
  let [enough, tooMany] = [0, own.length]
  while (tooMany - enough > 1) {
    const keep = (enough + tooMany) >> 1
    if ((await freedBy(planRetention(backups, newest, keep).removable)) >= neededBytes) enough = keep
    else tooMany = keep
  }
  return enough
}

/** Returns a low estimate of the size of a full backup that compresses like an earlier one. */
async function estimateBackup(session: Session, { files }: Manifest): Promise<number> {
  const rawBytes = files.reduce((sum, file) => sum + (file.rawBytes ?? 0), 0)
  const ratio = rawBytes === 0 ? 0 : Math.min(1, bytesOf(files) / rawBytes)
  return ESTIMATE_SHARE * ratio * ((await estimateBytes(session)) ?? 0)
}

/** Returns the space of the data that deleting these local backups frees. A shared file is freed only with its last link. */
async function freedBy(backups: readonly Complete[]): Promise<number> {
  const links = new Map<number, number>()
  let bytes = 0
  for (const { backup } of backups)
    for (const name of await backup.list()) {
      if (name === MANIFEST) continue
      // A file that cannot be examined counts as freeing nothing.
      const file = await stat(backup.at(name).location).catch(() => undefined)
      if (file === undefined) continue
      const count = (links.get(file.ino) ?? 0) + 1
      links.set(file.ino, count)
      if (count >= file.nlink) bytes += file.blocks * BLOCK_BYTES
    }
  return bytes
}

/** Adds advice to the error of a backup. `command` repeats the backup, without `--keep`. */
export function explainFullFolder(
  error: CliError,
  folder: Storage,
  room: RoomPlan,
  command: string,
): Promise<CliError> {
  switch (room.kind) {
    case 'insufficient':
      return explain(error, folder, 'Enlarge the volume or use another; deleting older backups would not free enough')
    case 'adopting':
      return explain(
        error,
        folder,
        'Enlarge the volume, or delete backups by hand; a run that adopts a folder deletes none',
      )
    case 'corrupt': {
      const advice = `No backup is deleted to make room, because ${room.problem}. Delete the corrupt backups, or enlarge the volume`
      const next = `flotilla backup-verify ${shellPath(folder.location)}    finds the corrupt backups`
      return explain(error, folder, advice, [next])
    }
    case 'prune': {
      const advice = 'Enlarge the volume or lower --keep; a new backup needs room beside those kept'
      return explain(error, folder, advice, [`${command} --keep ${room.keepMax}    deletes older backups to make room`])
    }
  }
}

export function explainFullLog(error: CliError, repository: Storage): Promise<CliError> {
  return explain(error, repository, 'Enlarge the volume, or free some space and restart with a shorter --retain')
}

async function explain(
  error: CliError,
  repository: Storage,
  advice: string,
  next: readonly string[] = [],
): Promise<CliError> {
  const { location } = repository
  const { finished } = await backupsIn(repository)
  const remaining = [...finished, ...(await backupsIn(new Log(repository).bases)).finished]
  const listed = remaining.slice(-LISTED_MAX).map(({ backup, manifest: { files, changes } }) => {
    const size = shortBytes(bytesOf(files) + bytesOf(changes ?? []))
    return `${backup.name} (${size}${changes === undefined ? '' : ' with its shared base'})`
  })
  if (remaining.length > LISTED_MAX) listed.unshift(`${remaining.length - LISTED_MAX} more`)
  const hint = `the volume of ${location} is full, or nearly so. Remaining backups: ${listed.join(', ') || 'none'}. ${advice}`
  const list = remaining.length === 0 ? [] : [`flotilla backup-list ${shellPath(location)}`]
  return new CliError(error.exitCode, error.code, error.message, [...next, ...list], hint, error.reason)
}
