/** This store's RPC log, with filters, statistics and CSV export. */
import type { Call } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { h, type VirtualNode } from '../dom/node.ts'
import { badge, button, card, facts, heading, shardLink, shown, storeLink, timeOfDay } from '../parts/components.ts'
import { downloadButton } from '../parts/download.ts'
import { type Filter, Filters } from '../parts/filters.ts'
import { bytes, seconds } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import { Pager } from '../parts/pager.ts'
import { table } from '../parts/table.ts'

const ROWS = '1000'

const FILTERS: readonly Filter[] = [
  {
    name: 'type',
    label: 'Type',
    options: ['', 'AppendEntries', 'RequestVote', 'PreVote', 'InstallSnapshot', 'TimeoutNow'].map((type) => [
      type,
      type === '' ? 'all' : type,
    ]),
  },
  { name: 'group', label: 'Shard', hint: '5' },
  { name: 'peer', label: 'Store', hint: 's2' },
  { name: 'since', label: 'Since', hint: '5m' },
  {
    name: 'heartbeats',
    label: 'Heartbeats',
    options: [
      ['', 'hidden'],
      ['true', 'shown'],
    ],
  },
]

export function openRpcLog(context: Context, route: Route): Page {
  let isPaused = false
  const pager = new Pager(true)
  const { client } = context
  const calls = new Loaded(
    context,
    () => `calls ${link('', '', filters.query)}`,
    async () => {
      const query = new URLSearchParams({ ...filters.query, limit: ROWS }).toString()
      return (await client.json<{ calls: readonly Call[] }>(`rpc-log?${query}`)).calls
    },
  )
  const filters: Filters = new Filters(FILTERS, route.query, () => {
    context.rename(link('rpc', '', filters.query))
    pager.reset()
    void calls.load().then(() => calls.load())
  })
  const csvQuery = (): string => new URLSearchParams({ ...filters.query, format: 'csv', limit: ROWS }).toString()
  return {
    title: 'RPC log',
    refresh: async () => {
      if (!isPaused && pager.isAtStart) await calls.load()
    },
    render: () => [
      heading(
        'RPC log of this store',
        button(isPaused ? 'Resume' : 'Pause', () => {
          isPaused = !isPaused
        }),
        downloadButton('CSV', `rpc-log?${csvQuery()}`, 'rpc-log.csv', context),
      ),
      filters.render(),
      shown(calls, (all) => [
        card(undefined, summary(all)),
        card(undefined, callTable(all, pager, context.world.nowMs())),
      ]),
    ],
  }
}

/** Summarises the loaded calls. */
function summary(calls: readonly Call[]): VirtualNode {
  const latencies = calls.flatMap(({ latencyMs }) => (latencyMs === null ? [] : [latencyMs])).sort((a, b) => a - b)
  const at = (part: number): string => {
    const latencyMs = latencies[Math.min(latencies.length - 1, Math.floor(part * latencies.length))]
    return latencyMs === undefined ? '–' : seconds(latencyMs / 1000)
  }
  return facts(
    ['Shown', calls.length],
    ['Latency, p50', at(0.5)],
    ['Latency, p99', at(0.99)],
    ['Entries', calls.reduce((sum, { entries }) => sum + entries, 0)],
    ['Bytes', bytes(calls.reduce((sum, call) => sum + call.bytes, 0))],
    ['Failed', calls.filter(({ error }) => error !== null).length],
  )
}

function callTable(calls: readonly Call[], pager: Pager, nowMs: number): VirtualNode {
  return table<Call>(
    [
      { name: 'Time', cell: ({ ts }) => timeOfDay(ts, nowMs) },
      { name: 'Type', cell: ({ type, heartbeat }) => [type, heartbeat && [' ', badge('heartbeat', 'idle')]] },
      // The sender is always this store.
      { name: 'From', cell: ({ from }) => storeLink(from), isMinor: true },
      { name: 'To', cell: ({ to }) => storeLink(to) },
      { name: 'Shard', cell: ({ group }) => shardLink(group) },
      { name: 'Term', cell: ({ term }) => term, isNumber: true, isMinor: true },
      { name: 'Entries', cell: ({ entries }) => entries, isNumber: true },
      { name: 'Bytes', cell: (call) => bytes(call.bytes), isNumber: true, isMinor: true },
      {
        name: 'Latency',
        cell: ({ latencyMs }) => (latencyMs === null ? '–' : seconds(latencyMs / 1000)),
        isNumber: true,
      },
      { name: 'Error', cell: ({ error }) => (error === null ? null : h('span.muted', visible(error))) },
    ],
    calls,
    {
      label: 'Calls',
      pager,
      key: ({ id }) => id,
      tone: ({ error }) => (error === null ? undefined : 'bad'),
      empty: 'No RPCs match the filters. Heartbeats are hidden by default.',
    },
  )
}
