/** A TCP server that imitates a faulty broker and records its input. */
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import type { TestContext } from 'node:test'

export class MockBroker {
  /** The total number of connections. */
  accepted = 0
  /** All received data. */
  heard = ''
  readonly open = new Set<Socket>()
  readonly #server: Server

  private constructor(onConnection: (socket: Socket) => void) {
    this.#server = createServer((socket) => {
      this.accepted++
      this.open.add(socket)
      socket.on('data', (bytes) => {
        this.heard += bytes.toString('latin1')
      })
      socket.on('close', () => this.open.delete(socket))
      // Clients may reset the connection.
      socket.on('error', () => {})
      onConnection(socket)
    })
  }

  /** The server stops when the test ends. */
  static async start(t: TestContext, onConnection: (socket: Socket) => void = () => {}): Promise<MockBroker> {
    const broker = new MockBroker(onConnection)
    broker.#server.listen(0, '127.0.0.1')
    await once(broker.#server, 'listening')
    t.after(() => {
      broker.#server.close()
      for (const socket of broker.open) socket.destroy()
    })
    return broker
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** `host:port`. */
  get address(): string {
    return `127.0.0.1:${this.port}`
  }
}

/** A nats-server INFO line. */
export function greeting(more: Readonly<Record<string, unknown>> = {}): string {
  const info = { server_id: 'MOCK', version: '2.9.10', proto: 1, headers: true, max_payload: 1_048_576, ...more }
  return `INFO ${JSON.stringify(info)}\r\n`
}
