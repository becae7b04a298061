/** `flotilla du`: the largest child prefixes. Its memory does not depend on their number. */
import type { Command } from 'commander'
import type { UsageDocument } from '../../../src/gateway/documents/index.ts'
import {
  argumentBytes,
  type Column,
  displayJsonKey,
  formatTable,
  parseWhole,
  percentEncode,
  type Session,
  shortBytes,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

type Row = UsageDocument['prefixes'][number]
type Sum = Pick<Row, 'keys' | 'bytes' | 'estimated'>

const COLUMNS = (['prefix', 'keyEncoding', 'keys', 'bytes', 'estimated'] as const).map(
  (name): Column<Row> => ({ name, value: (row) => row[name] }),
)

export function addDu(parent: Command, registry: Registry): void {
  parent
    .command('du')
    .description('show the keys and bytes of each child prefix, largest first; "about" marks an estimate')
    .argument('[prefix]', 'the parent prefix; a child ends at the next slash or colon')
    .option('--limit <n>', 'the number of prefixes to show', '100')
    .option('--key-base64', 'decode the prefix from base64')
    .addHelpText('after', examples('flotilla du', 'flotilla du t/ --limit 10'))
    .action((prefix: string | undefined, flags: { limit: string; keyBase64?: true }, command: Command) => {
      const bytes = argumentBytes('prefix', prefix ?? '', flags.keyBase64 === true)
      const limit = parseWhole('--limit', flags.limit, 1, 1_000_000)
      return withSession(registry, command, (session) => show(session, bytes, limit))
    })
}

async function show(session: Session, parent: Uint8Array, limit: number): Promise<void> {
  const prefixes: Row[] = []
  let total: Sum = { keys: 0, bytes: 0, estimated: false }
  let omitted = 0
  const trim = (): void => {
    omitted += prefixes.sort((one, other) => other.bytes - one.bytes).splice(limit).length
  }
  for await (const row of rowsOf(session, parent)) {
    total = plus(total, row)
    if (prefixes.push(row) > 2 * limit) trim()
  }
  trim()
  const labelled = prefixes.map((row) => ({
    ...row,
    label: isParent(row, parent) ? '(other keys)' : displayJsonKey({ ...row, key: row.prefix }),
  }))
  const last = { ...total, label: omitted === 0 ? '(total)' : `(total, with ${omitted} more prefixes)` }
  const document = { prefixes, omitted, total }
  await session.print({
    document,
    items: prefixes,
    columns: COLUMNS,
    table: () => tableOf([...labelled, last]),
    raw: `${JSON.stringify(document)}\n`,
  })
}

/** Joins the rows that span pages. */
async function* rowsOf(session: Session, parent: Uint8Array): AsyncGenerator<Row> {
  let child: Row | undefined
  let others: Row | undefined
  for (let cursor = ''; ;) {
    const { document } = await session.getJson<UsageDocument>(`/usage?prefix=${percentEncode(parent)}${cursor}`)
    for (const row of document.prefixes) {
      if (isParent(row, parent)) others = plus(row, others)
      else if (child === undefined || (child.prefix === row.prefix && child.keyEncoding === row.keyEncoding))
        child = plus(row, child)
      else {
        yield child
        child = row
      }
    }
    if (document.next === null) break
    cursor = `&cursor=${encodeURIComponent(document.next)}`
  }
  yield* [child, others].filter((row) => row !== undefined)
}

function isParent({ prefix, keyEncoding }: Row, parent: Uint8Array): boolean {
  return Buffer.byteLength(prefix, keyEncoding) === parent.length
}

function plus<Own extends Sum>(one: Own, other: Sum | undefined): Own {
  if (other === undefined) return one
  return {
    ...one,
    keys: one.keys + other.keys,
    bytes: one.bytes + other.bytes,
    estimated: one.estimated || other.estimated,
  }
}

function tableOf(rows: readonly (Sum & { readonly label: string })[]): string {
  const about = ({ estimated }: Sum): string => (estimated ? 'about ' : '')
  return formatTable(rows, [
    { name: 'size', value: (row) => about(row) + shortBytes(row.bytes), align: 'right' },
    { name: 'keys', value: (row) => about(row) + row.keys, align: 'right' },
    { name: 'prefix', value: ({ label }) => label },
  ])
}
