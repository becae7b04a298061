/**
 * Takes new connections before Node's HTTP server does. That server makes two streams, a timer and a dozen events for
 * each request, which costs more than a read of a key. Requests on this path become the same exchanges, with the same
 * middleware and handlers.
 *
 * It reads small, unpipelined HTTP/1.1 requests for the hot routes (`hot-routes.ts`), except `DELETE /kv` and the lock
 * and queue operations. It rejects nothing: any other input hands the connection to Node's parser for good
 * (`fast-connection.ts`). Whatever it accepts (`request-head.ts`), Node's parser must read in the same way, which a test
 * verifies.
 *
 * With Node's parser instead, unbatched gets and puts reach 0.73 times the rate, and with Hono too, 0.50 (`bench run -w mix`,
 * two cores, Node 26).
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import { assert } from '../../base/index.ts'
import { type ConnectionHost, FastConnection } from './fast-connection.ts'
import { ResponseHeads } from './response-head.ts'

export class FastPath {
  readonly #server: Server
  readonly #connections = new Set<FastConnection>()

  /** Must run before other connection listeners are added to `server`. */
  constructor(server: Server, options: Pick<ConnectionHost, 'clock' | 'limits' | 'unread' | 'serve'>) {
    this.#server = server
    const isTls = server instanceof TlsServer
    const event = isTls ? 'secureConnection' : 'connection'
    const [accept, ...others] = server.listeners(event)
    assert(accept !== undefined && others.length === 0, `Node's server must have exactly one listener for ${event}`)
    const host: ConnectionHost = {
      ...options,
      heads: new ResponseHeads(options.clock),
      handOver: (socket) => {
        accept.call(server, socket)
        // TLS goes on delivering records after Node has paused its parser, which drops them. A listener makes Node read
        // through the stream, where they wait.
        if (isTls) socket.on('data', () => {})
      },
      forget: (connection) => this.#connections.delete(connection),
    }
    server.removeAllListeners(event)
    server.on(event, (socket: Socket) => this.#connections.add(new FastConnection(socket, host)))
  }

  /** Closes the connections that are between requests, here and in Node's server. */
  closeIdleConnections(): void {
    for (const connection of this.#connections) if (connection.isIdle) connection.socket.destroy()
    this.#server.closeIdleConnections()
  }

  closeAllConnections(): void {
    for (const { socket } of this.#connections) socket.destroy()
    this.#server.closeAllConnections()
  }
}
