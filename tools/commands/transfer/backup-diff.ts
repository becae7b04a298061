/** `flotilla backup-diff DIR`: streams the keys that were added, changed or deleted since a backup or restore point. */
import type { Command } from 'commander'
import { latin1ToBytes, utf8Decode } from '../../../src/base/index.ts'
import { readCatalog, type Source } from '../../backup/catalog.ts'
import { readIntactFile } from '../../backup/record-file.ts'
import { type ChangeKind, changeOf, type Pair, pairsOf } from '../../backup/restore/compare.ts'
import { selectedPartitions } from '../../backup/restore/contents.ts'
import { restoreTimeOf } from '../../backup/restore/restore-time.ts'
import { SortedChanges } from '../../backup/restore/sorted-changes.ts'
import { openStorage } from '../../backup/storage/open-storage.ts'
import {
  type Column,
  csvHeader,
  csvLine,
  displayJsonKey,
  displayKey,
  type Format,
  type JsonKey,
  jsonKey,
  printable,
  type Session,
  write,
  writeOrEnd,
} from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { isUserKey } from '../../transfer/keys.ts'
import { scanPages } from '../../transfer/scan.ts'
import { snapshotPages } from '../../transfer/snapshot.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { AT_HELP, chooseFor, FROM_CLUSTER_HELP, type SourceFlags, selectionOf } from './backup-source.ts'

/** Output is written, and progress shown, after this many keys or characters. */
const BUFFERED_KEYS_MAX = 1_000
const BUFFERED_CHARS_MAX = 64 * 1024

interface DiffFlags extends SourceFlags {
  readonly values?: true
  readonly keyBase64?: true
}

export function addBackupDiff(parent: Command, registry: Registry): void {
  parent
    .command('backup-diff')
    .description('list the keys that changed since a backup or restore point')
    .argument('<dir>', 'a backup, or a directory or s3:// URL with backups (uses the newest of this cluster)')
    .option('--at <time>', AT_HELP)
    .option('--from-cluster <name>', FROM_CLUSTER_HELP)
    .option('--prefix <prefix>', 'compare only the keys with this prefix')
    .option('--into <prefix>', 'with --prefix: compare them with the keys under this prefix of the cluster')
    .option('--key-base64', 'decode the prefixes from base64')
    .option('--values', 'include the value and TTL before and after each change')
    .addHelpText(
      'after',
      `${examples(
        'flotilla backup-diff /var/backups/flotilla',
        'flotilla backup-diff s3://bucket/prod --at 15m --prefix orders/id/ --values > changes.ndjson',
      )}\n\nIt compares the backup with a snapshot of the cluster, changes nothing, and needs a token of role read. Every output format is streamed, and the default for a pipe is ndjson. The exit code is 0 whether or not keys differ.`,
    )
    .action((location: string, flags: DiffFlags, command: Command) =>
      withSession(registry, command, (session) => diff(session, location, flags), 'ndjson'),
    )
}

async function diff(session: Session, location: string, flags: DiffFlags): Promise<void> {
  const { context } = session
  const selection = selectionOf(flags, flags.keyBase64)
  const atMs = flags.at === undefined ? undefined : restoreTimeOf(flags.at, context.clock.wallMs())
  const catalog = await readCatalog(await openStorage(location, context))
  const { source } = await chooseFor(session, catalog, flags, atMs)
  // Reject a token that does not cover the range before a long log is read.
  await scanPages(session, { span: selection.target, keysOnly: true, limit: 1 }).next()
  const warn = (text: string) => write(context.stderr, `warning: ${text}\n`)
  const sorted = new SortedChanges()
  try {
    const partitions = await selectedPartitions(source, selection, sorted, readIntactFile)
    let isTorn = false
    const pages = snapshotPages(session, latin1ToBytes(selection.into), undefined, () => {
      isTorn = true
    })
    const counts = await printDifferences(session, source, pairsOf(partitions, pages), flags.values === true)
    const { added, changed, deleted, expired, equal } = counts
    if (isTorn)
      await warn('the cluster was not read at one time, because no snapshot was available for the whole comparison')
    if (changed + deleted + equal === 0 && !selection.isEverything)
      await warn(`no key had the prefix ${displayKey(selection.prefix)} at ${source.takenAt}`)
    const expiries = expired === 0 ? '' : ` (${expired} expired)`
    const summary = `${added} added, ${changed} changed, ${deleted} deleted${expiries}, ${equal} equal`
    await write(context.stderr, `keys since ${source.takenAt}: ${summary}\n`)
  } finally {
    await sorted.close()
  }
}

/** `expired` counts some of the deleted keys. */
type DiffCounts = Readonly<Record<ChangeKind | 'expired', number>>

interface Side {
  readonly value: string
  readonly encoding: 'utf8' | 'base64'
  readonly expiresIn: number | undefined
  /** Only of the cluster's side, because a restore point has none. */
  readonly revision?: number
}

interface Difference extends JsonKey {
  readonly change: Exclude<ChangeKind, 'equal'>
  /** The key is deleted, and the TTL that it had in the backup has run out. */
  readonly expired?: true
  readonly before?: Side
  readonly after?: Side
}

interface DiffFormat {
  readonly head: string
  readonly line: (difference: Difference, isFirst: boolean) => string
  readonly tail: (counts: DiffCounts) => string
}

const KEY_COLUMNS: readonly Column<Difference>[] = [
  { name: 'change', value: ({ change }) => change },
  { name: 'key', value: ({ key }) => key },
  { name: 'keyEncoding', value: ({ keyEncoding }) => keyEncoding ?? 'utf8' },
  { name: 'expired', value: ({ expired }) => expired === true },
]
const VALUE_COLUMNS = (['before', 'after'] as const).flatMap((side): Column<Difference>[] => [
  { name: side, value: (difference) => difference[side]?.value },
  { name: `${side}Encoding`, value: (difference) => difference[side]?.encoding },
  { name: `${side}ExpiresIn`, value: (difference) => difference[side]?.expiresIn },
])

function differenceOf(
  { key, before, after }: Pair,
  change: Difference['change'],
  isExpired: boolean,
  hasValues: boolean,
): Difference {
  const difference = { change, ...jsonKey(latin1ToBytes(key)), ...(isExpired && { expired: true as const }) }
  if (!hasValues) return difference
  const { value = '', encoding = 'utf8', expiresIn } = after ?? {}
  return {
    ...difference,
    ...(before && { before: { ...jsonValue(before.value), expiresIn: before.expiresIn } }),
    ...(after && { after: { value, encoding, expiresIn, revision: after.revision } }),
  }
}

function jsonValue(value: Buffer): Pick<Side, 'value' | 'encoding'> {
  const text = utf8Decode(value)
  return text === undefined
    ? { value: value.toString('base64'), encoding: 'base64' }
    : { value: text, encoding: 'utf8' }
}

/** The output formats of `backup-diff`. Each is written one difference at a time, so no table has aligned values. */
function diffFormat(format: Format, { location, takenAt }: Source, hasValues: boolean): DiffFormat {
  switch (format) {
    case 'table':
      return { head: '', line: textOf, tail: () => '' }
    case 'ndjson':
    case 'raw':
      return { head: '', line: (difference) => `${JSON.stringify(difference)}\n`, tail: () => '' }
    case 'csv': {
      const columns = hasValues ? [...KEY_COLUMNS, ...VALUE_COLUMNS] : KEY_COLUMNS
      const line = (difference: Difference) => `${csvLine(difference, columns)}\n`
      return { head: `${csvHeader(columns)}\n`, line, tail: () => '' }
    }
    case 'json':
      return {
        head: `{${membersOf({ backup: location, takenAt })},"items":[`,
        line: (difference, isFirst) => `${isFirst ? '' : ','}\n${JSON.stringify(difference)}`,
        tail: (counts) => `\n],${membersOf(counts)}}\n`,
      }
  }
}

function membersOf(object: object): string {
  return JSON.stringify(object).slice(1, -1)
}

function textOf({ change, expired, before, after, ...key }: Difference): string {
  const title = `${change.padEnd('changed'.length)}  ${displayJsonKey(key)}${expired ? '  (expired)' : ''}\n`
  return title + sideText('-', before) + sideText('+', after)
}

function sideText(sign: string, side: Side | undefined): string {
  if (side === undefined) return ''
  const ttl = side.expiresIn === undefined ? '' : `  (TTL ${side.expiresIn}s)`
  return `  ${sign} ${printable(side.value, side.encoding)}${ttl}\n`
}

async function printDifferences(
  { context, format }: Session,
  source: Source,
  pairs: AsyncIterable<Pair>,
  hasValues: boolean,
): Promise<DiffCounts> {
  const { head, line, tail } = diffFormat(format, source, hasValues)
  const ageMs = context.clock.wallMs() - Date.parse(source.takenAt)
  const counts = { added: 0, changed: 0, deleted: 0, expired: 0, equal: 0 }
  const progress = new ProgressLine(context, 'compared')
  let keys = 0
  let bytes = 0
  let text = head
  const flush = async (): Promise<void> => {
    if (text === '') return
    if (context.stdout.isTTY === true) await progress.clear()
    await writeOrEnd(context.stdout, text)
    text = ''
  }
  try {
    for await (const pair of pairs) {
      const { key, before } = pair
      if (!isUserKey(key)) continue
      const change = changeOf(pair)
      if (change !== 'equal') {
        const isExpired = change === 'deleted' && before?.expiresIn !== undefined && before.expiresIn * 1000 <= ageMs
        if (isExpired) counts.expired++
        text += line(differenceOf(pair, change, isExpired, hasValues), keys === counts.equal)
      }
      counts[change]++
      bytes += key.length + (before?.value.length ?? 0)
      if (++keys % BUFFERED_KEYS_MAX !== 0 && text.length < BUFFERED_CHARS_MAX) continue
      await flush()
      // JSON stops in the middle of a line, which the progress would erase.
      if (format !== 'json' || context.stdout.isTTY !== true) await progress.show({ keys, bytes, fraction: undefined })
    }
    text += tail(counts)
    await flush()
    return counts
  } finally {
    await progress.clear()
  }
}
