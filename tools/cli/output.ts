/** Renders results in the formats of `-o`. */
import Table from 'cli-table3'
import { type CsvValue, csvRow } from '../../src/base/index.ts'

export const FORMATS = ['table', 'json', 'csv', 'ndjson', 'raw'] as const
export type Format = (typeof FORMATS)[number]

export interface Column<Item> {
  /** The header in CSV. */
  readonly name: string
  /** The table header. Defaults to `name`. */
  readonly title?: string
  readonly value: (item: Item) => CsvValue
  /** Formats the cell for tables. Defaults to `value`. */
  readonly show?: (item: Item) => string
  readonly align?: 'right'
}

/** The time that cli-table3 takes grows with the square of its rows. */
const CHUNK_ROWS_MAX = 200

/** Renders aligned columns without borders. */
export function formatTable<Item>(items: readonly Item[], columns: readonly Column<Item>[]): string {
  const head = columns.map((column) =>
    (column.title ?? column.name.replace(/(?<=[a-z0-9])[A-Z]/g, ' $&')).toUpperCase(),
  )
  const rows = items.map((item) =>
    columns.map((column) => (column.show === undefined ? plainText(column.value(item)) : column.show(item))),
  )
  const colAligns = columns.map((column) => column.align ?? 'left')
  const render = (widths: readonly number[]) =>
    Array.from({ length: Math.max(1, Math.ceil(rows.length / CHUNK_ROWS_MAX)) }, (_, i) => {
      const table = new Table({ ...PLAIN, head: i === 0 ? head : [], colAligns, colWidths: [...widths] })
      table.push(...rows.slice(i * CHUNK_ROWS_MAX, (i + 1) * CHUNK_ROWS_MAX))
      // Rendering fills in the widths that were not given.
      return { text: table.toString(), widths: table.options.colWidths }
    })
  const chunks = render([])
  const widths = columns.map((_, i) => chunks.reduce((max, chunk) => Math.max(max, chunk.widths[i] ?? 0), 0))
  return trimLines((chunks.length === 1 ? chunks : render(widths)).map(({ text }) => text).join('\n'))
}

/** Renders one name and value per line. */
export function formatDetails(details: readonly (readonly [name: string, value: string | number])[]): string {
  const table = new Table(PLAIN)
  for (const [name, value] of details) table.push([name, String(value)])
  return trimLines(table.toString())
}

const PLAIN: Table.TableConstructorOptions = {
  chars: {
    top: '',
    'top-mid': '',
    'top-left': '',
    'top-right': '',
    bottom: '',
    'bottom-mid': '',
    'bottom-left': '',
    'bottom-right': '',
    left: '',
    'left-mid': '',
    mid: '',
    'mid-mid': '',
    right: '',
    'right-mid': '',
    middle: '',
  },
  style: { 'padding-left': 0, 'padding-right': 2, head: [], border: [], compact: true },
}

function trimLines(text: string): string {
  return text
    .split('\n')
    .map((line) => line.trimEnd())
    .join('\n')
}

function plainText(value: CsvValue): string {
  return value === null || value === undefined ? '-' : String(value)
}

export function csvHeader<Item>(columns: readonly Column<Item>[]): string {
  return csvRow(columns.map((column) => column.name))
}

export function csvLine<Item>(item: Item, columns: readonly Column<Item>[]): string {
  return csvRow(columns.map((column) => column.value(item)))
}

export function formatJson(document: unknown): string {
  return JSON.stringify(document, undefined, 2)
}

/** Shows a dash for an unknown value. */
export function known<Value>(value: Value | null | undefined, show: (value: Value) => string): string {
  return value === null || value === undefined ? '-' : show(value)
}

/** Shows the last known value in parentheses if the current one is unknown. */
export function knownOrLast(
  value: number | null,
  last: number | null | undefined,
  show: (value: number) => string,
): string {
  return value === null && last !== null && last !== undefined ? `(${show(last)})` : known(value, show)
}

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const

/** Formats a rounded, human-readable size. */
export function shortBytes(bytes: number): string {
  let amount = bytes
  let unit = 0
  while (amount >= 1024 && unit < UNITS.length - 1) {
    amount /= 1024
    unit++
  }
  return `${unit === 0 || amount >= 100 ? Math.round(amount) : amount.toFixed(1)} ${UNITS[unit]}`
}

/** Formats a duration in its largest whole unit. */
export function shortDuration(seconds: number): string {
  if (seconds < 60) return `${Math.floor(seconds)}s`
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m`
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)}h`
  return `${Math.floor(seconds / 86_400)}d`
}
