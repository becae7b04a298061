/** `GET /rpc-log` and `/rpc-log/stats`: this store's outgoing RPCs and their outcomes. */

import { type CsvValue, csvText } from '../../../base/index.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import { type StreamMessage, streamMessages } from '../../http/event-stream.ts'
import type { Exchange } from '../../http/exchange.ts'
import { json, operating } from '../../openapi/admin-definitions.ts'
import { anyDocument } from '../../openapi/common-schemas.ts'
import type { Handler, ParameterDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { CallPosition, CallQuery, RpcLogPort } from '../../ports/history-port.ts'
import { COMMON_PARAMETERS, HISTORY_LIMIT_MAX, heartbeats, historyFormat, historyLimit, subjectOf } from './events.ts'
import * as schemas from './schemas.ts'

export const CALL_TYPES = ['RequestVote', 'PreVote', 'AppendEntries', 'InstallSnapshot', 'TimeoutNow'] as const
const COLUMNS = schemas.call.keyof().options
/** The polling interval of a stream. */
const POLL_MS = 500
const BEGINNING: CallPosition = { calls: 0, heartbeats: 0 }

const CALL_PARAMETERS: readonly ParameterDefinition[] = [
  { in: 'query', name: 'type', description: `A comma-separated subset of ${CALL_TYPES.join(', ')}` },
  heartbeats,
]

export function rpcLogRoutes(options: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      path: '/rpc-log',
      handler: listCalls(options.rpcLog),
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
    }),
    operating({
      path: '/rpc-log/stats',
      handler: showCallStats(options.rpcLog),
      operationId: 'showCallStats',
      summary: 'Get RPC counts and latencies by type and receiver',
      parameters: [...CALL_PARAMETERS, ...COMMON_PARAMETERS.slice(0, 3)],
      responses: [json(anyDocument, 'Figures')],
    }),
  ]
}

export function listCalls(port: RpcLogPort | undefined): Handler {
  return async (exchange) => {
    const log = present(port)
    const filter = filterOf(exchange)
    const limit = historyLimit(exchange)
    switch (historyFormat(exchange)) {
      case 'json':
        exchange.sendJson(200, { calls: await log.query(filter, limit) })
        return
      case 'csv': {
        const calls = await log.query(filter, limit)
        const rows = calls.map((call) => COLUMNS.map((column): CsvValue => call[column]))
        exchange.sendText(200, 'text/csv; charset=utf-8', csvText(COLUMNS, rows))
        return
      }
      case 'sse':
        await stream(exchange, log, filter, limit)
    }
  }
}

export function showCallStats(port: RpcLogPort | undefined): Handler {
  return async (exchange) => exchange.sendJson(200, await present(port).stats(filterOf(exchange)))
}

/** Polls the log for new rows, because per-call notifications would slow the RPC path. */
async function stream(exchange: Exchange, log: RpcLogPort, filter: CallQuery, limit: number): Promise<void> {
  const { clock } = exchange.services
  const { sinceMs, ...always } = filter
  let isOver = false
  let seen = BEGINNING
  const fresh = async (asked: CallQuery, most: number): Promise<StreamMessage[]> => {
    const upTo = await log.end()
    const after = upTo.calls < seen.calls ? BEGINNING : seen
    seen = upTo
    const calls = await log.query({ ...asked, between: { after, upTo } }, most)
    return [...calls].reverse().map((call) => ({ id: call.id, type: call.type, data: call }))
  }
  const begin = async (): Promise<StreamMessage[]> => {
    if (sinceMs !== undefined) return fresh(filter, limit)
    seen = await log.end()
    return []
  }
  await streamMessages(exchange, (push) => {
    const poll = (): void => {
      if (isOver) return
      fresh(always, HISTORY_LIMIT_MAX).then(
        (messages) => {
          for (const message of messages) push(message)
          if (!isOver) clock.after(POLL_MS, poll)
        },
        // If the log is unreadable, end the stream so that the client reconnects.
        () => exchange.abandon(),
      )
    }
    const first = begin()
    // A failure of `first` is reported through the stream.
    first.then(() => clock.after(POLL_MS, poll)).catch(() => {})
    return {
      stop: () => {
        isOver = true
      },
      first,
    }
  })
}

function present(port: RpcLogPort | undefined): RpcLogPort {
  if (port === undefined) {
    throw rejection('ROUTE_NOT_FOUND', 'a standalone gateway has no RPC log', 'Use the gateway of a store.')
  }
  if (port.isOn !== false) return port
  throw rejection(
    'ROUTE_NOT_FOUND',
    'the RPC log is disabled on this store',
    'Set observability.rpcLog.enabled to true.',
  )
}

function filterOf(exchange: Exchange): CallQuery {
  const types = exchange.query.text('type')?.split(',')
  if (types?.some((type) => !CALL_TYPES.some((known) => known === type)) === true) {
    throw invalidArgument(`type must be one or more of ${CALL_TYPES.join(', ')}`)
  }
  return {
    ...(types === undefined ? {} : { types }),
    ...(exchange.query.boolean('heartbeats') ? { heartbeats: true } : {}),
    ...subjectOf(exchange),
  }
}
