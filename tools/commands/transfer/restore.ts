/** `flotilla restore DIR`: restores a backup into a cluster with any number of stores and shards. */

import type { Command } from 'commander'
import { backupsIn, type Complete, chooseBackup, readBackup } from '../../backup/folders.ts'
import { isEmptyBackup, readManifest } from '../../backup/manifest.ts'
import { type Restored, restoreBackup } from '../../backup/restore-backup.ts'
import { CliError, type Column, EXIT, type Session, write } from '../../cli/index.ts'
import { CONCURRENCY_DEFAULT, parseConcurrency } from '../../transfer/bulk/parallel.ts'
import { isReplaced } from '../../transfer/identity.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface RestoreFlags {
  readonly concurrency: string
  readonly resume?: true
  readonly overwrite?: true
  readonly salvage?: true
}

type Result = Restored & { readonly backup: string; readonly takenAt: string }

const COLUMNS: readonly Column<Result>[] = [
  { name: 'backup', value: (result) => result.backup },
  { name: 'takenAt', value: (result) => result.takenAt },
  { name: 'keys', value: (result) => result.keys },
  { name: 'lost', value: (result) => result.lost },
  { name: 'different', value: (result) => result.different },
]

export function addRestore(parent: Command, registry: Registry): void {
  parent
    .command('restore')
    .description('restore a backup into a cluster')
    .argument('<dir>', 'a backup, or a directory of backups (restores the newest)')
    .option('--resume', 'resume an interrupted restore')
    .option('--overwrite', 'allow a non-empty cluster: overwrite keys that are in the backup, and keep the others')
    .option('--salvage', 'restore the readable parts of a corrupt backup')
    .option('--concurrency <n>', 'files restored in parallel', CONCURRENCY_DEFAULT)
    .addHelpText(
      'after',
      `${examples(
        'flotilla restore /var/backups/flotilla',
        'flotilla restore /var/backups/flotilla/20260131T030000Z --resume',
      )}\n\nThe backup is verified before the first write, and compared with the cluster afterwards. Stop other writers during a restore.`,
    )
    .action((folder: string, flags: RestoreFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const concurrency = parseConcurrency(flags.concurrency)
        const backup = await chooseBackup(folder)
        const manifest = await readManifest(backup)
        await warnAboutChoice(session, folder, { backup, manifest })
        const restored = await restoreBackup(session, {
          backup,
          manifest,
          concurrency,
          isResumed: flags.resume === true,
          mayOverwrite: flags.overwrite === true,
          isSalvage: flags.salvage === true,
        })
        const result: Result = { backup, takenAt: manifest.takenAt, ...restored }
        const { keys, lost, different } = restored
        const sentence = `restored ${keys} keys as of ${manifest.takenAt}${lost === 0 ? '' : `; ${lost} were corrupt and could not be restored`}`
        await session.print({
          document: result,
          items: [result],
          columns: COLUMNS,
          table: () => sentence,
          raw: `${sentence}\n`,
        })
        if (different === 0) return
        const message = `${different} keys differ from the backup, because another client wrote to them during the restore`
        throw new CliError(EXIT.failed, 'PRECONDITION_FAILED', message, ['flotilla watch'])
      }),
    )
}

/** The newest backup is the wrong choice if it was taken after the cluster had been emptied or bootstrapped again. */
async function warnAboutChoice({ context }: Session, folder: string, { backup, manifest }: Complete): Promise<void> {
  const isEmpty = isEmptyBackup(manifest)
  if (isEmpty) await write(context.stderr, `warning: ${backup} is empty, so no keys will be restored\n`)
  for (const other of (await backupsIn(folder)).finished.toReversed()) {
    const older = (await readBackup(other))?.manifest
    if (older === undefined || isEmptyBackup(older)) continue
    const isForeign = isReplaced({ ids: older.cluster ?? [] }, { ids: manifest.cluster ?? [] })
    if (!isEmpty && !isForeign) continue
    const origin = isForeign ? ' from a different cluster' : ''
    return await write(
      context.stderr,
      `warning: ${other} has ${older.keys} keys${origin}; name it to restore it instead\n`,
    )
  }
}
