/** Stores on a cluster of brokers with the shipped `nats.conf`: encrypted routes, and failover behind a balancer. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import tls from 'node:tls'
import { connect } from 'nats'
import { findNatsServer, NATS_SERVER_ABSENT, startNatsServer } from '../../tools/dev/cluster/nats-server.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { CA, type Certificate, CLIENT, SERVER, STRANGER } from '../support/certificates.ts'
import { ROOT } from '../support/places.ts'
import { withCluster } from '../support/process-cluster.ts'
import { startRelay } from '../support/tcp-relay.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const skip = findNatsServer() === undefined && NATS_SERVER_ABSENT
const WAIT_MS = 60_000
const SECRET = 'a value that must not be readable'
const BOTH_BLOCKS = /^ *# tls \{.*?# \}/gms
const CLIENT_BLOCK = /^# tls \{.*?# \}/ms

/** Starts three brokers with these blocks uncommented. All routes pass through relays. */
async function startBrokers(t: TestContext, blocks: RegExp) {
  const folder = temporaryDirectory(t)
  for (const [name, text] of Object.entries({ 'server.crt': SERVER.cert, 'server.key': SERVER.key, 'ca.crt': CA }))
    writeFileSync(path.join(folder, name), text)
  const traffic: Buffer[] = []
  const routePorts = [await freePort(), await freePort(), await freePort()]
  const relays = await Promise.all(routePorts.map(async (port) => (await startRelay(t, () => port, traffic)).port))
  const brokers = await Promise.all(
    routePorts.map(async (port, index) => {
      const config = readFileSync(path.join(ROOT, 'tools/deploy/nats.conf'), 'utf8')
        .replace(blocks, (block) => block.replaceAll('#', ''))
        .replace(/^(server_name|listen|client_advertise|http):.*/gm, '')
        .replaceAll('/etc/nats', folder)
        .replace('0.0.0.0:6222', `"127.0.0.1:${port}", advertise: "127.0.0.1:${relays[index]}", no_advertise: true`)
        .replace(/10\.0\.0\.(\d):6222/g, (_, host) => `127.0.0.1:${relays[host - 1]}`)
      assert.doesNotMatch(config.replace(/#.*/g, ''), /0\.0\.0\./, 'all addresses are local')
      const broker = (await startNatsServer({ config: [config] })) ?? assert.fail()
      t.after(() => broker.kill().then(() => broker.stop()))
      return broker
    }),
  )
  return { folder, traffic, routePorts, brokers }
}

for (const [blocks, isReadable] of [
  [BOTH_BLOCKS, false],
  [CLIENT_BLOCK, true],
] as const)
  test(`messages on the routes are ${isReadable ? 'readable without their TLS block' : 'encrypted'}`, {
    skip,
  }, async (t) => {
    const { brokers, traffic } = await startBrokers(t, blocks)
    const options = { user: 'flotilla', pass: 'change-me', tls: { ca: CA, ...CLIENT }, reconnect: false }
    const clients = await Promise.all(brokers.map(({ url }) => connect({ ...options, servers: url })))
    const subscriptions = clients.map((client) => client.subscribe('flotilla.production.test'))
    await poll('the message has crossed both routes', WAIT_MS, () => {
      clients[0]?.publish('flotilla.production.test', SECRET)
      return subscriptions.every((subscription) => subscription.getReceived() > 0)
    })
    await Promise.all(clients.map((client) => client.close()))
    for (const text of [SECRET, 'change-me-too']) assert.equal(Buffer.concat(traffic).includes(text), isReadable, text)
  })

test('a route requires a certificate from the CA', { skip }, async (t) => {
  const {
    routePorts: [port = 0],
  } = await startBrokers(t, BOTH_BLOCKS)
  const isGreeted = (certificate?: Certificate) =>
    new Promise<boolean>((resolve) => {
      const socket = tls.connect({ host: '127.0.0.1', port, ca: CA, ...certificate })
      socket.on('error', () => {}).on('close', () => resolve(false))
      socket.on('data', (bytes) => {
        resolve(String(bytes).startsWith('INFO'))
        socket.destroy()
      })
    })
  await poll('a broker is accepted', WAIT_MS, () => isGreeted(SERVER))
  assert.deepEqual([await isGreeted(STRANGER), await isGreeted()], [false, false])
})

test('stores behind one balanced address leave a frozen broker', { skip }, async (t) => {
  const { brokers, folder } = await startBrokers(t, BOTH_BLOCKS)
  let [turn, backends] = [0, 1]
  const { port: balancer } = await startRelay(t, () => brokers[turn++ % backends]?.port ?? 0)
  const files = { caFile: `${folder}/ca.crt`, certFile: `${folder}/server.crt`, keyFile: `${folder}/server.key` }
  const config = {
    cluster: { id: 'production', bootstrap: { stores: ['s1', 's2', 's3'], shards: 2 } },
    transport: {
      servers: [`tls://127.0.0.1:${balancer}`],
      embedded: false,
      user: 'flotilla',
      password: 'change-me',
      tls: files,
    },
  }
  await withCluster({ broker: 'nats-server', config }, async (cluster) => {
    const load = cluster.load('frozen broker', { keys: await cluster.keysPerShard(2), clients: 4 })
    await load.succeed(50)
    // All stores are on the first broker, which stays in the rotation.
    backends = brokers.length
    brokers[0]?.pause()
    const frozenMs = performance.now()
    await load.succeed(50)
    t.diagnostic(`50 operations after ${Math.round(performance.now() - frozenMs)} ms`)
    // The selector must act before the pings of the NATS client time out.
    await poll('every store has switched', WAIT_MS, () =>
      cluster.ids.every((id) => cluster.logged(id, 'broker-silent').length > 0),
    )
    await cluster.untilReported('broker-failover')
    await load.verify(cluster.readers())
  })
})
