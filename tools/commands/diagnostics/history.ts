/** `flotilla history`: shows each store's metric history as sparklines, with annotations for notable events. */
import type { Command } from 'commander'
import type { HistoryDocument } from '../../../src/gateway/documents/index.ts'
import { type Column, formatTable, printable, shortBytes, write } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { queryOf, warnAboutMissingStores } from './history-query.ts'

interface HistoryFlags {
  readonly since?: string
  readonly until?: string
  readonly store?: string
}

const DEFAULT_METRICS = 'requests,read_p99,write_p99,sync_p99,loop_delay_p99,gc_pause_max,cpu,memory'
/** The sparkline width that fits a terminal next to the other columns. */
const POINTS = 48
const BARS = '▁▂▃▄▅▆▇█'

interface Line {
  readonly figure: string
  readonly unit: string
  readonly store: string
  readonly values: readonly (number | null)[]
}

const known = ({ values }: Line): number[] => values.filter((value) => value !== null)
const lowest = (line: Line): number | undefined => (known(line).length === 0 ? undefined : Math.min(...known(line)))
const highest = (line: Line): number | undefined => (known(line).length === 0 ? undefined : Math.max(...known(line)))
const last = (line: Line): number | undefined => known(line).at(-1)

function column(name: string, value: (line: Line) => number | undefined): Column<Line> {
  return { name, value, show: (line) => amount(value(line), line.unit), align: 'right' }
}

const COLUMNS: readonly Column<Line>[] = [
  { name: 'figure', value: ({ figure }) => printable(figure) },
  { name: 'store', value: ({ store }) => printable(store) },
  { name: 'course', title: 'trend', value: () => undefined, show: ({ values }) => sparkline(values) },
  column('lowest', lowest),
  column('highest', highest),
  column('last', last),
]

export function addHistory(parent: Command, registry: Registry): void {
  parent
    .command('history')
    .description('show metric history for up to two weeks')
    .argument('[figures]', `metric names, separated by commas, or all (default: ${DEFAULT_METRICS})`)
    .option('--since <when>', 'start time: ISO 8601, or a duration ago such as 6h (default: 1h)')
    .option('--until <when>', 'end time, in the same format (default: now)')
    .option('--store <id>', 'show only this store')
    .addHelpText(
      'after',
      examples(
        'flotilla history',
        'flotilla history write_p99,sync_p99 --since 3h --until 2h',
        'flotilla history all --since 24h -o csv > figures.csv',
      ),
    )
    .action((figures: string = DEFAULT_METRICS, { since, until, store }: HistoryFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const query = { since, until, store, ...(figures === 'all' ? {} : { figures }) }
        if (session.format === 'csv') {
          const path = `/admin/history${queryOf({ ...query, format: 'csv' })}`
          const { body } = await session.client.send({ method: 'GET', path })
          await write(session.context.stdout, body)
          return
        }
        const points = session.format === 'table' ? String(POINTS) : undefined
        const { document, text } = await session.getJson<HistoryDocument>(
          `/admin/history${queryOf({ ...query, points })}`,
        )
        const lines = linesOf(document)
        const table = (): string => `${formatTable(lines, COLUMNS)}\n\n${footer(document)}`
        await session.print({ document, items: lines, columns: COLUMNS, table, raw: text })
        await warnAboutMissingStores(session, document.missing)
      }),
    )
}

/** Returns one row per metric and store, grouped by metric. */
function linesOf({ units, stores }: HistoryDocument): Line[] {
  return Object.entries(units).flatMap(([figure, unit]) =>
    stores.map(({ store, figures }) => ({ figure, unit, store, values: figures[figure] ?? [] })),
  )
}

/** The scale starts at zero, so bar height is proportional to the value. */
function sparkline(values: readonly (number | null)[]): string {
  const top = Math.max(...values.map((value) => value ?? 0))
  return values
    .map((value) => {
      if (value === null) return ' '
      return BARS[top === 0 ? 0 : Math.min(BARS.length - 1, Math.floor((value / top) * BARS.length))]
    })
    .join('')
}

function footer({ from, to, stepSeconds, marks }: HistoryDocument): string {
  const axis = `${from} to ${to}, ${stepSeconds} s per bar`
  return [axis, ...marks.map(({ ts, text }) => `${ts}  ${printable(text)}`)].join('\n')
}

function amount(value: number | undefined, unit: string): string {
  if (value === undefined) return '-'
  switch (unit) {
    case 'seconds':
      return value < 1 ? `${digits(value * 1000)} ms` : `${digits(value)} s`
    case 'bytes':
      return shortBytes(value)
    case 'bytes/s':
      return `${shortBytes(value)}/s`
    case 'share':
      return `${digits(value * 100)} %`
    case '/s':
      return `${digits(value)}/s`
    default:
      return digits(value)
  }
}

function digits(value: number): string {
  return value >= 100 || Number.isInteger(value) ? String(Math.round(value)) : String(Number(value.toPrecision(2)))
}
