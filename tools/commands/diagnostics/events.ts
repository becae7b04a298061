/** `flotilla events [-f]`: lists cluster events, newest first, or streams them. */
import { type Command, Option } from 'commander'
import { LIMITS } from '../../../src/base/index.ts'
import type { EventDocument, MissingStoreDocument } from '../../../src/gateway/documents/index.ts'
import {
  CliError,
  type Column,
  displayBound,
  displayJsonKey,
  formatTable,
  parseResponse,
  printable,
  type Session,
  UsageError,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { follow, type HistoryFlags, queryOf, warn, warnAboutMissingStores } from './history-query.ts'
import { STATISTICS_COLUMNS, type Stats } from './rpc-log.ts'

interface EventsFlags extends HistoryFlags {
  readonly follow?: true
  readonly all?: true
  readonly until?: string
  readonly stats?: true
  readonly rpcs?: true
  readonly level?: string
  readonly store?: string
}

type Filter = Readonly<Record<string, string | undefined>>

interface EventsResponse {
  readonly events: readonly EventDocument[]
  readonly missing?: readonly MissingStoreDocument[]
  readonly next?: string
}

/** Reads the first page of `GET /events`, or all pages as one list. */
async function listEvents(session: Session, filter: Filter, isAll: boolean) {
  const events: EventDocument[] = []
  const missing = new Map<string, MissingStoreDocument>()
  for (let cursor: string | undefined; ;) {
    const { text, warning } = await readPage(session, { ...filter, cursor }, isAll)
    const page = parseResponse<EventsResponse>(text)
    if (!isAll) return { document: page, text, warning }
    events.push(...page.events)
    for (const each of page.missing ?? []) missing.set(each.store, each)
    cursor = page.next
    if (cursor !== undefined) continue
    const document = { ...page, events, missing: [...missing.values()] }
    return { document, text: `${JSON.stringify(document)}\n`, warning }
  }
}

async function listEventsAsCsv(session: Session, filter: Filter, isAll: boolean) {
  let csv = ''
  const missing = new Set<string>()
  for (let cursor: string | undefined; ;) {
    const { text, warning, headers } = await readPage(session, { ...filter, format: 'csv', cursor }, isAll)
    csv += cursor === undefined ? text : text.slice(text.indexOf('\n') + 1)
    for (const store of headers['flotilla-missing-stores']?.toString().split(', ') ?? []) missing.add(store)
    cursor = headers['flotilla-next']?.toString()
    if (!isAll || cursor === undefined) return { csv, warning, missing: [...missing] }
  }
}

async function readPage(session: Session, filter: Filter, isAll: boolean) {
  const query = queryOf(isAll ? { ...filter, limit: String(LIMITS.scanPageItemsMax) } : filter)
  const { body, headers } = await session.client.send({ method: 'GET', path: `/events${query}` })
  return { text: body.toString('utf8'), warning: headers['flotilla-warning'], headers }
}

const COLUMNS: readonly Column<EventDocument>[] = [
  { name: 'ts', title: 'time', value: (event) => event.ts },
  { name: 'level', value: (event) => event.level },
  { name: 'store', value: (event) => printable(event.store) },
  { name: 'type', value: (event) => printable(event.type) },
  { name: 'group', value: (event) => event.group, align: 'right' },
  { name: 'term', value: (event) => event.term, align: 'right' },
  { name: 'index', value: (event) => event.index, align: 'right' },
  { name: 'peer', value: (event) => (event.peer === undefined ? undefined : printable(event.peer)) },
  { name: 'data', value: ({ data }) => dataText(data), show: (event) => dataText(withKeysDisplayed(event)) ?? '-' },
]

function dataText(data: EventDocument['data']): string | undefined {
  const words = Object.entries(data).map(
    ([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  )
  return words.length === 0 ? undefined : printable(words.join(' '))
}

/** Audit events have percent-encoded bounds, and a slow request may have a key. */
function withKeysDisplayed({ type, data }: EventDocument): EventDocument['data'] {
  const { keyEncoding, ...rest } = data
  if (type === 'slow_request' && typeof data.key === 'string')
    return {
      ...rest,
      key: displayJsonKey({ key: data.key, keyEncoding: keyEncoding === 'base64' ? 'base64' : 'utf8' }),
    }
  if (type !== 'range_deleted' && type !== 'queue_purged') return data
  const bounds = ['start', 'end'].filter((name) => typeof data[name] === 'string')
  return { ...data, ...Object.fromEntries(bounds.map((name) => [name, displayBound(String(data[name]))])) }
}

export function addEvents(parent: Command, registry: Registry): void {
  parent
    .command('events')
    .description('show cluster events: elections, membership changes, snapshots and failures')
    .option('-f, --follow', 'stream new events')
    .option('--stats', 'count recent events by type')
    .addOption(new Option('--rpcs', 'like --stats, and add the statistics of the RPC log').implies({ stats: true }))
    .option('--type <types>', 'event types, separated by commas, such as leader_changed')
    .option('--level <level>', 'minimum level: debug, info, warn or error')
    .option('--group <id>', 'show only events of this shard')
    .option('--peer <store>', 'show only events from or about this store')
    .option('--store <id>', 'query only this store')
    .option('--since <when>', 'start time: ISO 8601, or a duration ago such as 5m')
    .addOption(new Option('--until <when>', 'end time, in the same form').conflicts(['follow', 'rpcs']))
    .option('--limit <n>', 'maximum number of events, up to 1000 (default: 100)')
    .addOption(new Option('--all', 'list all matching events').conflicts(['follow', 'limit']))
    .addHelpText(
      'after',
      examples(
        'flotilla events --since 10m --level warn',
        'flotilla events --type leader_changed,election_won --group 3',
        'flotilla events --type range_deleted --since 24h --until 2h --all',
        'flotilla events -f',
        'flotilla events -o csv > events.csv',
      ),
    )
    .action((flags: EventsFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        if (flags.stats === true) {
          await printCounts(session, flags)
          return
        }
        const { follow: goesOn, type, level, group, peer, store, since, until, limit } = flags
        const filter = { type, level, group, peer, store, since, until, limit }
        if (goesOn !== true) {
          if (session.format === 'csv') {
            const { csv, warning, missing } = await listEventsAsCsv(session, filter, flags.all === true)
            await session.print({ document: null, items: [], columns: [], table: () => '', raw: csv }, 'raw')
            if (missing.length > 0) await warn(session, `events of these stores are missing: ${missing.join(', ')}`)
            await warn(session, warning)
            return
          }
          const { document, text, warning } = await listEvents(session, filter, flags.all === true)
          const table = (): string =>
            document.events.length === 0 ? 'no events' : formatTable(document.events, COLUMNS)
          await session.print({ document, items: document.events, columns: COLUMNS, table, raw: text })
          await warnAboutMissingStores(session, document.missing)
          await warn(session, warning)
          return
        }
        if (session.format === 'csv') throw new UsageError('--follow does not support csv output; use table or json')
        const asLine = session.format === 'table'
        await follow<EventDocument>(session, `/events${queryOf({ ...filter, format: 'sse' })}`, (event) =>
          asLine ? lineOf(event) : JSON.stringify(event),
        )
      }),
    )
}

interface TypeCount {
  readonly type: string
  readonly count: number
  readonly last: string
}

const COUNT_COLUMNS: readonly Column<TypeCount>[] = [
  { name: 'type', value: ({ type }) => printable(type) },
  { name: 'count', value: ({ count }) => count, align: 'right' },
  { name: 'last', value: ({ last }) => last },
]

/** Without `--all`, counts only the newest page. */
async function printCounts(session: Session, flags: EventsFlags): Promise<void> {
  const { type, level, group, peer, store, since, until, limit = String(LIMITS.scanPageItemsMax) } = flags
  const filter = { type, level, group, peer, store, since, until, limit }
  const { document, text, warning } = await listEvents(session, filter, flags.all === true)
  const counts = new Map<string, TypeCount>()
  for (const event of document.events) {
    const { count = 0, last = event.ts } = counts.get(event.type) ?? {}
    counts.set(event.type, { type: event.type, count: count + 1, last })
  }
  const items = [...counts.values()].sort((left, right) => right.count - left.count)
  const rpcs = flags.rpcs && (await rpcStatistics(session, flags))
  const rpcTable = rpcs?.figures.length
    ? `\n\nRPCs sent by the connected store:\n${formatTable(rpcs.figures, STATISTICS_COLUMNS)}`
    : ''
  const table = (): string => (items.length === 0 ? 'no events' : formatTable(items, COUNT_COLUMNS)) + rpcTable
  await session.print({ document: { types: items, rpcs }, items, columns: COUNT_COLUMNS, table, raw: text })
  await warnAboutMissingStores(session, document.missing)
  await warn(session, warning)
}

/** Returns undefined if the gateway has no RPC log. */
async function rpcStatistics(session: Session, { group, peer, since }: EventsFlags): Promise<Stats | undefined> {
  try {
    return (await session.getJson<Stats>(`/rpc-log/stats${queryOf({ group, peer, since })}`)).document
  } catch (error) {
    if (error instanceof CliError && error.code === 'ROUTE_NOT_FOUND') return undefined
    throw error
  }
}

function lineOf(event: EventDocument): string {
  const { ts, level, store, type, group, term, index, peer } = event
  const where = Object.entries({ group, term, index, peer }).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${value}`],
  )
  const words = [ts, level.padEnd(5), store, type, ...where, dataText(withKeysDisplayed(event)) ?? '']
  return printable(words.join(' ').trimEnd())
}
