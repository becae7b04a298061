/** Retention for `backup --keep`. A backup is deleted only in favour of newer backups of the same cluster. */
import { sharesId } from '../transfer/identity.ts'
import { backupsIn, type Complete, readBackup, removeBackup } from './folders.ts'
import { isEmptyBackup, type Manifest } from './manifest.ts'

export interface Pruned {
  readonly removed: number
  /** Backups that were left alone because they are not known to come from the same cluster. */
  readonly foreign: readonly string[]
}

/** Keeps `newest` and the `keep - 1` backups before it. Also deletes older unfinished backups. */
export async function prune(folder: string, newest: Complete, keep: number): Promise<Pruned> {
  const { finished, unfinished } = await backupsIn(folder)
  // `newest` comes first whatever its name, because the clock may have been set back.
  const own = [newest]
  const foreign: string[] = []
  const ids = new Set(newest.manifest.cluster)
  for (const backup of finished.filter((each) => each !== newest.backup).reverse()) {
    const older = await readBackup(backup)
    if (older === undefined || !isSameCluster(older.manifest, [...ids], newest.manifest.revision)) foreign.push(backup)
    else {
      own.push(older)
      // Stores are replaced over time, so each backup links the cluster to earlier ids.
      for (const id of older.manifest.cluster ?? []) ids.add(id)
    }
  }
  const lastWithData = own.find(({ manifest }) => !isEmptyBackup(manifest))
  const expired = own.slice(keep).filter((each) => each !== lastWithData)
  const removed = [...expired.map(({ backup }) => backup), ...unfinished.filter((backup) => backup < newest.backup)]
  for (const backup of removed) await removeBackup(backup)
  return { removed: removed.length, foreign }
}

function isSameCluster({ cluster = [], revision }: Manifest, ids: readonly string[], newestRevision: number): boolean {
  // A cluster before 0.3.0 reports no ids, but a new cluster's revisions start again from zero.
  return ids.length === 0 ? cluster.length === 0 && revision <= newestRevision : sharesId(cluster, ids)
}
