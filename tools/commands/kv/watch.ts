/** `flotilla watch [PREFIX]`: streams changes. If a gateway fails, resumes on another after the last event. */
import type { Command } from 'commander'
import type { WatchDocument } from '../../../src/gateway/documents/index.ts'
import {
  argumentBytes,
  displayJsonKey,
  parseWhole,
  percentEncode,
  printable,
  type Session,
  type StreamedEvent,
  UsageError,
} from '../../cli/index.ts'
import { follow } from '../diagnostics/history-query.ts'
import { examples, type Registry, withSession } from '../registry.ts'

interface WatchFlags {
  readonly only?: string
  readonly start?: string
  readonly end?: string
  readonly from?: string
  readonly initial?: true
  readonly previous?: true
  readonly limit?: string
  readonly keyBase64?: true
}

const TYPE_CHARS = 'restart'.length

export function addWatch(parent: Command, registry: Registry): void {
  parent
    .command('watch')
    .description('stream changes to a key, prefix or range')
    .argument('[prefix]', 'watch keys with this prefix')
    .option('--only <key>', 'watch a single key')
    .option('--start <key>', 'start key (inclusive)')
    .option('--end <key>', 'end key (exclusive)')
    .option('--initial', 'list the existing keys first')
    .option('--previous', 'include the previous value with each change')
    .option('--from <token>', 'resume after this token from an earlier watch of the same keys')
    .option('--limit <n>', 'exit after this many changes (default: unlimited)')
    .option('--key-base64', 'decode the prefix, key and bounds from base64')
    .addHelpText(
      'after',
      `${examples(
        'flotilla watch user:                     watch keys with the prefix user:',
        'flotilla watch --only config --limit 1   wait for the next change of one key',
        'flotilla watch --initial -o ndjson       list all keys, then stream changes',
      )}\n\nThe changes to each key are delivered once and in order. JSON output includes resume tokens for --from.`,
    )
    .action((prefix: string | undefined, flags: WatchFlags, command: Command) => {
      const path = `/watch${pathOf(prefix, flags)}`
      const limit =
        flags.limit === undefined
          ? Number.POSITIVE_INFINITY
          : parseWhole('--limit', flags.limit, 1, Number.MAX_SAFE_INTEGER)
      return withSession(registry, command, (session) => watch(session, path, limit))
    })
}

function pathOf(prefix: string | undefined, flags: WatchFlags): string {
  if (flags.only !== undefined && (prefix ?? flags.start ?? flags.end) !== undefined)
    throw new UsageError('--only cannot be used with a prefix, --start or --end')
  const names = { prefix, key: flags.only, start: flags.start, end: flags.end }
  const words = Object.entries(names).flatMap(([name, text]) =>
    text === undefined ? [] : [`${name}=${percentEncode(argumentBytes(name, text, flags.keyBase64 === true))}`],
  )
  if (flags.initial === true) words.push('initial=true')
  if (flags.previous === true) words.push('previous=true')
  if (flags.from !== undefined) words.push(`from=${percentEncode(Buffer.from(flags.from, 'utf8'))}`)
  return words.length === 0 ? '' : `?${words.join('&')}`
}

async function watch(session: Session, path: string, limit: number): Promise<void> {
  if (session.format === 'csv') throw new UsageError('watch does not support csv output; use table or json')
  const isTable = session.format === 'table'
  let left = limit
  const print = (change: WatchDocument, { id, type }: StreamedEvent): string | undefined => {
    if (change.key !== undefined) left--
    if (!isTable) return JSON.stringify({ type, ...change, token: id })
    return type === 'progress' ? undefined : lineOf(type, change)
  }
  await follow<WatchDocument>(session, path, print, () => left <= 0)
}

function lineOf(type: string, change: WatchDocument): string {
  const { key, keyEncoding, value, encoding, previous, expired } = change
  const words = [type.padEnd(TYPE_CHARS)]
  if (key !== undefined) words.push(displayJsonKey({ key, keyEncoding }))
  if (value !== undefined) words.push(`= ${printable(value, encoding)}`)
  if (expired === true) words.push('(expired)')
  if (previous !== undefined) words.push(`(before: ${printable(previous.value, previous.encoding)})`)
  return words.join(' ').trimEnd()
}
