/** `flotilla queue`: shows the state of a job queue, and retries or deletes its jobs. */
import { type Command, Option } from 'commander'
import {
  type Arguments,
  type OperationName,
  QueueLayout,
  type Results,
} from '../../../src/protocol/coordination/index.ts'
import { confirm } from '../../cli/confirm.ts'
import {
  CliError,
  callData,
  displayJsonKey,
  EXIT,
  formatTable,
  keyOf,
  printable,
  type Session,
  UsageError,
  write,
} from '../../cli/index.ts'
import { known, shortDuration } from '../../cli/output.ts'
import { examples, type Registry, withSession } from '../registry.ts'

type State = NonNullable<Arguments['queues/purge']['state']>
type Letter = Results['queues/dead-letters']['jobs'][number]

const STATES = ['waiting', 'active', 'delayed', 'dead'] as const
const PREVIEW_CHARS = 60

export function addQueue(parent: Command, registry: Registry): void {
  const queue = parent
    .command('queue')
    .description('inspect a job queue, and retry or delete its jobs')
    .addHelpText('after', examples('flotilla queue show mails', 'flotilla queue retry mails'))
  const add = <Flags>(
    usage: string,
    description: string,
    run: (session: Session, name: string, flags: Flags) => Promise<void>,
  ): Command =>
    queue
      .command(usage, { isDefault: usage === 'show' })
      .description(description)
      .argument('<queue>', 'queue name, including any namespace')
      .addHelpText('after', examples(`flotilla queue ${usage} mails`))
      .action((name: string, _flags: object, command: Command) => {
        if (name === '') throw new UsageError('the queue name must not be empty')
        return withSession(registry, command, (session) => run(session, name, command.optsWithGlobals() as Flags))
      })
  add('show', 'count the jobs, and show the age of the first in line', show)
  add('dead', 'list the oldest dead letters', listDead).option('--limit <n>', 'the most to list', '100')
  add('retry', 'queue the dead letters again', retry).option('--id <id>', 'only the dead letter with this id')
  add('purge', 'delete the dead letters, or other jobs', purge).addOption(
    new Option('--state <state>', 'the jobs to delete').choices([...STATES, 'all']).default('dead'),
  )
}

async function show(session: Session, queue: string): Promise<void> {
  const counts = await send(session, 'queues/counts', queue, {})
  if (jobCount(counts) === 0 && (await reportIfUnknown(session, queue))) return
  const { oldestAge } = counts
  const columns = [
    ...STATES.map((name) => ({ name, value: () => counts[name] })),
    { name: 'oldestAge', value: () => oldestAge, show: () => known(oldestAge, (ms) => shortDuration(ms / 1000)) },
  ]
  await session.print({
    document: counts,
    items: [counts],
    columns,
    table: () => formatTable([counts], columns),
    raw: `${JSON.stringify(counts)}\n`,
  })
}

async function listDead(session: Session, queue: string, flags: { limit: string }): Promise<void> {
  if (!/^[1-9]\d*$/.test(flags.limit)) throw new UsageError('--limit must be a positive integer')
  const jobs: Letter[] = []
  for (let cursor: string | null | undefined; cursor !== null && jobs.length < Number(flags.limit);) {
    const limit = Math.min(1000, Number(flags.limit) - jobs.length)
    const page: Results['queues/dead-letters'] = await send(session, 'queues/dead-letters', queue, { limit, cursor })
    jobs.push(...page.jobs)
    cursor = page.next
  }
  if (jobs.length === 0 && (await reportIfUnknown(session, queue))) return
  const columns = [
    { name: 'id', value: ({ id }: Letter) => id, show: ({ id }: Letter) => printable(id) },
    ...(['attempts', 'encoding'] as const).map((name) => ({ name, value: (job: Letter) => job[name] })),
    {
      name: 'value',
      value: ({ value }: Letter) => value,
      show: ({ value }: Letter) => printable(value.slice(0, PREVIEW_CHARS)),
    },
  ]
  await session.print({
    document: { jobs },
    items: jobs,
    columns,
    table: () => formatTable(jobs, columns),
    raw: `${JSON.stringify({ jobs })}\n`,
  })
}

async function retry(session: Session, queue: string, { id }: { id?: string }): Promise<void> {
  const count = await sumPages((cursor) => send(session, 'queues/retry', queue, { id, cursor }))
  if (id !== undefined && count === 0) throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', 'no dead letter has this id')
  if (count === 0 && (await reportIfUnknown(session, queue))) return
  await printCount(session, 'retried', count)
}

async function purge(session: Session, queue: string, flags: { state: State | 'all'; yes?: true }): Promise<void> {
  const state = flags.state === 'all' ? undefined : flags.state
  const selection = state === undefined ? 'all jobs' : `the ${state} jobs`
  await confirm(session.context, flags.yes === true, `delete ${selection} of queue ${displayJsonKey({ key: queue })}`)
  const count = await sumPages((cursor) => send(session, 'queues/purge', queue, { state, cursor }))
  if (count === 0 && (await reportIfUnknown(session, queue))) return
  await printCount(session, 'deleted', count)
}

/**
 * Reports a name that no queue has: in place of a table, or as a warning beside the other formats. Returns true if the
 * report replaces the result.
 */
async function reportIfUnknown(session: Session, queue: string): Promise<boolean> {
  if (await mayExist(session, queue)) return false
  const { stdout, stderr } = session.context
  const isTable = session.format === 'table'
  const text = `no queue has the name ${displayJsonKey({ key: queue })}\n`
  await (isTable ? write(stdout, text) : write(stderr, `warning: ${text}`))
  return isTable
}

/** A drained queue keeps its item counter. A queue that has only had delayed jobs has no counter yet. */
async function mayExist(session: Session, queue: string): Promise<boolean> {
  const { last } = new QueueLayout(keyOf({ key: queue }))
  try {
    const counter = await callData(session.client, (data, call) => data.count({ start: last, end: `${last}\0` }, call))
    return counter.result > 0 || jobCount(await send(session, 'queues/counts', queue, {})) > 0
  } catch (error) {
    // The command has succeeded, so this check must not change its exit code.
    if (!(error instanceof CliError)) throw error
    return true
  }
}

function jobCount(counts: Results['queues/counts']): number {
  return STATES.reduce((sum, state) => sum + counts[state], 0)
}

async function sumPages(page: (cursor: string | undefined) => Promise<Results['queues/purge']>): Promise<number> {
  for (let total = 0, cursor: string | undefined; ;) {
    const { count, next } = await page(cursor)
    total += count
    if (next === null) return total
    cursor = next
  }
}

function printCount(session: Session, field: string, count: number): Promise<void> {
  const document = { [field]: count }
  return session.print({
    document,
    items: [document],
    columns: [{ name: field, value: () => count }],
    table: () => `${field} ${count} ${count === 1 ? 'job' : 'jobs'}`,
    raw: `${JSON.stringify(document)}\n`,
  })
}

async function send<Name extends OperationName>(
  session: Session,
  name: Name,
  queue: string,
  fields: Arguments[Name],
): Promise<Results[Name]> {
  const key = keyOf({ key: queue })
  const { result } = await callData(session.client, (data, call) => data.coordinate(name, key, fields, call))
  return result as Results[Name]
}
