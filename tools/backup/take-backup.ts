/** One run of `flotilla backup`: it verifies the folder's owner, takes the lease, writes a backup and prunes the others. */
import { type Session, write } from '../cli/index.ts'
import { isTakeover } from './folder-owner.ts'
import type { Complete } from './folders.ts'
import { explainFullFolder, isVolumeFull, planRoom } from './full-volume.ts'
import type { Claimant } from './lease.ts'
import { prune } from './retention.ts'
import { type BackupOptions, leaseFolder, writeBackup } from './write-backup.ts'

interface RunOptions extends BackupOptions {
  readonly claimant: Claimant
  readonly keep: number | undefined
  /** Repeats this run, except for `--keep`. */
  readonly command: string
}

export interface Taken extends Complete {
  /** The number of older backups that were deleted. */
  readonly removed: number
}

export async function takeBackup(session: Session, options: RunOptions): Promise<Taken> {
  const { folder, owner, command } = options
  const resumeCommand = options.keep === undefined ? command : `${command} --keep ${options.keep}`
  const cluster = await owner.verify(session)
  const mayDelete = !(await isTakeover(folder, cluster))
  const keep = mayDelete ? options.keep : undefined
  if (keep !== options.keep)
    await write(
      session.context.stderr,
      'warning: --keep applies from the next backup, because this one adopts the folder\n',
    )
  for (let removed = 0; ;) {
    try {
      const taken = await writeAndPrune(session, { ...options, keep, resumeCommand })
      if (await folder.volume?.isNearlyFull(folder.location)) {
        const advice = 'a store on the same disk may reject writes. Enlarge it, or lower --keep'
        await write(session.context.stderr, `warning: the volume of ${folder.location} is nearly full, so ${advice}\n`)
      }
      return { ...taken, removed: removed + taken.removed }
    } catch (error) {
      if (!isVolumeFull(error)) throw error
      const room = mayDelete ? await planRoom(session, options, cluster.ids) : ({ kind: 'adopting' } as const)
      const mayHelp = room.kind === 'prune' && keep !== undefined && keep <= room.keepMax && removed === 0
      removed = mayHelp ? (await prune(folder, room.newest, keep)).removed : 0
      if (removed === 0) throw await explainFullFolder(error, folder, room, command)
      const action = `deleted ${backupCount(removed)} beyond --keep ${keep}, and restarting the backup`
      await write(session.context.stderr, `warning: the volume is full; ${action}\n`)
    }
  }
}

function backupCount(count: number): string {
  return `${count} ${count === 1 ? 'backup' : 'backups'}`
}

async function writeAndPrune(session: Session, options: RunOptions): Promise<Taken> {
  const { folder, claimant, keep } = options
  const lease = await leaseFolder(session, folder, claimant)
  try {
    const made = await writeBackup(session, options, lease)
    await lease.verify()
    if (keep === undefined) return { ...made, removed: 0 }
    const { removed, foreign } = await prune(folder, made, keep)
    if (foreign.length > 0) {
      const kept = `${backupCount(foreign.length)} of another or unidentified cluster, such as ${foreign[0]}`
      await write(session.context.stderr, `warning: --keep does not delete ${kept}\n`)
    }
    // A successor may have pruned this backup.
    await lease.verify()
    return { ...made, removed }
  } finally {
    await lease.release()
  }
}
