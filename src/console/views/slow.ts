/** The slow-request log of all stores, with latency breakdowns. */
import type { MissingStore, SlowRequest } from '../api/shapes.ts'
import type { Context, Page } from '../app/page.ts'
import type { Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { card, heading, missingNotice, shardLink, shown, storeLink, timeOfDay } from '../parts/components.ts'
import { downloadButton } from '../parts/download.ts'
import { FilteredLog } from '../parts/filtered-log.ts'
import { type Filter, SHARD, SINCE } from '../parts/filters.ts'
import { seconds } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import type { Pager } from '../parts/pager.ts'
import { Sorting, table } from '../parts/table.ts'

const ROWS = '200'
const CSV_ROWS = '1000'

const FILTERS: readonly Filter[] = [
  SINCE,
  { ...SHARD, name: 'shard' },
  { name: 'store', label: 'Received by store', hint: 's2' },
]

interface SlowResponse {
  readonly requests: readonly SlowRequest[]
  readonly missing: readonly MissingStore[]
}

export function openSlow(context: Context, route: Route): Page {
  const log = new FilteredLog(context, route, FILTERS, (query) =>
    context.client.json<SlowResponse>(`admin/slow?${new URLSearchParams({ ...query, limit: ROWS })}`),
  )
  const { filters, pager } = log
  const sorting = new Sorting(log.place, '')
  return {
    title: 'Slow requests',
    refresh: () => log.refresh(),
    render: () => [
      heading(
        'Slow requests',
        downloadButton(
          'CSV',
          `admin/slow?${new URLSearchParams({ ...filters.query, format: 'csv', limit: CSV_ROWS })}`,
          'slow.csv',
          context,
        ),
      ),
      filters.render(),
      shown(log.loaded, ({ requests, missing }) => [
        missingNotice(missing),
        card(undefined, requestTable(requests, pager, sorting, context.world.nowMs())),
      ]),
    ],
  }
}

function requestTable(requests: readonly SlowRequest[], pager: Pager, sorting: Sorting, nowMs: number): VirtualNode {
  return table<SlowRequest>(
    [
      { name: 'Completed', cell: ({ ts }) => timeOfDay(ts, nowMs), sort: ({ ts }) => ts },
      {
        name: 'Duration',
        cell: ({ tookMs }) => h('span.whole', seconds(tookMs / 1000)),
        sort: ({ tookMs }) => tookMs,
        isNumber: true,
      },
      { name: 'Request', cell: requestCell },
      { name: 'Shard', cell: ({ shard }) => (shard === undefined ? null : h('span.whole', shardLink(shard))) },
      { name: 'Served by', cell: ({ servedBy }) => storeLink(servedBy), isMinor: true },
      { name: 'Why', cell: (request) => [visible(request.sentence), partList(request)] },
    ],
    requests,
    {
      label: 'Slow requests',
      key: ({ store, id }) => `${store} ${id}`,
      sorting,
      pager,
      empty: 'No request took longer than the setting observability.slow.after.',
    },
  )
}

function requestCell({ operation, method, route, key, status, store }: SlowRequest): Child {
  const description = key === undefined ? route : route.replace('{key}', () => key)
  const origin = operation === undefined ? store : `${store}, embedded ${operation}`
  return h('span', h('code', visible(`${method} ${description}`)), h('span.muted', ` ${status} at ${visible(origin)}`))
}

const PARTS: readonly (readonly [keyof SlowRequest['parts'], string])[] = [
  ['receiveMs', 'received'],
  ['seekMs', 'leader lookup'],
  ['travelMs', 'network'],
  ['waitMs', 'queue'],
  ['logMs', 'log'],
  ['replicateMs', 'replicated'],
  ['commitMs', 'committed'],
  ['confirmMs', 'confirmed'],
  ['applyMs', 'applied'],
]

function partList({ parts }: SlowRequest): Child {
  const phases = PARTS.flatMap(([name, text]) => {
    const ms = parts[name]
    return ms === undefined || ms < 1 ? [] : [`${text} ${seconds(ms / 1000)}`]
  })
  return h('p.muted.small', phases.join(' · '))
}
