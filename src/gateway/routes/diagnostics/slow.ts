/** `GET /admin/slow`: slow data requests from all stores, each with a latency breakdown and a summary. */

import { z } from 'zod'
import type { SlowRequestDocument } from '../../documents/index.ts'
import { type CsvValue, csvText } from '../../encoding/csv.ts'
import { whereTimeWent } from '../../http/slow-summary.ts'
import { operating } from '../../openapi/admin-definitions.ts'
import type { Handler, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { QueryDiagnostics } from '../../ports/history-port.ts'
import { COMMON_PARAMETERS, historyLimit, sendCsv, subjectOf, wantsCsv } from './events.ts'
import { queryStores } from './fan-out.ts'
import { newestFirst } from './merged-lists.ts'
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
