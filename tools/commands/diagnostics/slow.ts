/** `flotilla slow`: shows the slow-request log. */
import type { Command } from 'commander'
import type { MissingStoreDocument, SlowRequestDocument } from '../../../src/gateway/documents/index.ts'
import { type Column, displayJsonKey, printable } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { type HistoryFlags, queryOf, warnAboutMissingStores } from './history-query.ts'

interface SlowFlags extends Pick<HistoryFlags, 'since' | 'limit'> {
  readonly shard?: string
  readonly store?: string
}

const PARTS = [
  'receiveMs',
  'seekMs',
  'travelMs',
  'waitMs',
  'logMs',
  'replicateMs',
  'commitMs',
  'confirmMs',
  'applyMs',
] as const

const COLUMNS: readonly Column<SlowRequestDocument>[] = [
  { name: 'ts', value: ({ ts }) => ts },
  { name: 'store', value: ({ store }) => printable(store) },
  { name: 'method', value: ({ method }) => printable(method) },
  { name: 'route', value: ({ route }) => printable(route) },
  { name: 'status', value: ({ status }) => status },
  { name: 'tookMs', value: ({ tookMs }) => tookMs },
  { name: 'shard', value: ({ shard }) => shard },
  { name: 'servedBy', value: ({ servedBy }) => (servedBy === undefined ? undefined : printable(servedBy)) },
  ...PARTS.map((name) => ({ name, value: ({ parts }: SlowRequestDocument) => parts[name] })),
  { name: 'key', value: ({ key }) => (key === undefined ? undefined : printable(key)) },
  { name: 'requestId', value: ({ requestId }) => printable(requestId) },
  { name: 'sentence', value: ({ sentence }) => printable(sentence) },
  { name: 'operation', value: ({ operation }) => (operation === undefined ? undefined : printable(operation)) },
]

export function addSlow(parent: Command, registry: Registry): void {
  parent
    .command('slow')
    .description('show slow data requests with a latency breakdown')
    .option('--shard <id>', 'show only requests for this shard')
    .option('--store <id>', "show only requests received by this store's gateway")
    .option('--since <when>', 'start time: ISO 8601, or a duration ago such as 5m')
    .option('--limit <n>', 'maximum number of requests, up to 1000 (default: 100)')
    .addHelpText('after', examples('flotilla slow --since 2h', 'flotilla slow --shard 5 -o csv > slow.csv'))
    .action(({ shard, store, since, limit }: SlowFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text } = await session.getJson<{
          requests: readonly SlowRequestDocument[]
          missing: readonly MissingStoreDocument[]
        }>(`/admin/slow${queryOf({ shard, store, since, limit })}`)
        const { requests, missing } = document
        const table = (): string => (requests.length === 0 ? 'no slow requests' : requests.map(linesOf).join('\n'))
        await session.print({ document, items: requests, columns: COLUMNS, table, raw: text })
        await warnAboutMissingStores(session, missing)
      }),
    )
}

/** Formats a request on two lines, because its summary is too wide for a column. */
function linesOf({
  ts,
  tookMs,
  operation,
  method,
  route,
  key,
  keyEncoding,
  status,
  store,
  shard,
  sentence,
  untold,
}: SlowRequestDocument): string {
  const what = key === undefined ? route : route.replace('{key}', () => displayJsonKey({ key, keyEncoding }))
  const where = shard === undefined ? '' : `  shard ${shard}`
  const others = untold === undefined ? '' : ` (and ${untold} more in that second)`
  const origin = operation === undefined ? '' : `, embedded ${operation}`
  const head = `${ts}  ${String(Math.round(tookMs)).padStart(5)} ms  ${method} ${what}  ${status}${where}  at ${store}${origin}${others}`
  return `${printable(head)}\n    ${printable(sentence)}`
}
