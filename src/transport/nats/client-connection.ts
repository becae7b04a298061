/**
 * Runs the `nats` client on a socket from `open-socket.ts`, by installing a transport factory. The factory is global to
 * the process, so it behaves like the default one unless the options carry a socket. Only this file and
 * `client-socket.ts` use internals of the package, and they are why `package.json` allows only its patch releases.
 */
import type { Socket } from 'node:net'
import type { Authenticator, NatsConnection } from 'nats'
import { NatsConnectionImpl, setTransportFactory } from 'nats/lib/src/nats-base-client.js'
import { nodeResolveHost } from 'nats/lib/src/node_transport.js'
import { ClientSocket, type SocketOptions } from './client-socket.ts'
import type { OpenSocket } from './open-socket.ts'

/** A placeholder address that the client never dials. */
const UNUSED_ADDRESS = '127.0.0.1:0'

export interface ClientOptions {
  /** Shown in the server's connection list. */
  readonly name: string
  readonly authenticator: Authenticator | undefined
  readonly pingIntervalMs: number
  readonly pingsOutMax: number
  readonly timeoutMs: number
}

export interface Client {
  readonly connection: NatsConnection
  /** For counting received bytes and dropping the connection. Messages go through `connection`. */
  readonly socket: Socket
}

/** Authenticates with the server. The resulting connection does not reconnect. */
export async function connectClient(opened: OpenSocket, options: ClientOptions): Promise<Client> {
  const { authenticator } = options
  const ours: SocketOptions = {
    opened,
    servers: [UNUSED_ADDRESS],
    name: options.name,
    ...(authenticator === undefined ? {} : { authenticator }),
    reconnect: false,
    resolve: false,
    timeout: options.timeoutMs,
    pingInterval: options.pingIntervalMs,
    maxPingOut: options.pingsOutMax,
    noAsyncTraces: true,
  }
  setTransportFactory({ factory: () => new ClientSocket(), dnsResolveFn: nodeResolveHost })
  try {
    return { connection: await NatsConnectionImpl.connect(ours), socket: opened.socket }
  } catch (error) {
    opened.socket.destroy()
    throw error
  }
}
