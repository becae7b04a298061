/**
 * Creates the HTTP server with its routes, access checks and limits, and closes it in order. `startNode` calls
 * `startGateway` once per store process.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { silentEvents, silentTracer } from '../base/index.ts'
import type { AccessToken } from './access.ts'
import { Admission } from './admission.ts'
import { GatewayApp } from './app.ts'
import type { Carrier } from './carrier.ts'
import { drain } from './drain.ts'
import { Exchange } from './exchange.ts'
import { ExchangeSet } from './exchange-set.ts'
import { FastPath } from './fast-path/fast-path.ts'
import { createHttpServer, type Expectation, exchangeCertificates } from './http-server.ts'
import { GATEWAY_LIMITS } from './limits.ts'
import { LoadLimiter } from './load-limiter.ts'
import { faultOf } from './message-faults.ts'
import { NodeCarrier } from './node-carrier.ts'
import type { GatewayLimits, GatewayOptions, GatewayTls } from './options.ts'
import { Pipelines } from './pipelines.ts'
import { routeTable } from './route-table.ts'
import type { Services } from './services.ts'
import type { SlowPort } from './slow-request.ts'

export interface Gateway {
  readonly host: string
  readonly port: number
  /** `host:port`, as others reach it. */
  readonly address: string
  readonly inflight: number
  /** Applies to new requests. The header timeout keeps its initial value. */
  setLimits(limits: Partial<GatewayLimits>): void
  /** Applies to new requests. Open streams continue. */
  setTokens(tokens: readonly AccessToken[]): void
  /** Applies to new connections. No effect if TLS is off. */
  setTls(tls: GatewayTls): void
  /** Drains gracefully for up to `drainMsMax`, then closes all connections. See `drain.ts`. */
  close(): Promise<void>
}

/** Resolves when the gateway listens; rejects with Node's error when it cannot. */
export async function startGateway(options: GatewayOptions): Promise<Gateway> {
  const running = new RunningGateway(options)
  await running.listen(options.listen)
  return running
}

class RunningGateway implements Gateway {
  readonly #services: Services
  readonly #set: ExchangeSet
  readonly #app: GatewayApp
  readonly #admission: Admission
  readonly #pipelines: Pipelines
  readonly #server: Server
  readonly #limits: GatewayLimits
  readonly #fastPath: FastPath
  #draining = false
  #closed: Promise<void> | undefined
  host = ''
  port = 0

  constructor(options: GatewayOptions) {
    this.#limits = { ...GATEWAY_LIMITS, ...options.limits }
    const limits = this.#limits
    this.#services = {
      router: options.router,
      storeId: options.storeId,
      clock: options.clock,
      logger: options.logger,
      events: options.events ?? silentEvents,
      tracer: options.tracer ?? silentTracer,
      limits,
      metrics: options.metrics,
      slow: options.slow ?? NOBODY_ASKS,
      nextRequestId: requestIds(options),
      nextSpanId: () => hexWord(options) + hexWord(options),
      isDraining: () => this.#draining,
      drains: new Set(),
    }
    this.#set = new ExchangeSet(options.clock, limits)
    this.#pipelines = new Pipelines(limits)
    const limiter = new LoadLimiter(options.clock, limits)
    this.#admission = new Admission(this.#services, limiter, options)
    this.#app = new GatewayApp(routeTable(options, this.#set, limiter), (exchange, route) =>
      this.#admission.admit(exchange, route),
    )
    this.#server = createHttpServer(this.#services, this.#set, options.tls, (incoming, outgoing, expectation) =>
      this.#onRequest(incoming, outgoing, expectation),
    )
    this.#fastPath = new FastPath(this.#server, {
      clock: options.clock,
      limits,
      unread: this.#set.unread,
      serve: (request) => this.#run(this.#begin(request), undefined),
    })
  }

  get address(): string {
    return this.host.includes(':') ? `[${this.host}]:${this.port}` : `${this.host}:${this.port}`
  }

  get inflight(): number {
    return this.#set.size
  }

  async listen(listen: GatewayOptions['listen']): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen(listen.port, listen.host ?? '127.0.0.1', () => {
        this.#server.off('error', reject)
        resolve()
      })
    })
    this.#server.on('error', (error) => {
      this.#services.logger.log('error', 'the gateway cannot accept a connection', { error: error.message })
    })
    const address = this.#server.address() as AddressInfo
    this.host = address.address
    this.port = address.port
    this.#services.events.emit({ type: 'gateway_listening', data: { address: this.address } })
  }

  setLimits(limits: Partial<GatewayLimits>): void {
    Object.assign(this.#limits, limits)
    this.#server.keepAliveTimeout = this.#limits.keepAliveMs
  }

  setTokens(tokens: readonly AccessToken[]): void {
    this.#admission.setTokens(tokens)
  }

  setTls(tls: GatewayTls): void {
    exchangeCertificates(this.#server, tls)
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
    }
    await drain({ server: this.#server, set: this.#set, connections: this.#fastPath, clock, limits, sendClientsAway })
    this.#set.stop()
    events.emit({ type: 'gateway_closed' })
  }

  #onRequest(incoming: IncomingMessage, outgoing: ServerResponse, expectation: Expectation): void {
    const exchange = this.#begin(new NodeCarrier(incoming, outgoing, expectation === 'continue', this.#set.unread))
    this.#pipelines.enter(exchange, incoming, outgoing, () => this.#run(exchange, faultOf(incoming, expectation)))
  }

  #begin(carrier: Carrier): Exchange {
    const exchange = new Exchange(this.#services, this.#set, carrier)
    this.#set.add(exchange)
    return exchange
  }

  #run(exchange: Exchange, fault: string | undefined): void {
    try {
      if (this.#admission.greet(exchange, fault)) return
      const pending = this.#app.run(exchange)
      if (pending instanceof Promise) pending.catch((error: unknown) => exchange.fail(error))
    } catch (error) {
      // Responds to the client, and logs unexpected errors.
      exchange.fail(error)
    }
  }
}

const NOBODY_ASKS: SlowPort = { afterMs: Number.POSITIVE_INFINITY, keepsKeys: false, take() {} }

/** A random prefix and a counter: cheap, and almost certainly unique in the cluster. */
function requestIds(options: GatewayOptions): () => string {
  const beginning = hexWord(options)
  let count = 0
  return () => `${beginning}-${(++count).toString(36)}`
}

function hexWord(options: GatewayOptions): string {
  return (options.random.below(0xffffffff) + 1).toString(16).padStart(8, '0')
}
