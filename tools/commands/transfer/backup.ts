/** `flotilla backup DIR`: writes a point-in-time backup to a new subdirectory. */

import { readdirSync } from 'node:fs'
import { constants, setPriority } from 'node:os'
import type { Command } from 'commander'
import { newestBackup } from '../../backup/folders.ts'
import { onInterruption } from '../../backup/interruption.ts'
import { bytesOf, isEmptyBackup, keysOf } from '../../backup/manifest.ts'
import { parseInterval, runSchedule } from '../../backup/schedule.ts'
import { openStorage } from '../../backup/storage/open-storage.ts'
import type { Taken } from '../../backup/take-backup.ts'
import {
  type Column,
  csvLine,
  parseWhole,
  type Session,
  shellOption,
  shellPath,
  shortBytes,
  UsageError,
  write,
} from '../../cli/index.ts'
import { CONCURRENCY_DEFAULT, parseConcurrency } from '../../transfer/bulk/parallel.ts'
import type { FileFormat } from '../../transfer/bulk/read-chunks.ts'
import { matchesName } from '../../transfer/identity.ts'
import { scanPages } from '../../transfer/scan.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { type ContinuousFlags, continuousBackup } from './backup-continuous.ts'

interface BackupFlags extends ContinuousFlags {
  readonly rate?: string
  readonly format: string
  readonly concurrency: string
  readonly keep?: string
  readonly every?: string
  readonly incremental?: true
  readonly report?: string | true
}

interface Saved {
  readonly backup: string
  readonly takenAt: string
  readonly keys: number
  /** Additional disk space used. */
  readonly bytes: number
  /** Number of older backups deleted. */
  readonly removed: number
  /** For an incremental backup, the number of keys changed since the last full backup. */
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
/** A backup must become overdue well before its report expires. */
const REPORT_DAYS_MAX = 7

export function addBackup(parent: Command, registry: Registry): void {
  parent
    .command('backup')
    .description('create a point-in-time backup')
    .argument('<dir>', 'a directory or s3://BUCKET/PREFIX; each backup gets its own subdirectory')
    .option('--rate <bytes>', 'maximum bytes read per second, such as 100MiB (default: adapt to the load)')
    .option('--format <format>', 'ndjson, or binary, which is faster', 'ndjson')
    .option('--concurrency <n>', 'key ranges copied in parallel', CONCURRENCY_DEFAULT)
    .option('--keep <n>', 'after a successful backup, delete all but the newest n')
    .option('--every <interval>', 'keep running and back up at this interval, such as 30m, 6h or 1d')
    .option('--incremental', 'store only the changes since the last full backup')
    .option(
      '--report [interval]',
      'let status warn if the next backup is overdue (default interval: that of --every)',
      requireInterval,
    )
    .option(
      '--adopt <name>',
      'take the location over from this name: the former name of the cluster, or that of its copy',
    )
    .option('--continuous', 'keep running, store every change, and publish restore points')
    .option('--interval <interval>', 'with --continuous: the time between restore points (default: 10s)')
    .option('--retain <interval>', 'with --continuous: how long restore points are kept (default: 7d)')
    .addHelpText(
      'after',
      `${examples(
        'flotilla backup /var/backups/flotilla',
        'flotilla backup /var/backups/flotilla --keep 7 --report 1d',
        'flotilla backup /var/backups/flotilla --every 1h --incremental --keep 48 --report',
        'flotilla backup s3://bucket/prod --continuous --interval 10s --retain 7d',
        'flotilla restore /var/backups/flotilla -e http://elsewhere:8080',
      )}\n\nThe cluster stays available during a backup. A killed backup resumes if it is restarted within a minute; otherwise it starts over.`,
    )
    .action((location: string, flags: BackupFlags, command: Command) => {
      const work =
        continuousBackup(location, flags, copyOptionsOf(flags)) ??
        snapshotBackup(location, flags, commandOf(location, command))
      return withSession(registry, command, work, (flags.continuous ?? flags.every) === undefined ? 'json' : 'ndjson')
    })
}

/** `--report` takes the next word, even if that was meant as the directory. */
function requireInterval(text: string): string {
  if (/^[0-9]+[a-z]*$/.test(text)) return text
  const advice = 'If that is the directory, put it before --report'
  throw new UsageError(`--report takes an interval, such as 1d, but received ${JSON.stringify(text)}. ${advice}`)
}

/** Repeats the given flags, except `--keep`. The session adds the endpoint and TLS options, and never the token. */
function commandOf(location: string, command: Command): string {
  const values = command.optsWithGlobals<Record<string, string | true>>()
  const own = command.options.map((option) => option.name()).filter((name) => name !== 'keep')
  const flags = ['output', 'timeout', ...own]
    .filter((name) => command.getOptionValueSourceWithGlobals(name) === 'cli')
    .map((name) => (typeof values[name] === 'string' ? shellOption(`--${name}`, values[name]) : `--${name}`))
  return `flotilla backup ${[shellPath(location), ...flags].join(' ')}`
}

/**
 * Lowers this process's CPU priority in favour of servers on the same machine. On Linux each thread has its own nice
 * value, which new threads inherit.
 */
function lowerPriority(): void {
  try {
    const threads = process.platform === 'linux' ? readdirSync('/proc/self/task').map(Number) : [process.pid]
    for (const thread of threads) setPriority(thread, constants.priority.PRIORITY_BELOW_NORMAL)
  } catch {
    // Best effort: the system may forbid it, or a thread may have exited.
  }
}

function snapshotBackup(location: string, flags: BackupFlags, command: string): (session: Session) => Promise<void> {
  const options = copyOptionsOf(flags)
  const keep = flags.keep === undefined ? undefined : parseWhole('--keep', flags.keep, 1, KEPT_MAX)
  const everyMs = flags.every === undefined ? undefined : parseInterval(flags.every)
  const reportMs = parseReport(flags)
  return async (session) => {
    // These need the storage layer. Nothing is loaded later, when another build may have been installed.
    const { takeBackup } = await import('../../backup/take-backup.ts')
    const { FolderOwner } = await import('../../backup/folder-owner.ts')
    const { AgeReport } = await import('../../backup/age-report.ts')
    const { newHolder } = await import('../../transfer/lease-holder.ts')
    const { MeasuredVolume } = await import('../../backup/storage/volume.ts')
    const folder = await openStorage(location, session.context, new MeasuredVolume(session))
    lowerPriority()
    const stopped =
      everyMs === undefined
        ? `the backup to ${location} was interrupted`
        : `scheduled backups to ${location} were stopped`
    const interrupted = onInterruption(session.context, stopped)
    const claimant = { holder: newHolder(), clock: session.context.clock, interrupted }
    const owner = new FolderOwner(folder, flags.adopt)
    const ageReport = reportMs === undefined ? undefined : new AgeReport(session, folder, owner, reportMs)
    const take = (): Promise<Taken> =>
      takeBackup(session, { ...options, folder, owner, claimant, keep, command, interrupted })
    let count = 0
    const save = async (): Promise<number> => {
      const made = await (ageReport?.around(take) ?? take())
      if (isEmptyBackup(made.manifest))
        await write(session.context.stderr, `warning: the cluster has no keys, so ${made.backup.location} is empty\n`)
      await report(session, made, count++ === 0)
      return Date.parse(made.manifest.takenAt)
    }
    if (everyMs === undefined) await save()
    else {
      // Detect a wrong address, token or folder now, instead of at the next scheduled backup.
      await scanPages(session, { limit: 1, keysOnly: true }).next()
      await ageReport?.register('starting')
      const { ids, name } = await owner.verify(session)
      const newest = await newestBackup(folder, ids)
      // A backup under another name must not postpone the adoption of the folder.
      const isOwn = newest !== undefined && matchesName(newest.manifest.clusterName, name)
      await runSchedule(session.context, {
        everyMs,
        lastMs: isOwn ? Date.parse(newest.manifest.takenAt) : undefined,
        interrupted,
        save,
      })
    }
  }
}

function report(session: Session, { backup, manifest, removed }: Taken, isFirst: boolean): Promise<void> {
  const { takenAt, keys, files, changes } = manifest
  const bytes = bytesOf(changes ?? files)
  const saved: Saved = {
    backup: backup.location,
    takenAt,
    keys,
    bytes,
    removed,
    ...(changes && { changes: keysOf(changes) }),
  }
  if (session.format === 'csv' && !isFirst) return write(session.context.stdout, `${csvLine(saved, COLUMNS)}\n`)
  const size = changes === undefined ? shortBytes(bytes) : `${saved.changes} changed, ${shortBytes(bytes)}`
  const sentence = `saved ${keys} keys as of ${takenAt} to ${saved.backup} (${size})`
  return session.print({
    document: saved,
    items: [saved],
    columns: COLUMNS,
    table: () => sentence,
    raw: `${sentence}\n`,
  })
}

function copyOptionsOf({ rate, format, concurrency, incremental }: BackupFlags) {
  return {
    bytesPerSecond: rate === undefined ? Number.POSITIVE_INFINITY : parseRate(rate),
    // An explicit rate disables adaptive throttling.
    isAdaptive: rate === undefined,
    format: parseFormat(format),
    concurrency: parseConcurrency(concurrency),
    isIncremental: incremental === true,
  }
}

/** Returns the expected time between backups, or undefined without `--report`. */
function parseReport({ report, every }: BackupFlags): number | undefined {
  if (report === undefined) return undefined
  const text = report === true ? every : report
  if (text === undefined)
    throw new UsageError('without --every, --report must name the time between backups, such as 1d')
  const intervalMs = parseInterval(text, '--report')
  if (intervalMs <= REPORT_DAYS_MAX * 86_400_000) return intervalMs
  throw new UsageError(`--report supports intervals up to ${REPORT_DAYS_MAX}d, but the interval is ${text}`)
}

function parseFormat(text: string): FileFormat {
  if (text === 'ndjson' || text === 'binary') return text
  throw new UsageError(`--format must be ndjson or binary, but is ${JSON.stringify(text)}`)
}

function parseRate(text: string): number {
  const [, number = '', unit = ''] = /^([1-9][0-9]{0,5})(MiB|GiB)$/.exec(text) ?? []
  if (number !== '') return Number(number) * (UNITS[unit] ?? MIB)
  throw new UsageError(`--rate must be a size in MiB or GiB, such as 32MiB, but is ${JSON.stringify(text)}`)
}
