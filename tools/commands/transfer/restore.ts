/**
 * `flotilla restore DIR`: restores a backup or restore point, or one prefix of it, into a cluster of any size or into a
 * new data directory.
 */

import path from 'node:path'
import { type Command, Option } from 'commander'
import { latin1ToBytes, utf8Decode } from '../../../src/base/index.ts'
import { readCatalog, type Source } from '../../backup/catalog.ts'
import { timeOf } from '../../backup/log/log.ts'
import { isEmptyBackup } from '../../backup/manifest.ts'
import { lastPopulatedPoint } from '../../backup/restore/last-populated-point.ts'
import type { Effect } from '../../backup/restore/preview.ts'
import { type Restored, restoreBackup } from '../../backup/restore/restore-backup.ts'
import { checkpointsOf, latestProgress } from '../../backup/restore/restore-checkpoint.ts'
import { isAge, restoreTimeOf } from '../../backup/restore/restore-time.ts'
import type { DirectoryOptions } from '../../backup/restore/restore-to-directory.ts'
import type { Selection } from '../../backup/restore/selection.ts'
import type { RestoreMode } from '../../backup/restore/write-records.ts'
import { openStorage } from '../../backup/storage/open-storage.ts'
import {
  CliError,
  type Column,
  type Context,
  confirmOnTerminal,
  displayKey,
  EXIT,
  printable,
  rejectShellPath,
  type Session,
  shellOption,
  shellPath,
  UsageError,
  write,
} from '../../cli/index.ts'
import { CONCURRENCY_DEFAULT, parseConcurrency } from '../../transfer/bulk/parallel.ts'
import { jsonKeyOf } from '../../transfer/keys.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { AT_HELP, type Choice, chooseFor, FROM_CLUSTER_HELP, type SourceFlags, selectionOf } from './backup-source.ts'

interface RestoreFlags extends SourceFlags {
  readonly concurrency: string
  readonly ifAbsent?: true
  readonly overwrite?: true
  readonly replace?: true
  readonly dryRun?: true
  readonly resume?: true
  readonly salvage?: true
  readonly yes?: true
  readonly engine?: DirectoryOptions['engine']
}

interface Result extends Restored {
  readonly backup: string
  readonly takenAt: string
  readonly dryRun?: true
  readonly dir?: string
}

/** A new directory has no keys to keep or compare, is written in key order, and starts over after an interruption. */
const CLUSTER_OPTIONS = ['ifAbsent', 'overwrite', 'replace', 'dryRun', 'resume', 'concurrency']

export function addRestore(parent: Command, registry: Registry): void {
  parent
    .command('restore')
    .description('restore a backup or restore point into a cluster or a new data directory')
    .argument(
      '<dir>',
      'a backup, or a directory or s3:// URL with backups (restores the newest, preferring those of this cluster)',
    )
    .option('--at <time>', AT_HELP)
    .option('--from-cluster <name>', FROM_CLUSTER_HELP)
    .option('--prefix <prefix>', 'restore only the keys with this prefix')
    .option('--into <prefix>', 'with --prefix: restore the keys under this prefix instead')
    .addOption(new Option('--if-absent', 'restore only the keys that do not exist').conflicts(['overwrite', 'replace']))
    .option('--overwrite', 'overwrite the keys that are in the backup, and keep the others')
    .addOption(
      new Option('--replace', 'with --prefix: overwrite, and delete the keys that the backup lacks').conflicts(
        'salvage',
      ),
    )
    .option('--dry-run', 'check the backup and count the keys that would change, without writing')
    .option('--resume', 'resume an interrupted restore')
    .option('--salvage', 'restore the readable parts of a corrupt backup')
    .option('--concurrency <n>', 'files restored in parallel', CONCURRENCY_DEFAULT)
    .addOption(
      new Option(
        '--to-dir <dir>',
        'write the data directory of a new one-store cluster, without a running cluster',
      ).conflicts(CLUSTER_OPTIONS),
    )
    .addOption(
      new Option('--engine <name>', 'with --to-dir: the storage engine; by default classic-level').choices([
        'classic-level',
        'rocksdb',
      ]),
    )
    .addHelpText(
      'after',
      `${examples(
        'flotilla restore /var/backups/flotilla',
        'flotilla restore s3://bucket/prod --at 15m --prefix t/acme/ --if-absent',
        'flotilla restore s3://bucket/prod --prefix t/acme/ --into recovered/acme/',
        'flotilla restore s3://bucket/prod --to-dir data/s1',
      )}\n\nA restore into a cluster verifies the backup before the first write, and compares the cluster with it afterwards. Queue jobs are written last. Unless you use --if-absent, stop other writers of the restored keys.`,
    )
    .action((location: string, _flags: unknown, command: Command) =>
      withSession(registry, command, (session) => restore(session, location, command.optsWithGlobals<RestoreFlags>())),
    )
}

async function restore(session: Session, location: string, flags: RestoreFlags): Promise<void> {
  const { context } = session
  const concurrency = parseConcurrency(flags.concurrency)
  if (flags.replace === true && flags.prefix === undefined) throw new UsageError('--replace requires --prefix')
  if (flags.engine !== undefined && flags.toDir === undefined) throw new UsageError('--engine requires --to-dir')
  // An unset shell variable must not select the working directory.
  if (flags.toDir === '') throw new UsageError('--to-dir must not be empty')
  if (flags.toDir !== undefined) rejectShellPath('--to-dir', flags.toDir)
  const selection = selectionOf(flags)
  const atMs = flags.at === undefined ? undefined : restoreTimeOf(flags.at, context.clock.wallMs())
  const whole = await readCatalog(await openStorage(location, context))
  // An age, and the newest point, have moved since the interrupted attempt.
  const isPinned = flags.resume === true && (flags.at === undefined || isAge(flags.at))
  const checkpoints = (ifAbsent: boolean) => checkpointsOf(whole, selection, ifAbsent, context.env)
  const begun = isPinned ? await latestProgress(checkpoints(flags.ifAbsent === true)) : undefined
  const choice = await chooseFor(session, whole, flags, atMs, begun && Date.parse(begun.takenAt))
  const { source, catalog, predecessorHint } = choice
  if (atMs !== undefined || source.replay !== undefined || source.backup !== catalog.finished.at(-1)?.backup)
    await write(context.stderr, `using the restore point ${source.takenAt}\n`)
  if (flags.fromCluster === undefined && predecessorHint !== undefined)
    await write(context.stderr, `warning: ${predecessorHint}\n`)
  const contents = {
    source,
    selection,
    command: commandOf(source, flags),
    isSalvage: flags.salvage === true,
    warnEmpty: () => warnEmpty(context, choice, selection),
  }
  if (flags.toDir !== undefined)
    return await restoreOffline(session, { ...contents, dir: path.resolve(flags.toDir), engine: flags.engine })
  const restored = await restoreBackup(session, {
    ...contents,
    concurrency,
    mode: modeOf(flags),
    superseded: [true, false].flatMap(checkpoints),
    isResumed: flags.resume === true,
    isDryRun: flags.dryRun === true,
    confirm: (effect) =>
      confirmOnTerminal(
        context,
        flags.yes === true,
        async () => `restore ${session.endpoints[0]} to ${source.takenAt}${describe(await effect())}`,
      ),
  })
  await warnAboutKept(context, restored)
  await report(session, {
    backup: source.location,
    takenAt: source.takenAt,
    ...restored,
    ...(flags.dryRun && { dryRun: true }),
  })
  if (restored.different === 0) return
  const message = `${restored.different} keys differ from the backup, because another client wrote to them during the restore`
  throw new CliError(EXIT.failed, 'PRECONDITION_FAILED', message, ['flotilla watch'])
}

async function restoreOffline(session: Session, options: DirectoryOptions): Promise<void> {
  const { source, dir } = options
  const { restoreToDirectory } = await import('../../backup/restore/restore-to-directory.ts')
  const restored = await restoreToDirectory(session.context, options)
  await report(session, {
    backup: source.location,
    takenAt: source.takenAt,
    ...restored,
    different: 0,
    expired: 0,
    dir,
  })
  await write(
    session.context.stderr,
    `warning: the directory has one copy of the data until its cluster has grown, and no tokens or settings; open it with openStore, or start it with store.id ${restored.store} and cluster.join: true\n`,
  )
}

function modeOf({ ifAbsent, replace, overwrite }: RestoreFlags): RestoreMode {
  if (ifAbsent === true) return 'if-absent'
  if (replace === true) return 'replace'
  return overwrite === true ? 'overwrite' : 'empty'
}

/** Names the chosen backup or point exactly, and keeps every option that determines what is written. */
function commandOf({ location, takenAt, replay }: Source, flags: RestoreFlags): string {
  const mode = modeOf(flags)
  const words = [
    shellPath(location),
    ...(replay === undefined ? [] : [shellOption('--at', takenAt)]),
    ...(replay === undefined || flags.fromCluster === undefined
      ? []
      : [shellOption('--from-cluster', flags.fromCluster)]),
    ...(flags.prefix === undefined ? [] : [shellOption('--prefix', flags.prefix)]),
    ...(flags.into === undefined ? [] : [shellOption('--into', flags.into)]),
    ...(mode === 'empty' ? [] : [`--${mode}`]),
    ...(flags.toDir === undefined ? [] : [shellOption('--to-dir', flags.toDir)]),
    ...(flags.engine === undefined ? [] : [shellOption('--engine', flags.engine)]),
    ...(flags.salvage === true ? ['--salvage'] : []),
    ...(flags.dryRun === true ? ['--dry-run'] : []),
  ]
  return `flotilla restore ${words.join(' ')}`
}

function describe({ created, overwritten, kept, deleted, changed, equal, newer }: Partial<Effect>): string {
  const isPreview = equal !== undefined
  const counts = [
    created !== undefined && `${created} created`,
    overwritten && `${overwritten} overwritten of which ${changed} change and ${equal} are equal`,
    isPreview ? kept && `${kept} kept of which ${equal} are equal` : kept !== undefined && `${kept} kept`,
    deleted !== undefined && `${deleted} deleted`,
    newer && `${newer} newer ${newer === 1 ? 'key stays' : 'keys stay'}`,
  ].filter(Boolean)
  return counts.length === 0 ? '' : ` (${counts.join(', ')})`
}

function report(session: Session, whole: Result): Promise<void> {
  const { keptDifferentKeys, inconsistentCollections, changedIndexes, changed, equal, newer, expired, ...earlier } =
    whole
  // New columns go last, so that the others keep their positions in CSV.
  const result = { ...earlier, ...(equal !== undefined && { changed, equal, newer }), expired } as Result
  const { keys, lost, takenAt, dryRun, dir } = result
  const target = dir === undefined ? '' : ` into ${printable(dir)}`
  const losses = lost === 0 ? '' : `; ${lost} were corrupt and could not be restored`
  const expiries = expired === 0 ? '' : `; ${expired} expired during the restore`
  const sentence = `${dryRun ? 'would restore' : 'restored'} ${keys} keys as of ${takenAt}${target}${describe(result)}${losses}${expiries}`
  const columns = Object.entries(result).map(([name, value]): Column<Result> => ({ name, value: () => value }))
  const listed = keptDifferentKeys?.map((key) => {
    const text = utf8Decode(latin1ToBytes(key))
    return text === undefined ? jsonKeyOf(key) : { key: text, keyEncoding: 'utf8' }
  })
  const item = {
    ...result,
    ...(inconsistentCollections && { inconsistentCollections }),
    ...(changedIndexes && { changedIndexes }),
  }
  const document = { ...item, ...(listed && { keptDifferentKeys: listed }) }
  return session.print({ document, items: [item], columns, table: () => sentence, raw: `${sentence}\n` })
}

async function warnAboutKept(
  { stderr }: Context,
  { keptDifferent = 0, keptDifferentKeys = [] }: Restored,
): Promise<void> {
  if (keptDifferent === 0) return
  const unlisted = keptDifferent - keptDifferentKeys.length
  const lines = [
    `warning: ${keptDifferent} kept ${keptDifferent === 1 ? 'key differs' : 'keys differ'} from the backup:`,
    ...keptDifferentKeys.map(displayKey),
    ...(unlisted === 0 ? [] : [`and ${unlisted} more; flotilla backup-diff lists them all`]),
  ]
  await write(stderr, `${lines.join('\n  ')}\n`)
}

async function warnEmpty({ stderr }: Context, { catalog, source }: Choice, selection: Selection): Promise<void> {
  const { location, takenAt, manifest, replay } = source
  const warn = (text: string) => write(stderr, `warning: ${text}\n`)
  if (selection.isEverything || (replay === undefined && isEmptyBackup(manifest))) {
    await warn(
      `${replay === undefined ? location : `the restore point ${takenAt}`} is empty, so no keys will be restored`,
    )
    const other = catalog.finished.findLast((each) => !isEmptyBackup(each.manifest))
    if (other !== undefined)
      await warn(`${other.backup.location} has ${other.manifest.keys} keys; name it to restore it instead`)
  } else await warn(`no key had the prefix ${displayKey(selection.prefix)} at ${takenAt}`)
  const earlier = catalog.points.filter(({ sequence, timeMs }) =>
    replay === undefined ? timeMs <= Date.parse(takenAt) : sequence < replay.point.sequence,
  )
  try {
    const point = await lastPopulatedPoint(catalog.log, earlier, selection)
    if (point !== undefined) await warn(`to restore the last point that had keys, use --at ${timeOf(point)}`)
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    await warn(`the search for an earlier point with keys failed: ${error.message}`)
  }
}
