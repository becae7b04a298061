/**
 * `flotilla scan [PREFIX]` and `flotilla keys [PREFIX]`: list entries in key order. NDJSON, CSV and raw output are
 * streamed page by page; table and JSON output are buffered.
 */

import type { Command } from 'commander'
import { bytesToLatin1, intersectRanges } from '../../../src/base/index.ts'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import {
  argumentBytes,
  csvHeader,
  csvLine,
  formatTable,
  parseWhole,
  type Session,
  writeOrEnd,
} from '../../cli/index.ts'
import { spanOf } from '../../transfer/keys.ts'
import { type ScanOptions, scanPages } from '../../transfer/scan.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { entryColumns, entryTableColumns } from './entry-columns.ts'

export interface ScanFlags {
  readonly limit?: string
  readonly reverse?: true
  readonly start?: string
  readonly end?: string
  readonly keysOnly?: true
  readonly keyBase64?: true
}

export function addScan(parent: Command, registry: Registry): void {
  withRange(parent.command('scan'), 'list')
    .description('list keys and values in key order')
    .option('--limit <n>', 'maximum number of keys (default: all)')
    .option('--reverse', 'list in descending order')
    .option('--keys-only', 'omit values')
    .addHelpText(
      'after',
      `${examples(
        'flotilla scan user:                     every key that begins with user:',
        'flotilla scan user: --limit 10 --reverse',
        'flotilla scan --start a --end b --keys-only',
        'flotilla scan -o ndjson > backup        stream a result of any size',
      )}\n\nEach page is linearizable, but the scan is not a snapshot: it may or may not include concurrent writes.`,
    )
    .action((prefix: string | undefined, flags: ScanFlags, command: Command) => list(registry, command, prefix, flags))
}

export function addKeys(parent: Command, registry: Registry): void {
  withRange(parent.command('keys'), 'list')
    .description('list keys without their values')
    .option('--limit <n>', 'maximum number of keys (default: all)')
    .option('--reverse', 'list in descending order')
    .addHelpText('after', examples('flotilla keys user:', 'flotilla keys user: --limit 10 --reverse'))
    .action((prefix: string | undefined, flags: ScanFlags, command: Command) =>
      list(registry, command, prefix, { ...flags, keysOnly: true }),
    )
}

/** Adds the argument and options that select a key range. */
export function withRange(command: Command, verb: string): Command {
  return command
    .argument('[prefix]', `${verb} only keys with this prefix`)
    .option('--start <key>', 'start key (inclusive)')
    .option('--end <key>', 'end key (exclusive)')
    .option('--key-base64', 'decode the prefix and bounds from base64')
}

function list(registry: Registry, command: Command, prefix: string | undefined, flags: ScanFlags): Promise<void> {
  const span = selectedSpan(prefix, flags)
  const limit =
    flags.limit === undefined
      ? Number.POSITIVE_INFINITY
      : parseWhole('--limit', flags.limit, 1, Number.MAX_SAFE_INTEGER)
  const options = { span, limit, reverse: flags.reverse === true, keysOnly: flags.keysOnly === true }
  return withSession(registry, command, (session) => scan(session, options))
}

export function selectedSpan(prefix: string | undefined, flags: ScanFlags): KeySpan {
  const bytesOf = (name: string, text = ''): Uint8Array => argumentBytes(name, text, flags.keyBase64 === true)
  return intersectRanges(spanOf(bytesOf('prefix', prefix)), {
    start: bytesToLatin1(bytesOf('start', flags.start)),
    end: bytesToLatin1(bytesOf('end', flags.end)) || undefined,
  })
}

async function scan(session: Session, options: ScanOptions): Promise<void> {
  const { keysOnly = false } = options
  const { stdout } = session.context
  const columns = entryColumns(keysOnly)
  const items: EntryDocument[] = []
  let cursor: string | null = null
  let isFirst = true
  // An interactive command reports a failure at once instead of retrying.
  for await (const page of scanPages(session, { ...options, retry: (request) => request() })) {
    cursor = page.next
    switch (session.format) {
      case 'table':
      case 'json':
        items.push(...page.items)
        break
      case 'ndjson':
        await writeOrEnd(stdout, page.items.map((item) => `${JSON.stringify(item)}\n`).join(''))
        break
      case 'csv': {
        const header = isFirst ? `${csvHeader(columns)}\n` : ''
        await writeOrEnd(stdout, header + page.items.map((item) => `${csvLine(item, columns)}\n`).join(''))
        break
      }
      case 'raw':
        await writeOrEnd(stdout, `${Buffer.from(page.raw)}\n`)
        break
    }
    isFirst = false
  }
  if (session.format === 'json') {
    await session.print({ document: { items, next: cursor }, items, columns, table: () => '', raw: '' })
  } else if (session.format === 'table') {
    await writeOrEnd(stdout, items.length === 0 ? 'no keys\n' : `${formatTable(items, entryTableColumns(keysOnly))}\n`)
  }
}
