/** `flotilla watch [PREFIX]`: each change of some keys as it happens. When a gateway stops, it goes on behind the last change at another one. */
import type { Command } from 'commander'
import type { WatchDocument } from '../../../src/gateway/documents/index.ts'
import {
  argumentBytes,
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
    .description('show each change of some keys as it happens')
    .argument('[prefix]', 'only keys that begin with this text')
    .option('--only <key>', 'only this key')
    .option('--start <key>', 'from this key on (inclusive)')
    .option('--end <key>', 'up to this key (exclusive)')
    .option('--initial', 'first what is there')
    .option('--previous', 'also what was there before each change')
    .option('--from <token>', 'go on behind this event of an earlier watch of the same keys')
    .option('--limit <n>', 'end after so many changes (default: go on)')
    .option('--key-base64', 'prefix, key and bounds are given as base64')
    .addHelpText(
      'after',
      `${examples(
        'flotilla watch user:                     what happens to keys that begin with user:',
        'flotilla watch --only config --limit 1   wait for the next change of one key',
        'flotilla watch --initial -o ndjson       all keys, then each change, a JSON object a line',
      )}\n\nEach change of a key is shown once and in order; the tokens in JSON are where a later watch may go on.`,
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
    throw new UsageError('--only excludes a prefix, --start and --end')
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
  if (session.format === 'csv') throw new UsageError('a watch prints lines or JSON, not csv')
  const isForPeople = session.format === 'table'
  let left = limit
  const print = (change: WatchDocument, { id, type }: StreamedEvent): string | undefined => {
    if (change.key !== undefined) left--
    if (!isForPeople) return JSON.stringify({ type, ...change, token: id })
    return type === 'progress' ? undefined : lineOf(type, change)
  }
  await follow<WatchDocument>(session, path, print, () => left <= 0)
}

function lineOf(type: string, change: WatchDocument): string {
  const { key, keyEncoding, value, encoding, previous, expired } = change
  const words = [type.padEnd(TYPE_CHARS)]
  if (key !== undefined) words.push(printable(key, keyEncoding))
  if (value !== undefined) words.push(`= ${printable(value, encoding)}`)
  if (expired === true) words.push('(it was due)')
  if (previous !== undefined) words.push(`(before: ${printable(previous.value, previous.encoding)})`)
  return words.join(' ').trimEnd()
}
