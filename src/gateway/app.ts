/**
 * The gateway's Hono application. Handlers respond through their exchange, which lets the fast path share them and lets
 * a deadline respond before they have finished. Each Hono handler returns the `Response` that the exchange produces.
 */
import { type Handler, Hono, type MiddlewareHandler } from 'hono'
import { rejection } from './failures.ts'
import type { Exchange } from './http/exchange.ts'
import type { Middleware } from './middleware/chain.ts'
import type { Method, RouteDefinition } from './openapi/route-definition.ts'

interface Environment {
  readonly Bindings: { readonly exchange: Exchange; readonly response: Promise<Response> }
}

export type GatewayApp = Hono<Environment>

export function createApp(
  routes: readonly RouteDefinition[],
  { beforeRouting, beforeHandler }: Middleware,
): GatewayApp {
  // Routes by the raw path, because URL normalisation would turn the key `a/../b` into `b`.
  const app = new Hono<Environment>({ getPath: (_request, options) => options?.env?.exchange.path ?? '/' })
  app.onError((error, { env }) => {
    env.exchange.fail(error)
    return env.response
  })
  for (const step of beforeRouting) app.use(toHono(step))
  // Hono serves HEAD with the GET route.
  for (const route of routes.filter(({ method }) => method !== 'HEAD')) {
    const steps = beforeHandler.map((step) => toHono((exchange) => step(exchange, route)))
    app.on(route.method, honoPaths(route.path), identify(route), ...steps, handle(route))
  }
  for (const path of new Set(routes.map((route) => route.path))) {
    const allowed = allowedMethods(routes.filter((route) => route.path === path))
    for (const pattern of honoPaths(path)) app.all(pattern, ({ env }) => rejectMethod(env.exchange, allowed))
  }
  app.notFound(({ env: { exchange } }) => {
    if (exchange.path === '*') return rejectMethod(exchange, 'DELETE, GET, HEAD, POST, PUT')
    throw rejection('ROUTE_NOT_FOUND', 'there is no such route', 'GET /openapi.json lists the routes.')
  })
  return app
}

function toHono(step: (exchange: Exchange) => boolean | Promise<boolean>): MiddlewareHandler<Environment> {
  return ({ env }, next) => {
    const result = step(env.exchange)
    if (typeof result === 'boolean') return result ? next() : env.response
    return result.then(async (continues) => await (continues ? next() : env.response))
  }
}

function identify({ path }: RouteDefinition): MiddlewareHandler<Environment> {
  // Both key encodings share one metric label.
  const label = path.replace('/kv64/', '/kv/')
  return ({ env: { exchange }, req }, next) => {
    exchange.route = label
    exchange.pathParameters = req.param()
    return next()
  }
}

function handle({ handler }: RouteDefinition): Handler<Environment> {
  return ({ env: { exchange, response } }) => {
    // Not awaited, because a streaming handler continues after its response has begun.
    handler(exchange)?.catch((error: unknown) => exchange.fail(error))
    return response
  }
}

/** A key is the rest of the path. An empty one reaches the handler, which explains the mistake. */
function honoPaths(path: string): string[] {
  const pattern = path.replace(/\{(\w+)\}/g, ':$1')
  return pattern.endsWith('/:key') ? [`${pattern}{.+}`, pattern.slice(0, -':key'.length)] : [pattern]
}

/** GET implies HEAD. */
function allowedMethods(routes: readonly RouteDefinition[]): string {
  const methods = new Set<Method>(routes.map((route) => route.method))
  if (methods.has('GET')) methods.add('HEAD')
  return [...methods].sort().join(', ')
}

function rejectMethod(exchange: Exchange, allowed: string): never {
  exchange.header('Allow', allowed)
  throw rejection('METHOD_NOT_ALLOWED', `the method must be one of ${allowed}`)
}
