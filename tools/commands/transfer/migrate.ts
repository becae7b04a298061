/** `flotilla migrate etcd|jetstream-kv|redis URL`: moves keys in from another database while that goes on serving, until its users have moved, too. */
import { type Command, Option } from 'commander'
import {
  CliError,
  type Context,
  EXIT,
  parseDuration,
  printable,
  type Session,
  UsageError,
  write,
} from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { pause } from '../../cli/retry.ts'
import { StopRequest } from '../../cli/stop-request.ts'
import { type Comparison, Migration } from '../../transfer/migrate/migration.ts'
import type { Source } from '../../transfer/source.ts'
import { openSource, SOURCES, type SourceFlags } from '../../transfer/sources/open-source.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface MigrateFlags extends SourceFlags {
  readonly addPrefix: string
  readonly once?: true
  readonly untilQuiet?: string
  readonly overwrite?: true
}

interface Migrated {
  readonly source: string
  /** That the source has. */
  readonly keys: number
  /** That the cluster has besides, under the same prefix. */
  readonly others: number
  /** What was not taken over, and how many keys that are. */
  readonly leftOut: Readonly<Record<string, number>>
  /** Whether the last comparison found no difference. */
  readonly isEqual: boolean
}

const LOOK_MS = 200
const QUIET_MS_MAX = 24 * 3_600_000
const COMPARISONS_MAX = 5
const COMPARE_AGAIN_MS = 500
const NAMES_SHOWN = 3

export function addMigrate(parent: Command, registry: Registry): void {
  parent
    .command('migrate')
    .description('move keys in from etcd, NATS JetStream KV or Redis, without stopping them')
    .argument('<from>', `one of ${SOURCES.join(', ')}`)
    .argument('<url>', 'where that is')
    .option('--prefix <text>', 'only keys that begin with this text', '')
    .option('--add-prefix <text>', 'put this text in front of each key', '')
    .option('--once', 'copy what is there, and do not follow what changes')
    .option('--until-quiet <time>', 'end by itself when nothing has changed for so long (default: wait for Ctrl-C)')
    .option('--overwrite', 'go on although the cluster has such keys, as after an interrupted migration')
    .addOption(new Option('--source-ca <file>', 'who signed the certificates of the other database (PEM)'))
    .addOption(new Option('--source-cert <file>', 'the certificate to show to it (PEM)'))
    .addOption(new Option('--source-key <file>', 'its key (PEM)'))
    .addOption(new Option('--source-creds <file>', 'a credentials file of NATS'))
    .addHelpText(
      'after',
      `${examples(
        'flotilla migrate etcd http://127.0.0.1:2379 --prefix /config/',
        'flotilla migrate jetstream-kv nats://127.0.0.1:4222/BUCKET --add-prefix orders/',
        'flotilla migrate redis redis://:PASSWORD@127.0.0.1:6379/0 --until-quiet 10s',
      )}\n\nEverything is copied, and changes are followed until you press Ctrl-C: let writers stop or move first. Then both sides are compared, key by key, and what differs is mended.\nLifetimes come along. The other database is only read.`,
    )
    .action((kind: string, url: string, flags: MigrateFlags, command: Command) => {
      if (flags.once === true && flags.untilQuiet !== undefined)
        throw new UsageError('--once follows nothing, so there is nothing to be quiet')
      const quietMs =
        flags.untilQuiet === undefined
          ? Number.POSITIVE_INFINITY
          : parseDuration('--until-quiet', flags.untilQuiet, QUIET_MS_MAX)
      return withSession(registry, command, async (session) => {
        const source = await openSource(kind, url, flags, session.context.clock)
        try {
          const migrated = await migrate(session, source, flags, quietMs)
          await print(session, migrated)
          if (!migrated.isEqual || Object.keys(migrated.leftOut).length > 0) registry.exitCode = EXIT.failed
        } finally {
          await source.close()
        }
      })
    })
}

async function migrate(session: Session, source: Source, flags: MigrateFlags, quietMs: number): Promise<Migrated> {
  const { context } = session
  const prefix = Buffer.from(flags.prefix, 'utf8')
  const prepended = Buffer.from(flags.addPrefix, 'utf8')
  const isOwner = await isEmpty(session, `${flags.addPrefix}${flags.prefix}`)
  if (!isOwner && flags.overwrite !== true) {
    const begin = flags.addPrefix + flags.prefix
    const where =
      begin === '' ? 'the cluster has keys already' : `the cluster has keys that begin with ${printable(begin)}`
    throw new CliError(EXIT.precondition, 'PRECONDITION_FAILED', where, [
      'flotilla migrate ... --overwrite            writes over those that the other database has, too, and leaves others alone',
      'flotilla migrate ... --add-prefix NAME/     keeps them apart',
    ])
  }
  const progress = new ProgressLine(context, 'moved')
  const onKeys = (keys: number, bytes: number): Promise<void> => progress.show({ keys, bytes, fraction: undefined })
  const migration = new Migration(session, source, { prefix, prepended, isOwner, onKeys })
  const ending = new StopRequest(context)
  try {
    if (flags.once !== true) await migration.follow()
    await migration.copy()
    if (ending.isRequested) throw new CliError(EXIT.interrupted, 'ABORTED', 'interrupted before everything was copied')
    if (flags.once !== true) {
      await progress.clear()
      const end = quietMs === Number.POSITIVE_INFINITY ? '; when its writers have stopped or moved, press Ctrl-C' : ''
      await write(context.stderr, `everything is copied, and changes of ${source.name} are followed${end}\n`)
      await followUntilEnd(context, migration, ending, quietMs)
    }
    const comparison = await compareUntilEqual(context, migration)
    return resultOf(source, migration, comparison)
  } finally {
    await progress.clear()
  }
}

async function followUntilEnd(
  context: Context,
  migration: Migration,
  ending: StopRequest,
  quietMs: number,
): Promise<void> {
  let changedMs = context.clock.nowMs()
  for (;;) {
    const changes = await migration.catchUp()
    if (changes > 0) {
      changedMs = context.clock.nowMs()
      continue
    }
    if (ending.isRequested || context.clock.nowMs() - changedMs >= quietMs) return
    await pause(context, LOOK_MS)
  }
}

/** What still changed when the comparison began differs in it once. */
async function compareUntilEqual(context: Context, migration: Migration): Promise<Comparison> {
  for (let round = 1; ; round++) {
    const comparison = await migration.compare()
    if ((comparison.written === 0 && comparison.deleted === 0) || round === COMPARISONS_MAX) return comparison
    await pause(context, COMPARE_AGAIN_MS)
  }
}

function resultOf(source: Source, migration: Migration, { keys, written, deleted, foreign }: Comparison): Migrated {
  const leftOut: Record<string, number> = {}
  for (const [type, count] of source.leftOut) leftOut[`${type} keys`] = count
  for (const [reason, names] of migration.unfit) {
    const shown = [...names]
      .slice(0, NAMES_SHOWN)
      .map((name) => printable(Buffer.from(name, 'latin1').toString('utf8')))
    leftOut[`${reason} (${shown.join(', ')}${names.size > NAMES_SHOWN ? ', ...' : ''})`] = names.size
  }
  return { source: source.name, keys, others: foreign, leftOut, isEqual: written === 0 && deleted === 0 }
}

async function print(session: Session, migrated: Migrated): Promise<void> {
  const { source, keys, others, leftOut, isEqual } = migrated
  const lines = [
    isEqual
      ? `${keys} keys of ${source} are here, each with the same value`
      : `${source} still changes: the last comparison of ${keys} keys found differences, and has mended them`,
    ...(others > 0 ? [`${others} keys are only here`] : []),
    ...Object.entries(leftOut).map(([what, count]) => `not taken over: ${count} ${what}`),
  ]
  await session.print({
    document: migrated,
    items: [migrated],
    columns: [
      { name: 'source', value: (item) => item.source },
      { name: 'keys', value: (item) => item.keys },
      { name: 'others', value: (item) => item.others },
      { name: 'leftOut', value: (item) => Object.values(item.leftOut).reduce((sum, count) => sum + count, 0) },
      { name: 'isEqual', value: (item) => String(item.isEqual) },
    ],
    table: () => lines.join('\n'),
    raw: `${lines.join('\n')}\n`,
  })
}

async function isEmpty(session: Session, prefix: string): Promise<boolean> {
  const query = `prefix=${encodeURIComponent(prefix)}&keys_only=true&limit=1`
  const { document } = await session.getJson<{ readonly items: readonly unknown[] }>(`/kv?${query}`)
  return document.items.length === 0
}
