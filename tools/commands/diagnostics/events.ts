/** `flotilla events [-f]`: lists cluster events, newest first, or streams them. */
import { type Command, Option } from 'commander'
import { LIMITS } from '../../../src/base/index.ts'
import type { EventDocument, MissingStoreDocument } from '../../../src/gateway/documents/index.ts'
import {
  CliError,
  type Column,
  formatTable,
  parseResponse,
  printable,
  type Session,
  UsageError,
} from '../../cli/index.ts'
import type { Older } from '../../cli/older.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { follow, type HistoryFlags, queryOf, warn, warnAboutMissingStores } from './history-query.ts'
import { STATISTICS_COLUMNS, type Stats } from './rpc-log.ts'

/** Release 0.1.0 omits `data` if it is empty. */
type Event = Older<EventDocument, 'data'>

interface EventsResponse {
  readonly events: readonly Event[]
  readonly missing?: readonly MissingStoreDocument[]
}

interface EventsFlags extends HistoryFlags {
  readonly follow?: true
  readonly stats?: true
  readonly rpcs?: true
  readonly level?: string
  readonly store?: string
}

/** Present if the response has only part of the matches. */
const WARNING_HEADER = 'flotilla-warning'

const COLUMNS: readonly Column<Event>[] = [
  { name: 'ts', title: 'time', value: (event) => event.ts },
  { name: 'level', value: (event) => event.level },
  { name: 'store', value: (event) => printable(event.store) },
  { name: 'type', value: (event) => printable(event.type) },
  { name: 'group', value: (event) => event.group, align: 'right' },
  { name: 'term', value: (event) => event.term, align: 'right' },
  { name: 'index', value: (event) => event.index, align: 'right' },
  { name: 'peer', value: (event) => (event.peer === undefined ? undefined : printable(event.peer)) },
  { name: 'data', value: (event) => dataText(event) },
]

function dataText({ data }: Event): string | undefined {
  const words = Object.entries(data ?? {}).map(
    ([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  )
  return words.length === 0 ? undefined : printable(words.join(' '))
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
    .option('--limit <n>', 'maximum number of events, up to 1000 (default: 100)')
    .addHelpText(
      'after',
      examples(
        'flotilla events --since 10m --level warn',
        'flotilla events --type leader_changed,election_won --group 3',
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
        const { follow: goesOn, type, level, group, peer, store, since, limit } = flags
        const filter = { type, level, group, peer, store, since, limit }
        if (goesOn !== true) {
          if (session.format === 'csv') {
            const path = `/events${queryOf({ ...filter, format: 'csv' })}`
            const { body, headers } = await session.client.send({ method: 'GET', path })
            await session.print({ document: null, items: [], columns: [], table: () => '', raw: body }, 'raw')
            await warn(session, headers[WARNING_HEADER])
            return
          }
          const { document, text, warning } = await listEvents(session, queryOf(filter))
          const table = (): string =>
            document.events.length === 0 ? 'no events' : formatTable(document.events, COLUMNS)
          await session.print({ document, items: document.events, columns: COLUMNS, table, raw: text })
          await warnAboutMissingStores(session, document.missing)
          await warn(session, warning)
          return
        }
        if (session.format === 'csv') throw new UsageError('--follow does not support csv output; use table or json')
        const asLine = session.format === 'table'
        await follow<Event>(session, `/events${queryOf({ ...filter, format: 'sse' })}`, (event) =>
          asLine ? lineOf(event) : JSON.stringify(event),
        )
      }),
    )
}

async function listEvents(session: Session, query: string) {
  const { body, headers } = await session.client.send({ method: 'GET', path: `/events${query}` })
  const text = body.toString('utf8')
  return { document: parseResponse<EventsResponse>(text), text, warning: headers[WARNING_HEADER] }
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

/** Counts the newest events, up to the limit of one response. */
async function printCounts(session: Session, flags: EventsFlags): Promise<void> {
  const { type, level, group, peer, store, since, limit = String(LIMITS.scanPageItemsMax) } = flags
  const query = queryOf({ type, level, group, peer, store, since, limit })
  const { document, text, warning } = await listEvents(session, query)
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

function lineOf(event: Event): string {
  const { ts, level, store, type, group, term, index, peer } = event
  const where = Object.entries({ group, term, index, peer }).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${value}`],
  )
  const words = [ts, level.padEnd(5), store, type, ...where, dataText(event) ?? '']
  return printable(words.join(' ').trimEnd())
}
