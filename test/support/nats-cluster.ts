/** Starts a cluster of real nats-servers. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { type NatsServer, startNatsServer } from '../../tools/dev/cluster/nats-server.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'

export interface MemberOptions {
  /** Lines of its configuration. */
  readonly config?: readonly string[]
  /** Overrides the address that the cluster advertises for this server. */
  readonly advertised?: string
}

/** Resolves once the first server advertises all others. The servers stop when the test ends. */
export async function startNatsCluster(t: TestContext, members: readonly MemberOptions[]): Promise<NatsServer[]> {
  const ports = await Promise.all(members.map(freePort))
  const routes = ports.map((port) => `"nats://127.0.0.1:${port}"`).join(', ')
  const servers: NatsServer[] = []
  for (const [place, { config = [], advertised }] of members.entries()) {
    const cluster = `cluster { name: c, listen: "127.0.0.1:${ports[place]}", routes: [${routes}] }`
    const advertise = advertised === undefined ? [] : [`client_advertise: "${advertised}"`]
    const server = await startNatsServer({ config: [cluster, ...advertise, ...config] })
    assert.ok(server !== undefined)
    t.after(() => server.stop())
    servers.push(server)
  }
  const [first, ...others] = servers as [NatsServer, ...NatsServer[]]
  const told = others.map(({ port }, place) => members[place + 1]?.advertised ?? `127.0.0.1:${port}`)
  for (;;) {
    const greeting = await greetingOf(first)
    if (told.every((address) => greeting.includes(`"${address}"`))) return servers
    await delay(10)
  }
}

async function greetingOf({ port }: NatsServer): Promise<string> {
  const socket = connect(port, '127.0.0.1')
  const [greeting] = await once(socket, 'data')
  socket.destroy()
  return String(greeting)
}
