/** An embedded store, and the third-party frameworks and runtimes that host it or its client. */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import { defineMachine, type EmbeddedStore, startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'

const DIRECTORY = process.env.FLOTILLA_HOSTS_DIR
export const WITH_HOSTS = {
  skip: DIRECTORY === undefined && 'SKIPPED: FLOTILLA_HOSTS_DIR must hold the packages of .ci/packages/hosts',
}
export const requireHost = (name: string) => createRequire(`${DIRECTORY}/`)(name)

export async function startMember(t: TestContext): Promise<EmbeddedStore> {
  const store = await startStore({
    cluster: { bootstrap: { stores: ['s1'] } },
    storage: { engine: 'memory' },
    transport: { servers: [`nats://127.0.0.1:${await freePort()}`] },
    gateway: { listen: `127.0.0.1:${await freePort()}`, allowAnonymous: true },
    logger: { log() {} },
    machines: [
      defineMachine({
        name: 'count',
        apply(tx, key) {
          tx.increment(key, 1)
          return key
        },
      }),
    ],
  })
  t.after(() => store.close())
  return store
}

/** Returns the server's origin. */
export async function listen(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
