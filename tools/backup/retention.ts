/**
 * Retention for `backup --keep`. A backup is deleted only in favour of a complete backup of the same cluster with a
 * higher sequence number. Concurrent writers therefore never delete each other's backups, even without a lease.
 */

import { CliError, EXIT } from '../cli/index.ts'
import { sharesId } from '../transfer/identity.ts'
import { type Backups, backupsIn, type Complete, removeBackup } from './folders.ts'
import { isEmptyBackup } from './manifest.ts'
import type { Storage } from './storage/storage.ts'

export interface Pruned {
  readonly removed: number
  /** Backups that were left alone because they are not known to come from the same cluster. */
  readonly foreign: readonly string[]
}

/** Keeps `newest` and the `keep - 1` backups before it, and the full backups that these refer to. */
export async function prune(folder: Storage, newest: Complete, keep: number): Promise<Pruned> {
  const backups = await backupsIn(folder)
  if (!backups.finished.some(({ backup }) => backup.name === newest.backup.name))
    throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', `another process has deleted ${newest.backup.location}`)
  const { removable, foreign } = planRetention(backups, newest, keep)
  for (const { backup } of removable) await removeBackup(backup)
  return { removed: removable.length, foreign }
}

/** Returns the backups that `prune` deletes, in the order of deletion. */
export function planRetention(
  { finished, unreadable, unfinished }: Backups,
  newest: Complete,
  keep: number,
): { readonly removable: readonly Complete[]; readonly foreign: readonly string[] } {
  // Abandoned backups were deleted before this one began, so another writer is active. It may need any backup as its base.
  if (unfinished.length > 0) return { removable: [], foreign: [] }
  const earlier = finished.filter(({ manifest }) => (manifest.sequence ?? 0) < (newest.manifest.sequence ?? 0))
  const own = [newest]
  const foreign = unreadable.map(({ backup }) => backup.location)
  const ids = new Set(newest.manifest.cluster)
  for (const older of earlier.reverse()) {
    if (!sharesId(older.manifest.cluster ?? [], [...ids])) foreign.push(older.backup.location)
    else {
      own.push(older)
      // Stores are replaced over time, so each backup links the cluster to earlier ids.
      for (const id of older.manifest.cluster ?? []) ids.add(id)
    }
  }
  const lastWithData = own.find(({ manifest }) => !isEmptyBackup(manifest))
  const expired = new Set(own.slice(keep).filter((each) => each !== lastWithData))
  const retainedFiles = finished.flatMap((each) => (expired.has(each) ? [] : each.manifest.files))
  const needed = new Set(retainedFiles.map(({ name }) => /^\.\.\/([^/]+)/.exec(name)?.[1]))
  // Newest first, so that an interruption leaves no incremental backup without its base.
  return { removable: [...expired].filter(({ backup }) => !needed.has(backup.name)), foreign }
}
