/** The `flotilla queue` commands that list, retry and delete jobs. */
import type { JobStateName, ListedJob, Results } from '../../../../src/protocol/coordination/index.ts'
import { CliError, type Column, confirm, displayJsonKey, EXIT, type Session, UsageError } from '../../../cli/index.ts'
import { pages, printResult, printRows, reportIfUnknown, send, textColumn, timeColumn, valueColumns } from './calls.ts'

const ERROR_PREVIEW_CHARS = 80
const PAGE_JOBS_MAX = 1000

const COLUMNS: readonly Column<ListedJob>[] = [
  textColumn('id', (job) => job.id),
  { name: 'attempts', value: (job) => job.attempts },
  ...valueColumns<ListedJob>(),
  { name: 'state', value: (job) => job.state },
  timeColumn('dueAt', (job) => job.dueAt),
  timeColumn('scheduledAt', (job) => job.scheduledAt),
  timeColumn('failedAt', (job) => job.failedAt),
  textColumn('lastError', (job) => job.lastError, ERROR_PREVIEW_CHARS),
]

export async function listJobs(
  session: Session,
  queue: string,
  { state, limit: text }: { readonly state?: JobStateName; readonly limit: string },
): Promise<void> {
  if (!/^[1-9]\d*$/.test(text)) throw new UsageError('--limit must be a positive integer')
  const jobs: ListedJob[] = []
  const read = (cursor: string | undefined) =>
    send(session, 'queues/jobs', queue, { state, cursor, limit: Math.min(PAGE_JOBS_MAX, Number(text) - jobs.length) })
  for await (const page of pages(read)) if (jobs.push(...page.jobs) >= Number(text)) break
  if (jobs.length === 0 && (await reportIfUnknown(session, queue))) return
  const used = COLUMNS.filter(({ value }) => jobs.length === 0 || jobs.some((job) => value(job) !== null))
  await printRows(session, 'jobs', jobs, COLUMNS, used)
}

export async function retry(session: Session, queue: string, { id }: { readonly id?: string }): Promise<void> {
  const count = await sumPages((cursor) => send(session, 'queues/retry', queue, { id, cursor }))
  if (id !== undefined && count === 0) throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', 'no dead letter has this id')
  if (count === 0 && (await reportIfUnknown(session, queue))) return
  await printCount(session, 'retried', count)
}

export async function remove(session: Session, queue: string, { id }: { readonly id: string }): Promise<void> {
  const { ok } = await send(session, 'queues/cancel', queue, { id })
  if (!ok) throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', 'no job has this id')
  await printCount(session, 'deleted', 1)
}

export async function purge(
  session: Session,
  queue: string,
  flags: { readonly state: JobStateName | 'all'; readonly yes?: true },
): Promise<void> {
  const state = flags.state === 'all' ? undefined : flags.state
  const selection = state === undefined ? 'all jobs' : `the ${state} jobs`
  await confirm(session.context, flags.yes === true, `delete ${selection} of queue ${displayJsonKey({ key: queue })}`)
  const count = await sumPages((cursor) => send(session, 'queues/purge', queue, { state, cursor }))
  if (count === 0 && (await reportIfUnknown(session, queue))) return
  await printCount(session, 'deleted', count)
}

async function sumPages(read: (cursor: string | undefined) => Promise<Results['queues/purge']>): Promise<number> {
  let total = 0
  for await (const { count } of pages(read)) total += count
  return total
}

function printCount(session: Session, field: string, count: number): Promise<void> {
  return printResult(session, field, count, `${field} ${count} ${count === 1 ? 'job' : 'jobs'}`)
}
