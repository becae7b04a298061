/** The `nats` client's own transport, running on a socket that `open-socket.ts` has connected and verified. */
import { NodeTransport } from 'nats/lib/src/node_transport.js'
import type { OpenSocket } from './open-socket.ts'

type ClientOptions = Parameters<NodeTransport['connect']>[1]
type ClientServer = Parameters<NodeTransport['connect']>[0]

export interface SocketOptions extends ClientOptions {
  readonly opened?: OpenSocket
}

export class ClientSocket extends NodeTransport {
  #opened: OpenSocket | undefined

  override async connect(server: ClientServer, options: SocketOptions): Promise<void> {
    const { opened } = options
    if (opened === undefined) return await super.connect(server, options)
    this.#opened = opened
    this.options = options
    this.socket = opened.socket
    this.yields.push(opened.greeting)
    this.connected = true
    this.setupHandlers()
    opened.socket.resume()
  }

  override [Symbol.asyncIterator](): AsyncIterableIterator<Uint8Array> {
    const chunks = super[Symbol.asyncIterator]()
    const socket = this.#opened?.socket
    if (socket === undefined) return chunks
    // After a protocol error, the client stops reading but leaves the connection open. Close it to reconnect at once.
    chunks.return = async () => {
      socket.destroy()
      return { done: true, value: undefined }
    }
    return chunks
  }

  /**
   * Destroys the socket. The default implementation waits for pending writes, which never finish on a dead connection.
   */
  override disconnect(): void {
    if (this.#opened === undefined) super.disconnect()
    else this.#opened.socket.destroy()
  }
}
