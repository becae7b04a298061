/** The gateway's own port: Node's HTTP server, which passes requests to Hono or to the fast path. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import type { GatewayApp } from '../app.ts'
import { invalidArgument } from '../failures.ts'
import { FastPath } from '../fast-path/fast-path.ts'
import { type HotRoutes, isHotRoute } from '../fast-path/hot-routes.ts'
import type { GatewayOptions, GatewayTls } from '../options.ts'
import type { Services } from '../services.ts'
import type { ConnectionAdapter } from './connection-adapter.ts'
import { drain } from './drain.ts'
import { Exchange } from './exchange.ts'
import type { ExchangeSet } from './exchange-set.ts'
import { createHttpServer, type Expectation } from './http-server.ts'
import { faultOf } from './message-faults.ts'
import { NodeAdapter } from './node-adapter.ts'
import { Pipelines } from './pipelines.ts'
import { ResponseBuilder } from './response-builder.ts'

export interface ListenerOptions {
  readonly services: Services
  readonly set: ExchangeSet
  readonly app: GatewayApp
  /** Undefined if the fast path is disabled. */
  readonly hot: HotRoutes | undefined
  readonly tls: GatewayTls | undefined
}

export class Listener {
  readonly server: Server
  readonly #options: ListenerOptions
  readonly #pipelines: Pipelines
  readonly #fastPath: FastPath

  constructor(options: ListenerOptions) {
    const { services, set, hot, tls } = options
    const { clock, limits } = services
    this.#options = options
    this.#pipelines = new Pipelines(limits)
    this.server = createHttpServer(services, set, tls, (incoming, outgoing, expectation) =>
      this.#onRequest(incoming, outgoing, expectation),
    )
    const serve = hot && ((request: ConnectionAdapter) => hot.run(new Exchange(services, set, request)))
    this.#fastPath = new FastPath(this.server, { clock, limits, unread: set.unread, serve })
  }

  async listen({ host = '127.0.0.1', port }: NonNullable<GatewayOptions['listen']>): Promise<AddressInfo> {
    const { server } = this
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen(port, host, () => {
        server.off('error', reject)
        resolve()
      })
    })
    server.on('error', (error) => {
      this.#options.services.logger.log('error', 'the gateway cannot accept a connection', { error: error.message })
    })
    return server.address() as AddressInfo
  }

  /** See `drain.ts`. */
  drain(sendClientsAway: () => void): Promise<void> {
    const { server } = this
    const { services, set } = this.#options
    const { clock, limits } = services
    return drain({ server, set, connections: this.#fastPath, clock, limits, sendClientsAway })
  }

  #onRequest(incoming: IncomingMessage, outgoing: ServerResponse, expectation: Expectation): void {
    const { services, set, hot } = this.#options
    const fault = faultOf(incoming, expectation)
    const isDirect = fault !== undefined || (hot !== undefined && isHotRoute(incoming.method, incoming.url ?? ''))
    const builder = isDirect ? undefined : new ResponseBuilder(() => outgoing.destroy())
    const exchange = new Exchange(
      services,
      set,
      new NodeAdapter(incoming, outgoing, expectation === 'continue', set.unread, builder),
    )
    if (builder !== undefined) void this.#serve(exchange, builder.response, incoming, outgoing)
    else
      this.#pipelines.enter(exchange, incoming, outgoing, () =>
        fault === undefined ? hot?.run(exchange) : exchange.fail(invalidArgument(fault)),
      )
  }

  async #serve(
    exchange: Exchange,
    response: Promise<Response>,
    incoming: IncomingMessage,
    outgoing: ServerResponse,
  ): Promise<void> {
    const { app, set } = this.#options
    const { socket } = incoming
    const dispatch = (request: Request): Promise<Response> =>
      new Promise((resolve) => {
        this.#pipelines.enter(exchange, incoming, outgoing, () => resolve(app.fetch(request, { exchange, response })))
        // A pipelined request can be rejected or time out before its turn.
        void response.then(resolve)
      })
    // The exchange has the raw target. Hono's Node server needs a valid URL, whatever bytes the key and the Host header hold.
    incoming.url = `http://localhost/${encodeURI(exchange.path.slice(1)).replaceAll('#', '%23')}`
    await getRequestListener(dispatch, {
      overrideGlobalObjects: false,
      // `ExchangeSet` disposes of unread bodies, after giving the client time to read the response.
      autoCleanupIncoming: false,
      errorHandler: (error) => {
        exchange.fail(error)
        return response
      },
    })(incoming, outgoing)
    set.unread.note(outgoing, socket)
  }
}
