/** History routes: events, the RPC log, slow requests and metrics. */
import { z } from 'zod'
import * as schemas from './documents/schemas.ts'
import type { GatewayOptions } from './options.ts'
import type { ParameterDefinition, RouteDefinition } from './route-definition.ts'
import { HISTORY_FORMATS, HISTORY_LIMIT_MAX, listEvents } from './routes/events.ts'
import { POINTS_MAX, showHistory } from './routes/history.ts'
import { CALL_TYPES, listCalls, showCallStats } from './routes/rpc-log.ts'
import { listSlow } from './routes/slow.ts'

const COMMON_PARAMETERS: readonly ParameterDefinition[] = [
  { in: 'query', name: 'group', description: 'A shard id', schema: z.int().min(1) },
  { in: 'query', name: 'peer', description: 'A store id' },
  { in: 'query', name: 'since', description: 'ISO 8601, or a duration such as 5m' },
  {
    in: 'query',
    name: 'limit',
    description: 'The maximum number of results',
    schema: z.int().min(1).max(HISTORY_LIMIT_MAX),
  },
  { in: 'query', name: 'format', description: 'json by default', schema: z.enum(HISTORY_FORMATS) },
]

/** `/events` accepts and ignores this, so that one query works for both histories. */
const heartbeats: ParameterDefinition = {
  in: 'query',
  name: 'heartbeats',
  description: 'Include heartbeats',
  schema: z.enum(['true', 'false']),
}

const CALL_PARAMETERS: readonly ParameterDefinition[] = [
  { in: 'query', name: 'type', description: `A comma-separated subset of ${CALL_TYPES.join(', ')}` },
  heartbeats,
]

export function historyRoutes(options: GatewayOptions): RouteDefinition[] {
  return [
    {
      method: 'GET',
      path: '/events',
      handler: listEvents(options.history),
      access: 'token',
      tag: 'operating',
      operationId: 'listEvents',
      summary: 'List events, newest first, or follow them as server-sent events',
      parameters: [
        { in: 'query', name: 'type', description: 'Types, separated by commas' },
        { in: 'query', name: 'level', description: 'This level and above: debug, info, warn or error' },
        { in: 'query', name: 'store', description: 'Query only the store with this id' },
        heartbeats,
        ...COMMON_PARAMETERS,
        { in: 'header', name: 'Last-Event-ID', description: 'Resume after this event (format=sse)' },
      ],
      responses: [
        {
          status: 200,
          description: 'The events',
          content: [
            { type: 'application/json', schema: schemas.events },
            { type: 'text/csv; charset=utf-8' },
            { type: 'text/event-stream' },
          ],
        },
      ],
    },
    ...keptRoutes(options),
    {
      method: 'GET',
      path: '/rpc-log',
      handler: listCalls(options.rpcLog),
      access: 'token',
      tag: 'operating',
      operationId: 'listCalls',
      summary: 'The votes, appends and snapshots that this store sent, newest first',
      parameters: [...CALL_PARAMETERS, ...COMMON_PARAMETERS],
      responses: [
        {
          status: 200,
          description: 'The calls',
          content: [
            { type: 'application/json', schema: schemas.calls },
            { type: 'text/csv; charset=utf-8' },
            { type: 'text/event-stream' },
          ],
        },
      ],
    },
    {
      method: 'GET',
      path: '/rpc-log/stats',
      handler: showCallStats(options.rpcLog),
      access: 'token',
      tag: 'operating',
      operationId: 'showCallStats',
      summary: 'Get RPC counts and latencies by type and receiver',
      parameters: [...CALL_PARAMETERS, ...COMMON_PARAMETERS.slice(0, 3)],
      responses: [
        { status: 200, description: 'Figures', content: [{ type: 'application/json', schema: schemas.anyDocument }] },
      ],
    },
  ]
}

/** Routes for retained diagnostics. */
function keptRoutes(options: GatewayOptions): RouteDefinition[] {
  return [
    {
      method: 'GET',
      path: '/admin/slow',
      handler: listSlow(options.recall),
      access: 'token',
      tag: 'operating',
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
    },
    {
      method: 'GET',
      path: '/admin/history',
      handler: showHistory(options.recall),
      access: 'token',
      tag: 'operating',
      operationId: 'showHistory',
      summary: 'Get up to two weeks of metrics and notable events for all stores',
      parameters: [
        {
          in: 'query',
          name: 'figures',
          description: 'Comma-separated metric names, such as write_p99,sync_p99',
        },
        { in: 'query', name: 'store', description: 'Query only the store with this id' },
        { in: 'query', name: 'since', description: 'ISO 8601, or a duration such as 6h; 1h by default' },
        { in: 'query', name: 'until', description: 'ISO 8601, or a duration; now by default' },
        {
          in: 'query',
          name: 'points',
          description: 'The maximum number of steps; 240 by default',
          schema: z.int().min(1).max(POINTS_MAX),
        },
        { in: 'query', name: 'format', description: 'json by default', schema: z.enum(['json', 'csv']) },
      ],
      responses: [
        {
          status: 200,
          description: 'Metrics and events on a common time axis',
          content: [{ type: 'application/json', schema: schemas.history }, { type: 'text/csv; charset=utf-8' }],
        },
      ],
    },
  ]
}
