/** This store's RPC log, with filters, statistics and CSV export. */
import type { Responder } from '../api/cluster.ts'
import type { Call } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import type { Route } from '../app/route.ts'
import { h, type VirtualNode } from '../dom/node.ts'
import {
  badge,
  card,
  facts,
  heading,
  responderName,
  shardLink,
  shown,
  storeLink,
  timeOfDay,
} from '../parts/components.ts'
import { downloadButton } from '../parts/download.ts'
import { FilteredLog } from '../parts/filtered-log.ts'
import { type Filter, SHARD, SINCE } from '../parts/filters.ts'
import { bytes, seconds } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import type { Pager } from '../parts/pager.ts'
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
  SHARD,
  { name: 'peer', label: 'Store', hint: 's2' },
  SINCE,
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
  const { client } = context
  const responder = new Loaded(context, 'version', () => client.json<Responder>('version'))
  const log = new FilteredLog(context, route, FILTERS, async (filters) => {
    const query = new URLSearchParams({ ...filters, limit: ROWS })
    return (await client.json<{ calls: readonly Call[] }>(`rpc-log?${query}`)).calls
  })
  const { filters, pager } = log
  const csvQuery = (): string => new URLSearchParams({ ...filters.query, format: 'csv', limit: ROWS }).toString()
  return {
    title: 'RPC log',
    refresh: async () => void (await Promise.all([log.refresh(), responder.load()])),
    render: () => [
      heading(
        ['RPC log of ', responderName(responder.value)],
        log.pauseButton(),
        downloadButton('CSV', `rpc-log?${csvQuery()}`, 'rpc-log.csv', context),
      ),
      filters.render(),
      shown(log.loaded, (all) => [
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
