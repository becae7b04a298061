/** The complete route table, from which `/openapi.json` is generated. */
import type { ExchangeSet } from './exchange-set.ts'
import { jsonText } from './json-text.ts'
import type { LoadLimiter } from './load-limiter.ts'
import { openApiDocument } from './openapi.ts'
import type { GatewayOptions } from './options.ts'
import type { Handler, RouteDefinition } from './route-definition.ts'
import { clusterRoutes } from './route-table-cluster.ts'
import { configRoutes } from './route-table-config.ts'
import { consoleRoutes } from './route-table-console.ts'
import { keyRoutes, rangeRoutes, snapshotRoutes, transactionRoutes, watchRoutes } from './route-table-data.ts'
import { driverRoutes } from './route-table-driver.ts'
import { historyRoutes } from './route-table-history.ts'
import { processRoutes } from './route-table-process.ts'
import { recoveryRoutes } from './route-table-recovery.ts'
import { showDocs } from './routes/docs.ts'

export function routeTable(options: GatewayOptions, set: ExchangeSet, limiter: LoadLimiter): RouteDefinition[] {
  const routes: RouteDefinition[] = [
    ...keyRoutes(),
    ...rangeRoutes(),
    ...transactionRoutes(),
    ...snapshotRoutes(),
    ...watchRoutes(),
    ...clusterRoutes(options),
    ...driverRoutes(),
    ...recoveryRoutes(),
    ...configRoutes(options),
    ...processRoutes(options, set, limiter),
    ...historyRoutes(options),
    ...consoleRoutes(),
  ]
  let openApi: string | undefined
  routes.push(
    documentRoute(() => {
      openApi ??= jsonText(openApiDocument(routes, options.version))
      return openApi
    }),
    docsRoute,
  )
  return routes
}

/** The document is built lazily, because it would dominate startup time. It includes this route. */
function documentRoute(text: () => string): RouteDefinition {
  const handler: Handler = (exchange) => exchange.sendText(200, 'application/json', text())
  return {
    method: 'GET',
    path: '/openapi.json',
    handler,
    access: 'token',
    role: 'read',
    tag: 'operating',
    operationId: 'describeRoutes',
    summary: 'Get the OpenAPI document',
    responses: [{ status: 200, description: 'An OpenAPI 3.1 document', content: [{ type: 'application/json' }] }],
  }
}

const docsRoute: RouteDefinition = {
  method: 'GET',
  path: '/docs',
  handler: showDocs,
  access: 'token',
  role: 'read',
  tag: 'operating',
  operationId: 'showDocs',
  summary: 'Browse the API reference',
  responses: [{ status: 200, description: 'A page', content: [{ type: 'text/html; charset=utf-8' }] }],
}
