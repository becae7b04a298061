/** The `flotilla queue` commands for schedules. */
import type { ListedSchedule } from '../../../../src/protocol/coordination/index.ts'
import { CliError, type Column, EXIT, known, type Session } from '../../../cli/index.ts'
import { readValue } from '../put.ts'
import {
  pages,
  printResult,
  printRows,
  reportIfUnknown,
  send,
  shownTime,
  textColumn,
  timeColumn,
  valueColumns,
} from './calls.ts'

const COLUMNS: readonly Column<ListedSchedule>[] = [
  textColumn('schedule', (row) => row.schedule),
  textColumn('cron', (row) => row.cron),
  textColumn('timeZone', (row) => row.timeZone),
  timeColumn('nextAt', (row) => row.nextAt),
  ...valueColumns<ListedSchedule>(),
]

export async function listSchedules(session: Session, queue: string): Promise<void> {
  const found = await Array.fromAsync(pages((cursor) => send(session, 'queues/schedules', queue, { cursor })))
  const schedules = found.flatMap((page) => page.schedules)
  if (schedules.length === 0 && (await reportIfUnknown(session, queue))) return
  await printRows(session, 'schedules', schedules, COLUMNS)
}

export async function schedule(
  session: Session,
  queue: string,
  { cron, timeZone }: { readonly cron: string; readonly timeZone?: string },
  [name = '', text = '']: readonly string[],
): Promise<void> {
  const value = (text === '-' ? await readValue(session.context.stdin) : Buffer.from(text)).toString('base64')
  const { nextAt } = await send(session, 'queues/schedule', queue, { schedule: name, cron, timeZone, value })
  await printResult(session, 'nextAt', nextAt, `scheduled; the next job is at ${known(nextAt, shownTime)}`)
}

export async function unschedule(
  session: Session,
  queue: string,
  _flags: object,
  [name = '']: readonly string[],
): Promise<void> {
  const { ok } = await send(session, 'queues/unschedule', queue, { schedule: name })
  if (!ok) throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', 'no schedule has this name')
  await printResult(session, 'deleted', 1, 'deleted 1 schedule')
}
