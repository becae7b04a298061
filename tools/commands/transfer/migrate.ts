/** `flotilla migrate etcd|jetstream-kv|redis URL`: copies and follows another database while its clients move over. */
import type { Command } from 'commander'
import { EXIT, parseDuration, type Session, UsageError } from '../../cli/index.ts'
import type { MigrationOptions, MigrationResult } from '../../transfer/migrate/migration.ts'
import { openSource, SOURCES, type SourceFlags } from '../../transfer/sources/open-source.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface MigrateFlags extends SourceFlags, Omit<MigrationOptions, 'address' | 'quietMs'> {
  readonly untilQuiet?: string
}

const QUIET_MS_MAX = 24 * 3_600_000

export function addMigrate(parent: Command, registry: Registry): void {
  parent
    .command('migrate')
    .description('copy keys from a running etcd, NATS JetStream KV or Redis')
    .argument('<from>', `one of ${SOURCES.join(', ')}`)
    .argument('<url>', 'the address of the source')
    .option('--prefix <text>', 'copy only keys with this prefix', '')
    .option('--add-prefix <text>', 'prepend this text to each key', '')
    .option('--once', 'copy the current keys without following changes')
    .option('--until-quiet <time>', 'finish when no value has changed for this long (default: wait for Ctrl-C)')
    .option('--overwrite', 'replace keys that the cluster had before the migration')
    .option('--resume', 'continue an interrupted migration')
    .option('--allow-mass-delete', 'follow a source that was flushed, restarted or recreated, and delete what it lacks')
    .option('--source-ca <file>', 'CA certificate of the source (PEM)')
    .option('--source-cert <file>', 'client certificate for the source (PEM)')
    .option('--source-key <file>', 'private key of that certificate (PEM)')
    .option('--source-creds <file>', 'NATS credentials file')
    .addHelpText(
      'after',
      `${examples(
        'flotilla migrate etcd http://127.0.0.1:2379 --prefix /config/',
        'flotilla migrate jetstream-kv nats://127.0.0.1:4222/BUCKET --add-prefix orders/',
        'flotilla migrate redis redis://:PASSWORD@127.0.0.1:6379/0 --until-quiet 10s',
      )}\n\nThe command copies values and TTLs, and follows changes until you press Ctrl-C. It then compares every key. Keys that other clients write in Flotilla are never overwritten; a key changed on both sides is reported as a conflict (exit code 4).`,
    )
    .action((kind: string, url: string, flags: MigrateFlags, command: Command) => {
      if (flags.once === true && flags.untilQuiet !== undefined)
        throw new UsageError('--once and --until-quiet cannot be used together')
      const quietMs =
        flags.untilQuiet === undefined
          ? Number.POSITIVE_INFINITY
          : parseDuration('--until-quiet', flags.untilQuiet, QUIET_MS_MAX)
      return withSession(registry, command, async (session) => {
        // Loaded on demand, because it needs LevelDB.
        const { runMigration } = await import('../../transfer/migrate/migration.ts')
        const source = await openSource(kind, url, flags, session)
        try {
          const address = `${kind} ${url.replace(/^.*@|^\w+:\/\//, '')}`
          const migrated = await runMigration(session, source, { ...flags, address, quietMs })
          await print(session, migrated)
          if (migrated.conflicts.length > 0) registry.exitCode = EXIT.precondition
          else if (!migrated.isEqual || Object.keys(migrated.leftOut).length > 0) registry.exitCode = EXIT.failed
        } finally {
          await source.close()
        }
      })
    })
}

async function print(session: Session, migrated: MigrationResult): Promise<void> {
  const { source, keys, others, kept, conflicts, leftOut, isEqual } = migrated
  const lines = [
    `compared the values and TTLs of ${keys} keys of ${source}`,
    ...(isEqual || conflicts.length > 0 ? [] : ['the source is still changing; stop its writers, then use --resume']),
    ...(kept > 0 ? [`${kept} keys were changed or deleted in Flotilla, and stay that way`] : []),
    ...(others > 0 ? [`${others} keys exist only in Flotilla`] : []),
    ...conflicts.map((key) => `conflict: ${key} changed on both sides, and keeps its state in Flotilla`),
    ...Object.entries(leftOut).map(([what, count]) => `not copied: ${count} ${what}`),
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
      { name: 'kept', value: (item) => item.kept },
      { name: 'conflicts', value: (item) => item.conflicts.length },
    ],
    table: () => lines.join('\n'),
    raw: `${lines.join('\n')}\n`,
  })
}
