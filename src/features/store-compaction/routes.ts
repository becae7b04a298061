/** Routes that start and track the compaction of one store. They go to that store, not to the placement driver. */

import type { StoreCompactionDocument } from '../../gateway/documents/index.ts'
import {
  absent,
  dryRunParameter,
  type Exchange,
  emptyRequest,
  json,
  operating,
  type RouteDefinition,
  rejection,
  storeCompaction,
  storeParameter,
  validatedBody,
} from '../../gateway/index.ts'
import type { Router } from '../../router/index.ts'
import type { StoreCompactionAdmin } from './router.ts'

type CompactingRouter = Router & { readonly admin: StoreCompactionAdmin }

const PATH = '/admin/stores/{store}/compact'

export function storeCompactionRoutes(router: CompactingRouter): RouteDefinition[] {
  return [
    operating({
      method: 'POST',
      path: PATH,
      handler: async (exchange) => {
        await validatedBody(exchange, emptyRequest)
        await respond(exchange, router, !exchange.query.boolean('dry_run'))
      },
      operationId: 'compactStore',
      summary: "Start freeing a store's unused log and engine space",
      parameters: [storeParameter, dryRunParameter],
      responses: [
        json(storeCompaction, 'The compaction has started, or one was already running', 202),
        json(storeCompaction, 'This was a dry run'),
        absent('store'),
      ],
    }),
    operating({
      path: PATH,
      handler: (exchange) => respond(exchange, router, false),
      operationId: 'showStoreCompaction',
      summary: "Get a store's latest requested compaction",
      parameters: [storeParameter],
      responses: [json(storeCompaction, 'The compaction'), absent('store')],
    }),
  ]
}

async function respond(exchange: Exchange, { admin }: CompactingRouter, starts: boolean): Promise<void> {
  const store = exchange.pathParameter('store')
  const { stores } = await admin.map({ timeoutMs: exchange.remainingMs, allowsCached: true })
  if (!stores.some(({ id }) => id === store))
    throw rejection('STORE_NOT_FOUND', 'there is no such store', 'GET /admin/stores lists them.')
  const { state, startedAtMs, bytesBefore, bytes, reason } = await admin.compactStore(
    store,
    starts,
    exchange.callOptions({}),
  )
  exchange.sendJson(starts ? 202 : 200, {
    store,
    state,
    startedAt: startedAtMs === undefined ? null : new Date(startedAtMs).toISOString(),
    bytesBefore: bytesBefore ?? null,
    bytes,
    reason: reason ?? null,
  } satisfies StoreCompactionDocument)
}
