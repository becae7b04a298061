/** `flotilla queue`: defines its commands, and runs those that concern whole queues. */
import { type Command, Option } from 'commander'
import { LIMITS } from '../../../../src/base/index.ts'
import { JOB_STATES, QUEUE_CATALOG, type Results } from '../../../../src/protocol/coordination/index.ts'
import {
  CliError,
  type Column,
  callData,
  displayJsonKey,
  EXIT,
  formatTable,
  type JsonKey,
  keyOf,
  known,
  type Session,
  shortDuration,
  UsageError,
} from '../../../cli/index.ts'
import { jsonKeyOf, spanOf } from '../../../transfer/keys.ts'
import { scanPages } from '../../../transfer/scan.ts'
import { examples, type Registry, withSession } from '../../registry.ts'
import { pages, printResult, printRows, reportIfUnknown, send, unknownQueue } from './calls.ts'
import { listJobs, purge, remove, retry } from './jobs.ts'
import { listSchedules, schedule, unschedule } from './schedules.ts'

type Counts = Results['queues/counts']
type Row = Counts & Pick<Results['queues/list']['queues'][number], 'queue' | 'keyEncoding'>

/** A queue has its counter, or else jobs that transactions have pushed. */
const QUEUE_KEY = /^(.*)\/(?:last|scheduled\/\d{16}(?:\/[^/]*){1,2}\/\d+)$/s

const COUNT_COLUMNS: readonly Column<Counts>[] = [
  ...JOB_STATES.map((name) => ({ name, value: (counts: Counts) => counts[name] })),
  {
    name: 'oldestAge',
    value: ({ oldestAge }) => oldestAge,
    show: ({ oldestAge }) => known(oldestAge, (ms) => shortDuration(ms / 1000)),
  },
  { name: 'paused', value: ({ paused }) => paused === true, show: ({ paused }) => (paused ? 'yes' : 'no') },
]

export function addQueue(parent: Command, registry: Registry): void {
  const queue = parent
    .command('queue')
    .description('list, pause and schedule job queues, and retry or delete their jobs')
    .addHelpText('after', examples('flotilla queue ls', 'flotilla queue dead mails', 'flotilla queue retry mails'))
  const add = <Flags>(
    usage: string,
    description: string,
    run: (session: Session, name: string, flags: Flags, rest: readonly string[]) => Promise<void>,
    example = '',
  ): Command => {
    const command = queue.command(usage, { isDefault: usage === 'show' })
    return command
      .description(description)
      .argument('<queue>', 'queue name, including any namespace')
      .addHelpText('after', examples(`flotilla queue ${usage} mails ${example}`.trim()))
      .action((name: string) => {
        if (name === '') throw new UsageError('the queue name must not be empty')
        const [flags, rest] = [command.optsWithGlobals() as Flags, command.processedArgs.slice(1)]
        return withSession(registry, command, (session) => run(session, name, flags, rest))
      })
  }
  const limit = () => new Option('--limit <n>', 'the most to list').default('100')
  const listDead = (session: Session, name: string, flags: { limit: string }) =>
    listJobs(session, name, { ...flags, state: 'dead' })
  queue
    .command('ls')
    .description('list the queues with their counts')
    .option('--prefix <prefix>', 'only the queues whose name starts with this')
    .option('--discover', 'first read all keys, to add the queues that no producer or worker has used yet')
    .addHelpText('after', examples('flotilla queue ls', 'flotilla queue ls --prefix tenant-7/'))
    .action(({ prefix = '', ...flags }: { prefix?: string; discover?: true }, command: Command) =>
      withSession(registry, command, async (session) => {
        if (flags.discover) await discover(session, prefix)
        await list(session, prefix)
      }),
    )
  add('show', 'count the jobs, and show the age of the first in line', show)
  add('jobs', 'list jobs in the order of delivery, with their last errors', listJobs, '--state delayed')
    .addOption(new Option('--state <state>', 'only the jobs in this state').choices(JOB_STATES))
    .addOption(limit())
  add('dead', 'list the oldest dead letters, with their last errors', listDead).addOption(limit())
  add('retry', 'queue the dead letters again', retry).option('--id <id>', 'only the dead letter with this id')
  add('remove', 'delete one job, in any state', remove, '--id mail-7').requiredOption('--id <id>', 'the id of the job')
  add('purge', 'delete the dead letters, or other jobs', purge).addOption(
    new Option('--state <state>', 'the jobs to delete').choices([...JOB_STATES, 'all']).default('dead'),
  )
  add('pause', 'stop delivering jobs; pushes continue, and running jobs finish', (session, name) =>
    setPaused(session, name, 'pause'),
  )
  add('resume', 'deliver jobs again', (session, name) => setPaused(session, name, 'resume'))
  add('schedules', 'list the schedules', listSchedules)
  add('schedule', 'create or replace a schedule', schedule, "nightly digest --cron '0 2 * * *' --time-zone Europe/Oslo")
    .argument('<name>', 'schedule name')
    .argument('<value>', 'value of its jobs, or - to read it from standard input')
    .requiredOption('--cron <expression>', 'five fields, or six of which the first is the second')
    .option('--time-zone <zone>', 'name of an IANA time zone (default: UTC)')
  add('unschedule', 'delete a schedule', unschedule, 'nightly').argument('<name>', 'schedule name')
}

/** Gives each queue that it finds an entry in the catalog. */
async function discover(session: Session, prefix: string): Promise<void> {
  const names = new Set<string>()
  for await (const { items } of scanPages(session, { span: spanOf(Buffer.from(prefix)), keysOnly: true }))
    for (const item of items) {
      const name = QUEUE_KEY.exec(keyOf(item))?.[1]
      if (name === undefined || names.has(name) || name.length > LIMITS.queueNameBytesMax) continue
      names.add(name)
      if (!(await send(session, 'queues/describe', jsonKeyOf(name), {})).exists) continue
      // The queue exists, so its entry needs no time to protect it from a list.
      const entry = {
        kind: 'put',
        key: `${QUEUE_CATALOG}${name}/`,
        value: Buffer.from('0'),
        condition: { kind: 'none' },
      } as const
      await callData(session.client, (data, call) => data.put(entry, call))
    }
}

async function list(session: Session, prefix: string): Promise<void> {
  const nameOf = ({ queue: key, keyEncoding }: Pick<Row, 'queue' | 'keyEncoding'>): JsonKey =>
    keyEncoding === 'base64' ? { key, keyEncoding } : { key }
  const rows: Row[] = []
  for await (const { queues } of pages((cursor) => send(session, 'queues/list', prefix, { cursor })))
    for (const { paused: _, ...name } of queues)
      rows.push({ ...name, ...(await send(session, 'queues/counts', nameOf(name), {})) })
  const name: Column<Row> = { name: 'queue', value: (row) => row.queue, show: (row) => displayJsonKey(nameOf(row)) }
  const encoding: Column<Row> = { name: 'keyEncoding', value: (row) => row.keyEncoding }
  await printRows(session, 'queues', rows, [name, encoding, ...COUNT_COLUMNS], [name, ...COUNT_COLUMNS])
}

async function show(session: Session, queue: string): Promise<void> {
  const counts = await send(session, 'queues/counts', queue, {})
  if (JOB_STATES.every((state) => counts[state] === 0) && (await reportIfUnknown(session, queue))) return
  await session.print({
    document: counts,
    items: [counts],
    columns: COUNT_COLUMNS,
    table: () => formatTable([counts], COUNT_COLUMNS),
    raw: `${JSON.stringify(counts)}\n`,
  })
}

/** A mistyped name must not appear to have stopped the real queue. */
async function setPaused(session: Session, queue: string, action: 'pause' | 'resume'): Promise<void> {
  const { exists } = await send(session, 'queues/describe', queue, {})
  if (!exists) throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', unknownQueue(queue))
  const { changed } = await send(session, `queues/${action}`, queue, {})
  const unchanged = action === 'pause' ? 'the queue was paused already' : 'the queue was not paused'
  await printResult(session, 'changed', changed, changed ? `${action}d` : unchanged)
}
