/** The complete route table, from which `/openapi.json` is generated. */

import { jsonText } from '../encoding/json-text.ts'
import type { ExchangeSet } from '../http/exchange-set.ts'
import type { LoadLimiter } from '../middleware/load-limiter.ts'
import { operating } from '../openapi/admin-definitions.ts'
import { showDocs } from '../openapi/docs.ts'
import { openApiDocument } from '../openapi/openapi.ts'
import type { Handler, RouteDefinition } from '../openapi/route-definition.ts'
import type { GatewayOptions } from '../options.ts'
import { changeRoutes } from './bulk/changes.ts'
import { chunkRoutes } from './bulk/chunks.ts'
import { ingestRoute } from './bulk/ingest.ts'
import { callsRoute } from './calls/calls.ts'
import { clusterRoutes } from './cluster/cluster.ts'
import { configRoutes } from './cluster/config.ts'
import { driverRoutes } from './cluster/driver.ts'
import { keptRangeRoutes } from './cluster/kept-ranges.ts'
import { operatorRoutes } from './cluster/operator.ts'
import { consoleRoutes } from './console/console.ts'
import { coordinationRoutes } from './coordination/routes.ts'
import { debugRoutes } from './diagnostics/debug.ts'
import { eventRoutes } from './diagnostics/events.ts'
import { historyRoutes } from './diagnostics/history.ts'
import { openSnapshotRoutes } from './diagnostics/open-snapshots.ts'
import { processRoutes } from './diagnostics/process.ts'
import { rpcLogRoutes } from './diagnostics/rpc-log.ts'
import { slowRoutes } from './diagnostics/slow.ts'
import { batchRoute } from './kv/batch.ts'
import { keyRoutes } from './kv/key.ts'
import { machineRoute } from './kv/machines.ts'
import { rangeRoutes } from './kv/range.ts'
import { snapshotRoutes } from './kv/snapshots.ts'
import { transactionRoute } from './kv/txn.ts'
import { watchRoute } from './kv/watch.ts'

/** The routes of the features, by their place in the table, which is also their place in the OpenAPI document. */
export type AddedRoutes = Readonly<
  Record<
    'afterQueues' | 'afterChanges' | 'afterOperators' | 'afterKeptRanges' | 'afterConfig',
    readonly RouteDefinition[]
  >
>

export function routeTable(
  options: GatewayOptions,
  added: AddedRoutes,
  set: ExchangeSet,
  limiter: LoadLimiter,
  dispatchCall: Handler,
): RouteDefinition[] {
  const routes: RouteDefinition[] = [
    ...keyRoutes(),
    ...rangeRoutes(),
    batchRoute,
    transactionRoute,
    machineRoute,
    ...coordinationRoutes(),
    ...added.afterQueues,
    callsRoute(set, dispatchCall, () => options.readiness().ready),
    ...snapshotRoutes(),
    ...changeRoutes(),
    ...added.afterChanges,
    ...chunkRoutes(),
    ingestRoute,
    watchRoute,
    ...clusterRoutes(options),
    ...operatorRoutes(),
    ...added.afterOperators,
    ...driverRoutes(),
    ...keptRangeRoutes(),
    ...added.afterKeptRanges,
    ...configRoutes(options),
    ...added.afterConfig,
    ...processRoutes(options, set, limiter),
    ...debugRoutes(options),
    ...eventRoutes(options),
    ...slowRoutes(options),
    ...openSnapshotRoutes(options),
    ...historyRoutes(options),
    ...rpcLogRoutes(options),
    ...consoleRoutes(),
  ]
  routes.push(...routes.filter(({ path }) => path === '/admin/status' || path === '/admin/snapshot').map(shortAlias))
  routes.push(documentRoute(routes, options.version), docsRoute)
  return routes
}

function shortAlias(route: RouteDefinition): RouteDefinition {
  const { path, operationId } = route
  return {
    ...route,
    path: path.replace('/admin', ''),
    operationId: `${operationId}Alias`,
    summary: `An alias of ${path}`,
  }
}

/** The document is built lazily, because it would dominate startup time. It includes this route. */
function documentRoute(routes: readonly RouteDefinition[], version: string): RouteDefinition {
  let text: string | undefined
  return operating({
    path: '/openapi.json',
    handler: (exchange) => {
      text ??= jsonText(openApiDocument(routes, version))
      exchange.sendText(200, 'application/json', text)
    },
    role: 'read',
    operationId: 'describeRoutes',
    summary: 'Get the OpenAPI document',
    responses: [{ status: 200, description: 'An OpenAPI 3.1 document', content: [{ type: 'application/json' }] }],
  })
}

const docsRoute = operating({
  path: '/docs',
  handler: showDocs,
  role: 'read',
  operationId: 'showDocs',
  summary: 'Browse the API reference',
  responses: [{ status: 200, description: 'A page', content: [{ type: 'text/html; charset=utf-8' }] }],
})
