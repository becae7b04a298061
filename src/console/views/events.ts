/** The live event list, with linkable filters and CSV export. */
import { listEvents } from '../api/cluster.ts'
import type { EventRow } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { h, type VirtualNode } from '../dom/node.ts'
import { eventDetail, eventType, levelBadge } from '../parts/cluster/events.ts'
import { button, card, heading, missingNotice, shardLink, shown, storeLink, timeOfDay } from '../parts/components.ts'
import { downloadButton } from '../parts/download.ts'
import { type Filter, Filters } from '../parts/filters.ts'
import { Pager } from '../parts/pager.ts'
import { table } from '../parts/table.ts'

const ROWS = '200'
const CSV_ROWS = '1000'

const FILTERS: readonly Filter[] = [
  { name: 'type', label: 'Types', hint: 'leader_changed,election_won' },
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
  { name: 'group', label: 'Shard', hint: '5' },
  { name: 'peer', label: 'From or about store', hint: 's2' },
  { name: 'since', label: 'Since', hint: '5m' },
]

export function openEvents(context: Context, route: Route): Page {
  let isPaused = false
  const pager = new Pager(true)
  const events = new Loaded(
    context,
    () => `events ${link('', '', filters.query)}`,
    () => listEvents(context.client, { ...filters.query, limit: ROWS }),
  )
  const filters: Filters = new Filters(FILTERS, route.query, () => {
    context.rename(link('events', '', filters.query))
    pager.reset()
    void events.load().then(() => events.load())
  })
  return {
    title: 'Events',
    refresh: async () => {
      if (!isPaused && pager.isAtStart) await events.load()
    },
    render: () => [
      heading(
        'Events',
        button(isPaused ? 'Resume' : 'Pause', () => {
          isPaused = !isPaused
        }),
        downloadButton('CSV', `events?${csvQuery(filters)}`, 'events.csv', context),
      ),
      filters.render(),
      shown(events, ({ events: rows, missing, truncated }) => [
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
