/** `flotilla collection check` and `rebuild`: run `Collection` on the stored definition, and report what it found. */
import { type CheckResult, Collection } from '../../../src/recipes/collection/index.ts'
import { type Column, formatDetails, printable, type Session, write } from '../../cli/index.ts'
import { partitioning, withClient, withProgress } from './connection.ts'
import {
  type JsonName,
  jsonName,
  maintenanceCommand,
  rejectMisplacedRecords,
  requireCollection,
  type Selection,
} from './definitions.ts'

type Action = 'check' | 'rebuild'

interface Report extends JsonName, CheckResult {
  /** Whether the indexes and totals now agree with the records. */
  readonly ok: boolean
}

/** The length at which `CheckResult` cuts its lists. */
const LISTED_MAX = 100
const RECORDS_REMAIN = 'a rebuild changes no record, so duplicates and invalid records remain'

const COLUMNS: readonly Column<Report>[] = [
  ...(['name', 'keyEncoding', 'ok', 'records', 'entries', 'missing', 'extra'] as const).map((name) => ({
    name,
    value: (report: Report) => report[name],
  })),
  ...(['duplicates', 'invalid', 'unbuilt', 'wrongTotals', 'divergedPartitions'] as const).map((name) => ({
    name,
    value: (report: Report) => report[name].length,
  })),
  { name: 'partition', value: ({ partition }) => partition },
]

/** Prints the result, and returns whether the indexes now agree with the records. */
export async function maintain(session: Session, action: Action, selection: Selection): Promise<boolean> {
  const result = await run(session, action, selection)
  const { missing, extra, duplicates, invalid, unbuilt, wrongTotals, divergedPartitions } = result
  const repairable = missing + extra + wrongTotals.length + divergedPartitions.length
  const ok = (action === 'check' ? repairable : 0) + duplicates.length + invalid.length + unbuilt.length === 0
  const report: Report = { ...jsonName(selection), ok, ...result }
  await session.print({
    document: report,
    items: [report],
    columns: COLUMNS,
    table: () => textOf(action, report, session.suggest(maintenanceCommand('rebuild', selection))),
    raw: `${JSON.stringify(report)}\n`,
  })
  if (action === 'rebuild' && !ok && session.format !== 'table')
    await write(session.context.stderr, `warning: ${RECORDS_REMAIN}\n`)
  return ok
}

async function run(session: Session, action: Action, selection: Selection): Promise<CheckResult> {
  const stored = await requireCollection(session, selection)
  await rejectMisplacedRecords(session, stored)
  const { name, partition } = stored
  return await withClient(session, stored, maintenanceCommand(action, stored), (client, options) =>
    withProgress(session, action === 'check' ? 'checked' : 'rebuilt', (progress) => {
      const whole = new Collection(client, name, partitioning(stored))
      return (partition === undefined ? whole : whole.partition(partition))[action]({ ...options, ...progress })
    }),
  )
}

function textOf(action: Action, report: Report, rebuild: string): string {
  const { ok, records, entries, missing, extra, duplicates, invalid, unbuilt, wrongTotals, divergedPartitions } = report
  const isCheck = action === 'check'
  const count = ({ length }: readonly unknown[]): string => `${length}${length < LISTED_MAX ? '' : ' or more'}`
  const summary = formatDetails([
    ['records', records],
    ['entries', entries],
    [isCheck ? 'missing entries' : 'missing entries added', missing],
    [isCheck ? 'extra entries' : 'extra entries deleted', extra],
    ['duplicate values', count(duplicates)],
    ['invalid records', count(invalid)],
  ])
  const quoted = (id: string): string => JSON.stringify(id)
  const place = ({ partition }: { readonly partition?: string }): string =>
    partition === undefined ? '' : `partition ${quoted(partition)}: `
  const findings = [
    ...duplicates.map(
      ({ index, ids, ...rest }) =>
        `${place(rest)}index ${index}: the records ${ids.map(quoted).join(', ')} have the same value`,
    ),
    ...invalid.map(
      ({ index, id, message, ...rest }) =>
        `${place(rest)}${index === undefined ? '' : `index ${index}: `}the record ${quoted(id)} is invalid: ${message}`,
    ),
    ...unbuilt.map((index) => `index ${index} is not built`),
    ...wrongTotals.map(
      ({ total, ...rest }) => `${place(rest)}total ${total} ${isCheck ? 'differs' : 'differed'} from the records`,
    ),
    ...divergedPartitions.map(
      (partition) => `${place({ partition })}its indexes and totals ${isCheck ? 'are' : 'were'} not the collection's`,
    ),
  ]
  const failure =
    duplicates.length + invalid.length > 0
      ? `failed: ${RECORDS_REMAIN}\ncorrect the records or their index, and then run: ${rebuild}`
      : `failed\nrepair the indexes with: ${rebuild}`
  const success = isCheck ? 'passed' : 'rebuilt'
  const sections = [summary, findings.map((line) => printable(line)).join('\n'), ok ? success : failure]
  return sections.filter((section) => section !== '').join('\n\n')
}
