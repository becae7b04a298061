/** The live event list, with linkable filters and CSV export. */
import { listEvents } from '../api/cluster.ts'
import type { EventRow } from '../api/shapes.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { h, type VirtualNode } from '../dom/node.ts'
import { eventDetail, eventType, levelBadge } from '../parts/cluster/events.ts'
import { card, heading, missingNotice, shardLink, shown, storeLink, timeOfDay } from '../parts/components.ts'
import { downloadButton } from '../parts/download.ts'
import { parseEventTypes } from '../parts/filter-text.ts'
import { FilteredLog } from '../parts/filtered-log.ts'
import { type Filter, type Filters, SHARD, SINCE } from '../parts/filters.ts'
import type { Pager } from '../parts/pager.ts'
import { table } from '../parts/table.ts'

const ROWS = '200'
const CSV_ROWS = '1000'

const FILTERS: readonly Filter[] = [
  { name: 'type', label: 'Types', hint: 'leader changed, election won', parse: parseEventTypes },
  {
    name: 'level',
    label: 'Level',
    // Frequent debug events, such as flushes, would crowd out the others.
    initial: 'info',
    options: [
      ['debug', 'all'],
      ['info', 'info and above'],
      ['warn', 'warn and above'],
      ['error', 'error'],
    ],
  },
  SHARD,
  { name: 'peer', label: 'From or about store', hint: 's2' },
  SINCE,
]

export function openEvents(context: Context, route: Route): Page {
  const log = new FilteredLog(context, route, FILTERS, (query) => listEvents(context.client, { ...query, limit: ROWS }))
  const { filters, pager } = log
  return {
    title: 'Events',
    refresh: () => log.refresh(),
    render: () => [
      heading('Events', log.pauseButton(), downloadButton('CSV', `events?${csvQuery(filters)}`, 'events.csv', context)),
      filters.render(),
      shown(log.loaded, ({ events: rows, missing, truncated }) => [
        missingNotice(missing),
        card(undefined, eventTable(rows, pager, filters.query.level, context.world.nowMs())),
        truncated === true ? h('p.muted', `Only the newest ${ROWS} matching events are shown.`) : null,
      ]),
    ],
  }
}

function csvQuery(filters: Filters): string {
  return new URLSearchParams({ ...filters.query, format: 'csv', limit: CSV_ROWS }).toString()
}

/** Event types that link to an election diagram. */
const OF_ELECTIONS = /^(?:pre_vote|election|vote|campaign|leader)_/

function eventTable(events: readonly EventRow[], pager: Pager, level: string | undefined, nowMs: number): VirtualNode {
  return table<EventRow>(
    [
      { name: 'Time', cell: ({ ts }) => timeOfDay(ts, nowMs) },
      { name: 'Type', cell: ({ level, type }) => h('span.whole', eventType(type), ' ', levelBadge(level)) },
      { name: 'Store', cell: ({ store }) => storeLink(store) },
      { name: 'Shard', cell: ({ group }) => (group === undefined ? null : h('span.whole', shardLink(group))) },
      { name: 'Details', cell: (event) => h('span.muted.told', eventDetail(event)) },
      {
        name: '',
        cell: ({ type, group, term }) =>
          group === undefined || term === undefined || !OF_ELECTIONS.test(type)
            ? null
            : h('a', { href: link('election', String(group), { term: String(term) }) }, 'diagram'),
      },
    ],
    events,
    {
      label: 'Events',
      pager,
      key: ({ id }) => id,
      tone: ({ level }) => (level === 'error' ? 'bad' : undefined),
      empty: `No events match the filters${level === 'debug' ? '' : '; lower levels are hidden'}.`,
    },
  )
}
