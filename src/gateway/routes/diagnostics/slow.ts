/** `GET /admin/slow`: slow data requests from all stores, each with a latency breakdown and a summary. */

import { z } from 'zod'
import { type CsvValue, csvText } from '../../../base/index.ts'
import type { SlowRequestDocument } from '../../documents/index.ts'
import type { SlowParts } from '../../http/slow-request.ts'
import { operating } from '../../openapi/admin-definitions.ts'
import type { Handler, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { QueryDiagnostics } from '../../ports/history-port.ts'
import { COMMON_PARAMETERS, historyLimit, sendCsv, subjectOf, wantsCsv } from './events.ts'
import { queryStores } from './fan-out.ts'
import * as schemas from './schemas.ts'

/** A slow request as reported by its store. */
type ReportedRequest = Omit<SlowRequestDocument, 'sentence'>

const SLOW_PARTS = schemas.slowRequest.shape.parts.keyof().options
const COLUMNS = ['ts', 'store', 'method', 'route', 'status', 'tookMs', 'shard', 'servedBy'] as const
const LAST_COLUMNS = ['key', 'requestId', 'traceId', 'sentence', 'operation'] as const

export function slowRoutes(options: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      path: '/admin/slow',
      handler: listSlow(options.recall),
      operationId: 'listSlow',
      summary:
        'List data requests slower than `observability.slow.after` on all stores, newest first, with a latency breakdown',
      parameters: [
        { in: 'query', name: 'shard', description: 'A shard id', schema: z.int().min(1) },
        {
          in: 'query',
          name: 'store',
          description: 'Query only the gateway of the store with this id',
        },
        ...COMMON_PARAMETERS.slice(2, 4),
        { in: 'query', name: 'format', description: 'json by default', schema: z.enum(['json', 'csv']) },
      ],
      responses: [
        {
          status: 200,
          description: 'The requests',
          content: [{ type: 'application/json', schema: schemas.slowRequests }, { type: 'text/csv; charset=utf-8' }],
        },
      ],
    }),
  ]
}

export function listSlow(recall: QueryDiagnostics | undefined): Handler {
  return async (exchange) => {
    const limit = historyLimit(exchange)
    const isCsv = wantsCsv(exchange)
    const { group: shard, sinceMs } = subjectOf(exchange, 'shard')
    const query = { limit, ...(shard === undefined ? {} : { shard }), ...(sinceMs === undefined ? {} : { sinceMs }) }
    const { answers, missing } = await queryStores(exchange, recall, 'slow', query, exchange.query.text('store'))
    const lists = answers.map(
      ({ document }) => (document as { readonly requests?: readonly ReportedRequest[] }).requests ?? [],
    )
    const requests = newestFirst(lists, limit).map(
      (told): SlowRequestDocument => ({ ...told, sentence: whereTimeWent(told) }),
    )
    if (isCsv) sendCsv(exchange, csvOf(requests), missing)
    else exchange.sendJson(200, { requests, missing })
  }
}

function csvOf(requests: readonly SlowRequestDocument[]): string {
  const rows = requests.map((request): CsvValue[] => [
    ...COLUMNS.map((column) => request[column]),
    ...SLOW_PARTS.map((part) => request.parts[part]),
    ...LAST_COLUMNS.map((column) => request[column]),
  ])
  return csvText([...COLUMNS, ...SLOW_PARTS, ...LAST_COLUMNS], rows)
}

type SlowFacts = Pick<
  SlowRequestDocument,
  'operation' | 'tookMs' | 'shard' | 'servedBy' | 'calls' | 'parts' | 'detours'
>

/** Summarises a slow request: its longest phase, the store involved and the likely cause. */
export function whereTimeWent(facts: SlowFacts): string {
  const { parts, tookMs, calls } = facts
  const receiving = facts.operation === undefined ? 'receiving the request, or ' : ''
  if (calls === 0) return `${seconds(tookMs)}: ${receiving}work that has no breakdown.`
  const [name, ms] = Object.entries(parts).reduce<readonly [string, number]>(
    (longest, part) => (part[1] > longest[1] ? part : longest),
    ['', 0],
  )
  const known = Object.values(parts).reduce((sum, part: number) => sum + part, 0)
  if (calls > 1 && tookMs - known > ms)
    return `${calls} shard requests took ${seconds(tookMs)} in total; no single one dominated.`
  return `${seconds(ms)} of ${seconds(tookMs)}: ${reasonOf(name as keyof SlowParts, facts)}.`
}

function reasonOf(part: keyof SlowParts, { operation, shard, servedBy, detours }: SlowFacts): string {
  const store = servedBy === undefined ? 'the store' : `store ${servedBy}`
  const its = shard === undefined ? 'the shard' : `shard ${shard}`
  switch (part) {
    case 'receiveMs':
      return operation === undefined
        ? 'receiving the request (slow client or busy gateway)'
        : 'starting the call (busy process, or waiting for memory)'
    case 'seekMs':
      return detours.length === 0
        ? `waiting for a leader of ${its}`
        : `failed attempts to reach ${its} (${tried(detours)})`
    case 'travelMs':
      return `round trip to ${store} (slow network or busy process)`
    case 'waitMs':
      return `queued behind other log writes on ${store} (busy disk or process)`
    case 'logMs':
      return `log write on ${store} (slow disk)`
    case 'replicateMs':
      return `replication to a quorum of ${its} (slow follower disks or network)`
    case 'commitMs':
      return `commit in ${its} (its leader, ${store}, reports no breakdown)`
    case 'confirmMs':
      return `read confirmation on ${store} (slow followers, pending writes or transaction locks in ${its})`
    case 'applyMs':
      return `reading or applying data of ${its} on ${store} (slow disk or apply backlog)`
    default:
      return 'unknown phase'
  }
}

const REASONS: Readonly<Record<string, string>> = {
  'no-answer': 'did not respond',
  'not-sent': 'was unreachable',
  NOT_LEADER: 'was not the leader',
  NOT_READY: 'was not ready or found a transaction lock',
  DRAINING: 'was stopping',
}

/** Lists failed attempts without duplicates. */
function tried(detours: SlowFacts['detours']): string {
  const descriptions = detours.map(({ store, reason }) => `${store} ${REASONS[reason] ?? `returned ${reason}`}`)
  return [...new Set(descriptions)].join(', ')
}

function seconds(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(ms < 10_000 ? 1 : 0)} s`
}

interface Dated {
  /** ISO 8601. */
  readonly ts: string
}

/** Merges newest-first lists from several stores. Preserves each store's order, even if its clock jumped. */
function newestFirst<Item extends Dated>(lists: readonly (readonly Item[])[], limit: number): Item[] {
  const rest = lists.filter((list) => list.length > 0).map((list) => ({ list, at: 0, ms: timeOf(list, 0) }))
  const merged: Item[] = []
  while (merged.length < limit && rest.length > 0) {
    const next = rest.reduce((latest, each) => (each.ms > latest.ms ? each : latest))
    merged.push(next.list[next.at] as Item)
    next.at++
    if (next.at === next.list.length) rest.splice(rest.indexOf(next), 1)
    else next.ms = timeOf(next.list, next.at)
  }
  return merged
}

function timeOf(list: readonly Dated[], at: number): number {
  return Date.parse(list[at]?.ts ?? '')
}
