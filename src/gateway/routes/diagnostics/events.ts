/** `GET /events`: cluster events as JSON or CSV, newest first, or as a live stream. */
import { z } from 'zod'
import { type CsvValue, csvText, LIMITS, type LogLevel } from '../../../base/index.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import { type StreamMessage, streamMessages } from '../../http/event-stream.ts'
import type { Exchange } from '../../http/exchange.ts'
import { printable } from '../../http/served-headers.ts'
import { operating } from '../../openapi/admin-definitions.ts'
import type { Handler, ParameterDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { EventQuery, EventsPort, EventView } from '../../ports/history-port.ts'
import { decodeEventCursor } from './event-cursor.ts'
import { type EventsRequest, eventsOfAll, omissionsOf } from './event-list.ts'
import type { MissingStore } from './fan-out.ts'
import { FollowedEvents } from './followed-events.ts'
import * as schemas from './schemas.ts'

export const HISTORY_FORMATS = ['json', 'csv', 'sse'] as const
export type HistoryFormat = (typeof HISTORY_FORMATS)[number]
const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']
/** A history never reaches back further than this. */
const SINCE_MS_MAX = 366 * 24 * 3_600_000
export const HISTORY_LIMIT_MAX = LIMITS.scanPageItemsMax
const HISTORY_LIMIT_DEFAULT = LIMITS.scanPageItemsDefault

const COLUMNS = ['id', 'ts', 'level', 'type', 'store', 'group', 'term', 'index', 'peer', 'traceId', 'data'] as const

export const COMMON_PARAMETERS: readonly ParameterDefinition[] = [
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
export const heartbeats: ParameterDefinition = {
  in: 'query',
  name: 'heartbeats',
  description: 'Include heartbeats',
  schema: z.enum(['true', 'false']),
}

export function eventRoutes(options: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      path: '/events',
      handler: listEvents(options),
      operationId: 'listEvents',
      summary: 'List events, newest first, or follow them as server-sent events',
      parameters: [
        { in: 'query', name: 'type', description: 'Types, separated by commas' },
        { in: 'query', name: 'level', description: 'This level and above: debug, info, warn or error' },
        { in: 'query', name: 'store', description: 'Query only the store with this id' },
        heartbeats,
        ...COMMON_PARAMETERS,
        { in: 'query', name: 'until', description: 'The latest time to list, in the same form as `since`' },
        {
          in: 'query',
          name: 'cursor',
          description: 'The `next` of the previous page, or its header `Flotilla-Next` for CSV',
        },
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
    }),
  ]
}

export function listEvents({ history: port, hasStore = true }: GatewayOptions): Handler {
  return async (exchange) => {
    if (port === undefined) throw rejection('ROUTE_NOT_FOUND', 'this process keeps no history of events')
    const cursor = exchange.query.text('cursor')
    const request: EventsRequest = {
      port,
      hasStore,
      filter: filterOf(exchange, port),
      limit: historyLimit(exchange),
      only: exchange.query.text('store'),
      cursor: cursor === undefined ? undefined : decodeEventCursor(cursor),
    }
    const format = historyFormat(exchange)
    if (format === 'sse') {
      if (cursor !== undefined || request.filter.untilMs !== undefined)
        throw invalidArgument('until and cursor cannot be used with a stream')
      await stream(exchange, request)
      return
    }
    const list = await eventsOfAll(exchange, request)
    const warning = omissionsOf(list)
    if (warning !== undefined) exchange.header('Flotilla-Warning', warning)
    if (format === 'json') exchange.sendJson(200, list)
    else {
      if (list.next !== undefined) exchange.header('Flotilla-Next', list.next)
      const rows = list.events.map((event) => COLUMNS.map((column) => csvValue(event, column)))
      sendCsv(exchange, csvText(COLUMNS, rows), list.missing)
    }
  }
}

function csvValue(event: EventView, column: (typeof COLUMNS)[number]): CsvValue {
  return column === 'data' ? JSON.stringify(event.data) : event[column]
}

async function stream(exchange: Exchange, request: EventsRequest): Promise<void> {
  const { port, filter, only } = request
  const lastId = exchange.requestHeaders['last-event-id']
  await streamMessages(exchange, (push) => {
    const followed = new FollowedEvents(exchange, port, filter, only, {
      event: (event) => push(message(event)),
      missing: (store) => push({ id: undefined, type: 'missing', data: store }),
    })
    return {
      stop: () => followed.stop(),
      first: followed.followNewStores().then(async () => {
        const { events, warning } = await past(exchange, request, lastId)
        followed.skip(events)
        const notices = warning === undefined ? [] : [{ id: undefined, type: 'warning', data: { warning } }]
        return [...notices, ...events.map(message)]
      }),
    }
  })
}

/** The events to replay for a reader that resumes or passes `since`, oldest first. */
async function past(
  exchange: Exchange,
  request: EventsRequest,
  lastId: string | undefined,
): Promise<{ readonly events: EventView[]; readonly warning?: string | undefined }> {
  if (lastId === undefined && request.filter.sinceMs === undefined) return { events: [] }
  const limit = lastId === undefined ? request.limit : HISTORY_LIMIT_MAX
  const list = await eventsOfAll(exchange, { ...request, limit, isReplay: true })
  const seen = list.events.findIndex((event) => event.id === lastId)
  if (seen >= 0) return { events: list.events.slice(0, seen).reverse() }
  return { events: list.events.toReversed(), warning: omissionsOf(list, true) }
}

function message(event: EventView): StreamMessage {
  return { id: event.id, type: event.type, data: event }
}

function filterOf(exchange: Exchange, port: EventsPort): EventQuery {
  const { query } = exchange
  const types = query.text('type')?.split(',')
  const unknown = types?.find((type) => !port.types.includes(type) && !/^custom_[a-z0-9_]{1,64}$/.test(type))
  if (unknown !== undefined) throw invalidArgument('type contains an unknown event type', hintForTypes(port))
  // Validated, but otherwise ignored.
  query.boolean('heartbeats')
  const level = query.text('level')
  if (level !== undefined && !LEVELS.some((known) => known === level)) {
    throw invalidArgument(`level must be one of ${LEVELS.join(', ')}`)
  }
  const subject = subjectOf(exchange)
  const untilMs = query.timestamp('until', exchange.services.clock.wallMs(), SINCE_MS_MAX)
  if (untilMs !== undefined && untilMs < (subject.sinceMs ?? untilMs))
    throw invalidArgument('since must be before until')
  return {
    ...(types === undefined ? {} : { types }),
    ...(level === undefined ? {} : { level: level as LogLevel }),
    ...(untilMs === undefined ? {} : { untilMs }),
    ...subject,
  }
}

function hintForTypes(port: EventsPort): string {
  return `There are ${port.types.length} types, such as leader_changed; the reference lists them.`
}

/** Lists unreachable stores in a header, since CSV has no field for them. */
export function sendCsv(exchange: Exchange, text: string, missing: readonly MissingStore[]): void {
  if (missing.length > 0)
    exchange.header('Flotilla-Missing-Stores', missing.map(({ store }) => printable(store)).join(', '))
  exchange.sendText(200, 'text/csv; charset=utf-8', text)
}

/** For the histories that cannot be streamed. */
export function wantsCsv(exchange: Exchange): boolean {
  const format = exchange.query.text('format') ?? 'json'
  if (format !== 'json' && format !== 'csv') throw invalidArgument('format must be json or csv')
  return format === 'csv'
}

/** The filters that all histories share. `group`: what the route calls a shard. */
export function subjectOf(
  exchange: Exchange,
  name: 'group' | 'shard' = 'group',
): Pick<EventQuery, 'group' | 'peer' | 'sinceMs'> {
  const { query } = exchange
  const group = query.count(name, 999_999_999)
  const peer = query.text('peer')
  const sinceMs = query.timestamp('since', exchange.services.clock.wallMs(), SINCE_MS_MAX)
  return {
    ...(group === undefined ? {} : { group }),
    ...(peer === undefined ? {} : { peer }),
    ...(sinceMs === undefined ? {} : { sinceMs }),
  }
}

export function historyLimit(exchange: Exchange): number {
  return exchange.query.count('limit', HISTORY_LIMIT_MAX) ?? HISTORY_LIMIT_DEFAULT
}

/** Taken from the query, or from the Accept header that browsers send for event streams. */
export function historyFormat(exchange: Exchange): HistoryFormat {
  const text = exchange.query.text('format')
  if (text === undefined) return exchange.requestHeaders.accept === 'text/event-stream' ? 'sse' : 'json'
  const format = HISTORY_FORMATS.find((known) => known === text)
  if (format === undefined) throw invalidArgument(`format must be one of ${HISTORY_FORMATS.join(', ')}`)
  return format
}
