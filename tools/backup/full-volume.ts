/**
 * What follows a backup that has filled its volume, once its own files are deleted.
 *
 * Retention normally runs after a successful backup, so a lower `--keep` could never make room. It is therefore also applied
 * to the existing backups, but only after the newest with keys has been verified. That leaves as many as `--keep` asks for.
 * If there is still no room, the error lists what remains.
 */
import { CliError, type Session, shellWord, shortBytes, write } from '../cli/index.ts'
import { readCatalog } from './catalog.ts'
import { backupsIn, backupsOf } from './folders.ts'
import { Log } from './log/log.ts'
import { bytesOf, isEmptyBackup } from './manifest.ts'
import { prune } from './retention.ts'
import { isStorageFull, type Storage } from './storage/storage.ts'
import { verifyRepository } from './verify-repository.ts'

const LISTED_MAX = 10

/** A backup has failed on a full volume. On a store's own disk, the cause may be a lost snapshot or a stopped store. */
export class VolumeFilled extends CliError {
  constructor({ exitCode, code, message, hint, reason }: CliError) {
    super(exitCode, code, message, [], hint, reason)
  }
}

export function isVolumeFull(error: unknown): error is CliError {
  return error instanceof VolumeFilled || isStorageFull(error)
}

/** Deletes all but the newest `keep` backups of the cluster with these ids. Returns the number of deleted backups. */
export async function makeRoom(
  session: Session,
  folder: Storage,
  ids: readonly string[],
  keep: number,
): Promise<number> {
  const own = await backupsOf(folder, ids)
  const newest = own.at(-1)
  if (newest === undefined || own.length <= keep) return 0
  const { backup } = own.findLast(({ manifest }) => !isEmptyBackup(manifest)) ?? newest
  const { ok, problems } = await verifyRepository(await readCatalog(backup))
  if (ok) return (await prune(folder, newest, keep)).removed
  await write(session.context.stderr, `warning: no backup is deleted to make room, because ${problems[0]}\n`)
  return 0
}

/** Adds advice to the error of a backup. `command` repeats it, without `--keep`. */
export async function explainFullFolder(
  error: CliError,
  folder: Storage,
  ids: readonly string[],
  command: string,
): Promise<CliError> {
  const fewer = (await backupsOf(folder, ids)).length - 1
  if (fewer < 1)
    return await explain(error, folder, 'Enlarge the volume or use another; the last backup is never deleted')
  const next = `${command} --keep ${fewer}    deletes the oldest backup to make room`
  return await explain(error, folder, 'Enlarge the volume or lower --keep; a new backup needs room beside those kept', [
    next,
  ])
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
  const listed = remaining
    .slice(-LISTED_MAX)
    .map(({ backup, manifest: { files, changes } }) => `${backup.name} (${shortBytes(bytesOf(changes ?? files))})`)
  if (remaining.length > LISTED_MAX) listed.unshift(`${remaining.length - LISTED_MAX} more`)
  const hint = `the volume of ${location} is full, or nearly so. Remaining backups: ${listed.join(', ') || 'none'}. ${advice}`
  const list = remaining.length === 0 ? [] : [`flotilla backup-list ${shellWord(location)}`]
  return new CliError(error.exitCode, error.code, error.message, [...next, ...list], hint, error.reason)
}
