/** A TCP relay on the loopback interface, whose link a test can cut. */
import { once } from 'node:events'
import net from 'node:net'
import type { TestContext } from 'node:test'
import { freePort } from '../../tools/dev/cluster/ports.ts'

export interface Relay {
  readonly port: number
  /** Closes all connections, and each new one until `mend`. */
  cut(): void
  mend(): void
}

/** Forwards each connection to the port that `choose` returns, and records the traffic. */
export async function startRelay(t: TestContext, choose: () => number, traffic?: Buffer[]): Promise<Relay> {
  const clients = new Set<net.Socket>()
  let isCut = false
  const server = net.createServer({ noDelay: true }, (client) => {
    if (isCut) return void client.destroy()
    clients.add(client.on('close', () => clients.delete(client)))
    const upstream = net.connect({ port: choose(), host: '127.0.0.1', noDelay: true })
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const)
      from
        .on('error', () => {})
        .on('close', () => to.destroy())
        .on('data', (bytes: Buffer) => traffic?.push(bytes))
        .pipe(to)
  })
  const port = await freePort()
  await once(server.listen(port, '127.0.0.1'), 'listening')
  t.after(() => void server.close())
  return {
    port,
    cut() {
      isCut = true
      for (const client of clients) client.destroy()
    },
    mend() {
      isCut = false
    },
  }
}
