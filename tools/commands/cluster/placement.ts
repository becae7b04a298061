/** Placement commands: `flotilla scheduler ls|pause|resume` and `hot read|write|keys`. */
import type { Command } from 'commander'
import type { SchedulerDocument } from '../../../src/gateway/documents/index.ts'
import {
  type Column,
  displayKeyForInput,
  formatTable,
  keyOf,
  parseResponse,
  parseWhole,
  percentEncode,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { DRY_RUN_HELP, withDryRun } from './operator-request.ts'

const SCHEDULER_COLUMNS: readonly Column<SchedulerDocument>[] = [
  { name: 'name', value: (scheduler) => scheduler.name },
  { name: 'paused', value: ({ paused }) => paused, show: ({ paused }) => (paused ? 'yes' : 'no') },
  { name: 'pausedUntil', value: (scheduler) => scheduler.pausedUntil },
  { name: 'lastRunAt', value: (scheduler) => scheduler.lastRunAt },
]

interface HotShard {
  readonly shard: number
  readonly readsPerSecond: number
  readonly writesPerSecond: number
}

const HOT_COLUMNS: readonly Column<HotShard>[] = [
  { name: 'shard', value: (shard) => shard.shard, align: 'right' },
  { name: 'readsPerSecond', title: 'reads/s', value: (shard) => shard.readsPerSecond, align: 'right' },
  { name: 'writesPerSecond', title: 'writes/s', value: (shard) => shard.writesPerSecond, align: 'right' },
]

interface HotKey {
  readonly key: string
  readonly keyEncoding?: 'base64'
  readonly shard: number
  readonly readsPerSecond: number
  readonly writesPerSecond: number
}

const HOT_KEY_COLUMNS: readonly Column<HotKey>[] = [
  {
    name: 'key',
    value: (hot) => (hot.keyEncoding === undefined ? hot.key : `base64:${hot.key}`),
    show: (hot) => displayKeyForInput(keyOf(hot)),
  },
  { name: 'shard', value: (hot) => hot.shard, align: 'right' },
  { name: 'readsPerSecond', title: 'reads/s', value: (hot) => hot.readsPerSecond, align: 'right' },
  { name: 'writesPerSecond', title: 'writes/s', value: (hot) => hot.writesPerSecond, align: 'right' },
]

const PAUSE_SECONDS_MAX = 86_400

export function addScheduler(parent: Command, registry: Registry): void {
  const scheduler = parent.command('scheduler').description('list, pause and resume placement schedulers')
  scheduler
    .command('ls')
    .description('list schedulers in priority order')
    .addHelpText('after', examples('flotilla scheduler ls'))
    .action((_flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await session.getJson<{ schedulers: readonly SchedulerDocument[] }>(
          '/admin/schedulers',
        )
        await session.print({
          document,
          items: document.schedulers,
          columns: SCHEDULER_COLUMNS,
          table: () => formatTable(document.schedulers, SCHEDULER_COLUMNS),
          raw: text,
        })
      }),
    )
  const change = (command: Command, name: string, what: 'pause' | 'resume', body: object): Promise<void> =>
    withSession(registry, command, async (session) => {
      const response = await session.client.send({
        method: 'POST',
        path: withDryRun(`/admin/schedulers/${percentEncode(Buffer.from(name, 'utf8'))}/${what}`, command),
        headers: { 'Content-Type': 'application/json' },
        body: Buffer.from(JSON.stringify(body), 'utf8'),
      })
      const raw = response.body.toString('utf8')
      const document = parseResponse<SchedulerDocument>(raw)
      const table = (): string => formatTable([document], SCHEDULER_COLUMNS)
      await session.print({ document, items: [document], columns: SCHEDULER_COLUMNS, table, raw })
    })
  scheduler
    .command('pause')
    .description('pause a scheduler')
    .argument('<name>', 'scheduler name')
    .argument('<seconds>', `length of the pause, from 1 to ${PAUSE_SECONDS_MAX}`)
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText('after', examples('flotilla scheduler pause balance-replicas 3600'))
    .action((name: string, seconds: string, _flags: object, command: Command) =>
      change(command, name, 'pause', { seconds: parseWhole('<seconds>', seconds, 1, PAUSE_SECONDS_MAX) }),
    )
  scheduler
    .command('resume')
    .description('resume a paused scheduler')
    .argument('<name>', 'scheduler name')
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText('after', examples('flotilla scheduler resume balance-replicas'))
    .action((name: string, _flags: object, command: Command) => change(command, name, 'resume', {}))
}

export function addHot(parent: Command, registry: Registry): void {
  const hot = parent.command('hot').description('show the busiest shards and keys')
  const rank = (command: Command, of: (shard: HotShard) => number): Promise<void> =>
    withSession(registry, command, async (session) => {
      const { document, text } = await session.getJson<{ shards: readonly HotShard[] }>('/admin/hot')
      const shards = [...document.shards].sort((a, b) => of(b) - of(a))
      await session.print({
        document: { ...document, shards },
        items: shards,
        columns: HOT_COLUMNS,
        table: () => formatTable(shards, HOT_COLUMNS),
        raw: text,
      })
    })
  hot
    .command('read')
    .description('list shards by read rate')
    .addHelpText('after', examples('flotilla hot read'))
    .action((_flags: object, command: Command) => rank(command, (shard) => shard.readsPerSecond))
  hot
    .command('write')
    .description('list shards by write rate')
    .addHelpText('after', examples('flotilla hot write'))
    .action((_flags: object, command: Command) => rank(command, (shard) => shard.writesPerSecond))
  hot
    .command('keys')
    .description("list keys that receive a large share of their shard's requests")
    .addHelpText('after', examples('flotilla hot keys'))
    .action((_flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await session.getJson<{ keys: readonly HotKey[] }>('/admin/hot')
        const table = (): string =>
          document.keys.length === 0 ? 'no hot keys' : formatTable(document.keys, HOT_KEY_COLUMNS)
        await session.print({ document, items: document.keys, columns: HOT_KEY_COLUMNS, table, raw: text })
      }),
    )
}
