/**
 * The gateway serves the HTTP API on top of a router: on its own port, mounted under any path of an application's
 * server, or both. This file assembles it.
 *
 * Every request becomes an `Exchange`, which tracks its deadline, body memory, trace and metrics. The exchange passes
 * the middleware (`middleware/chain.ts`) and reaches its route's handler, which responds through it. Only the parser
 * and the dispatcher vary:
 *
 *   request                                      parsed by                  dispatched by
 *   small, ordinary, on the most common routes   `fast-path/fast-path.ts`   `fast-path/hot-routes.ts`
 *   any other on a hot route                     Node                       `fast-path/hot-routes.ts`
 *   on any other route                           Node                       Hono (`app.ts`)
 *   to a mounted gateway                         the application            Hono
 *   one call of `POST /calls`                    `routes/calls/`            `fast-path/hot-routes.ts`
 *
 * With `gateway.fastPath: false`, the first two rows are served like the third. The HTTP tests run both ways.
 *
 * Invariants:
 * - Both dispatchers run the same middleware list and the same handlers, so no way in skips a check.
 * - An exchange sends only its first response, so a deadline can respond before the handler has finished.
 * - Routing uses the raw path, so keys with dot segments are preserved.
 *
 * Failures: both dispatchers pass every error to `Exchange.fail`, which turns it into a problem document. One periodic
 * sweep (`http/exchange-set.ts`) ends the requests that pass their deadline. `close` drains; see `http/drain.ts`.
 *
 * Serving everything with Node's parser and Hono would be simpler, but slower; `fast-path/fast-path.ts` has figures.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { getRequestListener } from '@hono/node-server'
import { MemoryBudget, Shares, silentEvents, silentTracer, sleep } from '../base/index.ts'
import { draining, type TokenPolicy } from '../protocol/index.ts'
import { createApp, type GatewayApp } from './app.ts'
import { ChangeEncoder } from './encoding/change-encoder.ts'
import { HotRoutes } from './fast-path/hot-routes.ts'
import { Exchange } from './http/exchange.ts'
import { ExchangeSet } from './http/exchange-set.ts'
import { replaceCertificates } from './http/http-server.ts'
import { Listener } from './http/listener.ts'
import { MountedAdapter } from './http/mounted-adapter.ts'
import { GatewayPauses } from './http/pauses.ts'
import type { SlowPort } from './http/slow-request.ts'
import { WriteScheduler } from './http/write-scheduler.ts'
import { ENCODED_CHANGES_BYTES_MAX, GATEWAY_LIMITS } from './limits.ts'
import type { AccessToken } from './middleware/access.ts'
import { Authentication } from './middleware/authentication.ts'
import { createMiddleware } from './middleware/chain.ts'
import { LoadLimiter } from './middleware/load-limiter.ts'
import type { GatewayLimits, GatewayOptions, GatewayTls } from './options.ts'
import type { ClusterSettings } from './ports/settings-port.ts'
import { type AddedRoutes, routeTable } from './routes/route-table.ts'
import type { Services } from './services.ts'

export interface Gateway {
  readonly host: string
  readonly port: number
  /** `host:port`, as others reach it. Empty without a listener. */
  readonly address: string
  readonly inflight: number
  /** Undefined if it has neither tokens nor a listener, so that its application controls access. */
  readonly tokenPolicy: TokenPolicy | undefined
  /** The certificates in use. */
  readonly tls: GatewayTls | undefined
  /** Serves a request whose path is relative to the gateway's root. `bindings` are those of `@hono/node-server`. */
  fetch(request: Request, bindings?: unknown): Promise<Response>
  /** Like `fetch`, for a Node server. */
  readonly handler: (incoming: IncomingMessage, outgoing: ServerResponse) => Promise<void>
  /** Applies to new requests. The header timeout keeps its initial value. */
  setLimits(limits: Partial<GatewayLimits>): void
  /** The load by token name. */
  readonly usage: Authentication['usage']
  /** Adopts the stored tokens. They authenticate no new request unless the settings are confirmed. */
  setClusterSettings(settings: ClusterSettings, isConfirmed: boolean): void
  /** The streams and waits of removed or changed tokens end within about a second. */
  setTokens(tokens: readonly AccessToken[]): void
  /** Applies to new connections. No effect if TLS is off. */
  setTls(tls: GatewayTls): void
  /** Drains gracefully for up to `drainMsMax`, then closes all connections. See `drain.ts`. */
  close(): Promise<void>
}

/** Resolves when the gateway listens; rejects with Node's error when it cannot. */
export async function openGateway(options: GatewayOptions, added: AddedRoutes): Promise<Gateway> {
  const running = new RunningGateway(options, added)
  await running.listen(options.listen)
  if (options.isInProcess !== true) running.measurePauses()
  return running
}

class RunningGateway implements Gateway {
  readonly #services: Services
  readonly #set: ExchangeSet
  readonly #pauses: GatewayPauses
  readonly #app: GatewayApp
  readonly #authentication: Authentication
  readonly #listener: Listener | undefined
  #draining = false
  #closed: Promise<void> | undefined
  host = ''
  port = 0
  tls: GatewayTls | undefined

  constructor(options: GatewayOptions, added: AddedRoutes) {
    const limits = { ...GATEWAY_LIMITS, ...options.limits }
    this.tls = options.tls
    const memory = options.memory ?? new MemoryBudget(options.clock).requests
    this.#pauses = new GatewayPauses(options.clock)
    this.#services = {
      router: options.router,
      storeId: options.storeId,
      incarnation: options.incarnation ?? '',
      isOutnumbered: options.isOutnumbered ?? (() => false),
      clusterIdentity: options.clusterIdentity ?? (() => ''),
      clock: options.clock,
      pauses: this.#pauses.meter,
      random: options.random,
      logger: options.logger,
      events: options.events ?? silentEvents,
      tracer: options.tracer ?? silentTracer,
      limits,
      metrics: options.metrics,
      slow: options.slow ?? NO_SLOW_LOG,
      nextRequestId: requestIds(options),
      nextSpanId: () => hexWord(options) + hexWord(options),
      isDraining: () => this.#draining,
      drains: new Set(),
      waits: new Set(),
      shares: { watches: new Shares(), waits: new Shares() },
      watchWrites: new WriteScheduler(options.clock),
      changeEncoder: new ChangeEncoder(options.clock, Math.min(memory.limitBytes / 4, ENCODED_CHANGES_BYTES_MAX)),
      configuredTokens: () => this.#authentication.configured,
      tokenPolicy: () => tokenPolicyOf(options, this.#authentication.configured),
    }
    this.#set = new ExchangeSet(options.clock, limits, memory)
    const [services, set] = [this.#services, this.#set]
    const limiter = new LoadLimiter(options.clock, limits)
    const routes = routeTable(options, added, set, limiter, (call) => direct.run(call))
    this.#authentication = new Authentication(services, options)
    const middleware = createMiddleware(
      services,
      limiter,
      this.#authentication,
      options.cors?.origins,
      () => options.readiness().ready,
    )
    this.#app = createApp(routes, middleware)
    const direct: HotRoutes = new HotRoutes(routes, middleware)
    const hot = options.fastPath === false ? undefined : direct
    this.#listener = options.listen && new Listener({ services, set, app: this.#app, hot, tls: options.tls })
    if (this.#listener !== undefined) this.#pauses.observe(this.#listener.server)
  }

  get address(): string {
    if (this.#listener === undefined) return ''
    return this.host.includes(':') ? `[${this.host}]:${this.port}` : `${this.host}:${this.port}`
  }

  readonly handler = getRequestListener((request, bindings) => this.fetch(request, bindings), {
    overrideGlobalObjects: false,
  })

  async fetch(request: Request, bindings?: unknown): Promise<Response> {
    const adapter = new MountedAdapter(request, bindings)
    const exchange = new Exchange(this.#services, this.#set, adapter)
    const { response } = adapter.builder
    if (this.#draining) {
      exchange.sendError(draining())
      return await response
    }
    exchange.pausedMs = Math.max(exchange.pausedMs, this.#pauses.pausedMsOf(Object(bindings).incoming))
    return await this.#app.fetch(request, { exchange, response })
  }

  get tokenPolicy(): TokenPolicy | undefined {
    return this.#services.tokenPolicy()
  }

  get inflight(): number {
    return this.#set.size
  }

  async listen(listen: GatewayOptions['listen']): Promise<void> {
    const address = listen && (await this.#listener?.listen(listen))
    if (address === undefined) return
    this.host = address.address
    this.port = address.port
    this.#services.events.emit({ type: 'gateway_listening', data: { address: this.address } })
  }

  measurePauses(): void {
    this.#pauses.meter.start()
  }

  setLimits(limits: Partial<GatewayLimits>): void {
    Object.assign(this.#services.limits, limits)
    if (this.#listener !== undefined) this.#listener.server.keepAliveTimeout = this.#services.limits.keepAliveMs
  }

  setTokens(tokens: readonly AccessToken[]): void {
    this.#authentication.setTokens(tokens)
  }

  setClusterSettings(settings: ClusterSettings, isConfirmed: boolean): void {
    this.#authentication.setClusterSettings(settings, isConfirmed)
  }

  get usage(): Gateway['usage'] {
    return this.#authentication.usage
  }

  setTls(tls: GatewayTls): void {
    if (this.#listener !== undefined) replaceCertificates(this.#listener.server, tls)
    this.tls &&= tls
  }

  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    const { clock, events, limits } = this.#services
    events.emit({ type: 'gateway_draining', data: { inflight: this.#set.size } })
    const sendClientsAway = (): void => {
      this.#draining = true
      for (const end of [...this.#services.drains]) end()
      for (const wait of this.#services.waits) wait.cancel()
    }
    const untilMs = clock.nowMs() + limits.drainMsMax
    if (this.#listener === undefined) sendClientsAway()
    else await this.#listener.drain(sendClientsAway)
    await this.#drainMounted(untilMs)
    this.#set.stop()
    this.#pauses.stop()
    events.emit({ type: 'gateway_closed' })
  }

  async #drainMounted(untilMs: number): Promise<void> {
    const { clock } = this.#services
    while (this.#set.openOn(undefined).length > 0 && clock.nowMs() < untilMs) await sleep(clock, DRAIN_POLL_MS)
    for (const exchange of this.#set.openOn(undefined))
      exchange.sendError(draining(exchange.mayHaveWritten ? 'unknown' : 'none'))
  }
}

const DRAIN_POLL_MS = 10
const NO_SLOW_LOG: SlowPort = { afterMs: Number.POSITIVE_INFINITY, keepsKeys: false, take() {} }

function tokenPolicyOf(options: GatewayOptions, tokens: readonly AccessToken[]): TokenPolicy | undefined {
  if (tokens.length > 0) return 'required'
  if (options.listen === undefined) return undefined
  return options.allowAnonymous === true || options.tls?.ca !== undefined ? 'waived' : 'missing'
}

/** A random prefix and a counter: cheap, and almost certainly unique in the cluster. */
function requestIds(options: GatewayOptions): () => string {
  const beginning = hexWord(options)
  let count = 0
  return () => `${beginning}-${(++count).toString(36)}`
}

function hexWord(options: GatewayOptions): string {
  return (options.random.below(0xffffffff) + 1).toString(16).padStart(8, '0')
}
