/** `flotilla backup DIR`: all keys as they are at one moment, in a new folder there. */

import type { Command } from 'commander'
import { type Complete, newestBackup } from '../../backup/folders.ts'
import { onInterruption } from '../../backup/interruption.ts'
import { bytesOf, isEmptyBackup, keysOf } from '../../backup/manifest.ts'
import { prune } from '../../backup/retention.ts'
import { parseInterval, runSchedule } from '../../backup/schedule.ts'
import { writeBackup } from '../../backup/write-backup.ts'
import { type Column, csvLine, parseWhole, type Session, shortBytes, UsageError, write } from '../../cli/index.ts'
import { lowerPriority } from '../../cli/low-priority.ts'
import { withRetries } from '../../cli/retry.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface BackupFlags {
  readonly rate: string
  readonly keep?: string
  readonly every?: string
  readonly incremental?: true
}

interface Saved {
  readonly backup: string
  readonly takenAt: string
  readonly keys: number
  /** What it adds to the disk. */
  readonly bytes: number
  /** Older ones that are deleted. */
  readonly removed: number
  /** Of an incremental one: keys that differ from the last full backup. */
  readonly changes?: number
}

const COLUMNS: readonly Column<Saved>[] = [
  { name: 'backup', value: (saved) => saved.backup },
  { name: 'takenAt', value: (saved) => saved.takenAt },
  { name: 'keys', value: (saved) => saved.keys },
  { name: 'bytes', value: (saved) => saved.bytes },
  { name: 'removed', value: (saved) => saved.removed },
]

const MIB = 1024 * 1024
const UNITS: Readonly<Record<string, number>> = { MiB: MIB, GiB: 1024 * MIB }
const KEPT_MAX = 10_000

export function addBackup(parent: Command, registry: Registry): void {
  parent
    .command('backup')
    .description('save all keys as they are at one moment')
    .argument('<dir>', 'where backups are kept; each gets a folder of its own there')
    .option('--rate <bytes>', 'read no more than this in a second, such as 100MiB', '32MiB')
    .option('--keep <n>', 'delete all but the newest n backups there, when this one is complete')
    .option('--every <interval>', 'keep running, and make a backup this often, such as 30m, 6h or 1d')
    .option('--incremental', 'store only what differs from the last full backup there')
    .addHelpText(
      'after',
      `${examples(
        'flotilla backup /var/backups/flotilla',
        'flotilla backup /var/backups/flotilla --keep 7',
        'flotilla backup /var/backups/flotilla --every 1h --incremental --keep 48',
        'flotilla restore /var/backups/flotilla -e http://elsewhere:8080',
      )}\n\nThe cluster serves on meanwhile. A backup that was killed goes on where it was when it is started again within a minute, and begins anew later.`,
    )
    .action((folder: string, flags: BackupFlags, command: Command) => {
      const bytesPerSecond = parseRate(flags.rate)
      const keep = flags.keep === undefined ? undefined : parseWhole('--keep', flags.keep, 1, KEPT_MAX)
      const everyMs = flags.every === undefined ? undefined : parseInterval(flags.every)
      // Who names a rate wants that one.
      const isPolite = command.getOptionValueSource('rate') === 'default'
      const isIncremental = flags.incremental === true
      const work = async (session: Session): Promise<void> => {
        lowerPriority()
        const stopped =
          everyMs === undefined ? `the backup to ${folder} is interrupted` : `backups to ${folder} are stopped`
        const interrupted = onInterruption(session.context, stopped)
        let count = 0
        const save = async (): Promise<number> => {
          const made = await writeBackup(session, { folder, bytesPerSecond, isPolite, isIncremental, interrupted })
          if (isEmptyBackup(made.manifest))
            await write(session.context.stderr, `warning: the cluster has no keys, so ${made.backup} is empty\n`)
          await report(
            session,
            made,
            keep === undefined ? 0 : await removeOld(session, folder, made, keep),
            count++ === 0,
          )
          return Date.parse(made.manifest.takenAt)
        }
        if (everyMs === undefined) await save()
        else {
          const newest = await newestBackup(folder)
          // A wrong address or token shows now, and not when the next backup is due.
          await withRetries(session, (untilMs) => session.getJson('/kv?limit=1&keys_only=true', untilMs))
          await runSchedule(session.context, {
            everyMs,
            lastMs: newest && Date.parse(newest.manifest.takenAt),
            interrupted,
            save,
          })
        }
      }
      return withSession(registry, command, work, everyMs === undefined ? 'json' : 'ndjson')
    })
}

function report(session: Session, { backup, manifest }: Complete, removed: number, isFirst: boolean): Promise<void> {
  const { takenAt, keys, files, changes } = manifest
  const bytes = bytesOf(changes ?? files)
  const saved: Saved = { backup, takenAt, keys, bytes, removed, ...(changes && { changes: keysOf(changes) }) }
  if (session.format === 'csv' && !isFirst) return write(session.context.stdout, `${csvLine(saved, COLUMNS)}\n`)
  const size = changes === undefined ? shortBytes(bytes) : `${saved.changes} changed, ${shortBytes(bytes)}`
  const sentence = `saved ${keys} keys of ${takenAt} to ${backup} (${size})`
  return session.print({
    document: saved,
    items: [saved],
    columns: COLUMNS,
    table: () => sentence,
    raw: `${sentence}\n`,
  })
}

function parseRate(text: string): number {
  const [, number = '', unit = ''] = /^([1-9][0-9]{0,5})(MiB|GiB)$/.exec(text) ?? []
  if (number !== '') return Number(number) * (UNITS[unit] ?? MIB)
  throw new UsageError(`--rate ${JSON.stringify(text)} is no number of bytes such as 32MiB or 1GiB`)
}

/** Returns the number of deleted backups. */
async function removeOld({ context }: Session, folder: string, made: Complete, keep: number): Promise<number> {
  const { removed, foreign } = await prune(folder, made, keep)
  if (foreign.length > 0) {
    const kept = `${foreign.length} backups of another or unidentified cluster, such as ${foreign[0]}`
    await write(context.stderr, `warning: --keep does not delete ${kept}\n`)
  }
  return removed
}
