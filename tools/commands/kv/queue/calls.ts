/** The requests and the output that the `flotilla queue` commands share. */
import type { Arguments, EncodedValue, OperationName, Results } from '../../../../src/protocol/coordination/index.ts'
import {
  CliError,
  type Column,
  callData,
  displayJsonKey,
  formatTable,
  keyOf,
  known,
  printable,
  type Session,
  write,
} from '../../../cli/index.ts'

const PREVIEW_CHARS = 60

export async function send<Name extends OperationName>(
  session: Session,
  name: Name,
  queue: string | Parameters<typeof keyOf>[0],
  fields: Arguments[Name],
): Promise<Results[Name]> {
  const key = keyOf(typeof queue === 'string' ? { key: queue } : queue)
  const { result } = await callData(session.client, (data, call) => data.coordinate(name, key, fields, call))
  return result as Results[Name]
}

export async function* pages<Page extends { readonly next: string | null }>(
  read: (cursor: string | undefined) => Promise<Page>,
): AsyncGenerator<Page> {
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page: Page = await read(cursor)
    yield page
    cursor = page.next
  }
}

/**
 * Reports a name that no queue has: in place of a table, or as a warning beside the other formats. Returns true if the
 * report replaces the result.
 */
export async function reportIfUnknown(session: Session, queue: string): Promise<boolean> {
  try {
    if ((await send(session, 'queues/describe', queue, {})).exists) return false
  } catch (error) {
    // The command has succeeded, so this check must not change its exit code.
    if (!(error instanceof CliError)) throw error
    return false
  }
  const { stdout, stderr } = session.context
  const isTable = session.format === 'table'
  await (isTable ? write(stdout, `${unknownQueue(queue)}\n`) : write(stderr, `warning: ${unknownQueue(queue)}\n`))
  return isTable
}

export function unknownQueue(queue: string): string {
  return `no queue has the name ${displayJsonKey({ key: queue })}`
}

/** The document has the rows under `field`. */
export function printRows<Row>(
  session: Session,
  field: string,
  rows: readonly Row[],
  columns: readonly Column<Row>[],
  tableColumns = columns,
): Promise<void> {
  const document = { [field]: rows }
  const table = (): string => formatTable(rows, tableColumns)
  return session.print({ document, items: rows, columns, table, raw: `${JSON.stringify(document)}\n` })
}

/** Prints a document of one field, or `sentence` in place of a table. */
export function printResult(
  session: Session,
  field: string,
  value: number | boolean | null,
  sentence: string,
): Promise<void> {
  const document = { [field]: value }
  return session.print({
    document,
    items: [document],
    columns: [{ name: field, value: () => value }],
    table: () => sentence,
    raw: `${JSON.stringify(document)}\n`,
  })
}

export function textColumn<Row>(name: string, text: (row: Row) => string | undefined, charsMax?: number): Column<Row> {
  return {
    name,
    value: (row) => text(row) ?? null,
    show: (row) => known(text(row), (each) => printable(each.slice(0, charsMax))),
  }
}

export function timeColumn<Row>(name: string, time: (row: Row) => number | null | undefined): Column<Row> {
  return { name, value: (row) => time(row) ?? null, show: (row) => known(time(row), shownTime) }
}

export function valueColumns<Row extends EncodedValue>(): Column<Row>[] {
  return [{ name: 'encoding', value: (row) => row.encoding }, textColumn('value', (row) => row.value, PREVIEW_CHARS)]
}

export function shownTime(ms: number): string {
  return new Date(ms).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? String(ms)
}
