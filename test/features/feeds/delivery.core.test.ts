/** At-least-once delivery of feeds on a real nats-server: stream failover, permissions, and lost change history. */

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { connect, DiscardPolicy } from 'nats'
import type { StatusDocument } from '../../../src/gateway/documents/index.ts'
import { startNatsServer } from '../../../tools/dev/cluster/nats-server.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { SKIP } from '../../support/cli/databases.ts'
import { startStore } from '../../support/cluster/running-store.ts'
import { startNatsCluster } from '../../support/nats-cluster.ts'
import { ROOT } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const WAIT_MS = 120_000
const STREAM = { name: 'SHOP', subjects: ['shop.>'] }

const folder = temporaryDirectory()

function jetStream(): string {
  return `jetstream { store_dir: ${JSON.stringify(mkdtempSync(path.join(folder, 'server-')))} }`
}

async function observe(t: TestContext, servers: string) {
  const connection = await connect({ servers, user: 'admin', pass: 'admin' })
  t.after(() => connection.close())
  const { streams } = await connection.jetstreamManager({ checkAPI: false })
  const untilStored = (count: number) =>
    poll(`the stream has ${count} messages`, WAIT_MS, async () => (await streams.info('SHOP')).state.messages === count)
  return { connection, streams, untilStored }
}

/** Starts a broker with the permissions of the shipped `nats.conf`, and an unrestricted user for the test. */
async function startBroker(t: TestContext, edit = (text: string) => text) {
  const shipped =
    /^authorization \{.*?^\}/ms.exec(readFileSync(path.join(ROOT, 'tools/deploy/nats.conf'), 'utf8'))?.[0] ?? ''
  const users = edit(shipped).replace('users: [', 'users: [ { user: admin, password: admin }')
  const server = await startNatsServer({ config: [jetStream(), users] })
  assert.ok(server !== undefined)
  t.after(() => server.stop())
  return { url: server.url, ...(await observe(t, server.url)) }
}

async function startFeed(t: TestContext, broker: string, settings: Record<string, string> = {}) {
  const store = await startStore(t, {
    'cluster.id': 'production',
    'transport.servers': broker,
    'transport.embedded': 'false',
    'transport.user': 'flotilla',
    'transport.password': 'change-me',
    feeds: JSON.stringify([{ name: 'orders', prefix: 'order/', subject: 'shop' }]),
    ...settings,
  })
  const send = async (method: string, key: string): Promise<void> =>
    assert.ok((await fetch(`${store.base}/kv/${key}`, method === 'PUT' ? { method, body: key } : { method })).ok)
  await poll('the feed has a checkpoint', WAIT_MS, () => send('GET', 'flotilla/feeds/orders').then(() => true))
  const untilError = (code: string | undefined) =>
    poll(`the feed's error is ${code}`, WAIT_MS, async () => {
      const status = (await (await fetch(`${store.base}/admin/status`)).json()) as StatusDocument
      assert.deepEqual([status.feeds?.[0]?.error?.code, status.ok], [code, code === undefined])
      const metrics = await (await fetch(`${store.base}/metrics`)).text()
      return metrics.includes(`flotilla_feed_failing{feed="orders"} ${code === undefined ? 0 : 1}`)
    })
  return { ...store, send, untilError }
}

describe('a feed', { skip: SKIP.nats }, () => {
  it("delivers every change across kill -9 of the stream's leader", async (t) => {
    const servers = await startNatsCluster(
      t,
      [0, 1, 2].map((index) => ({ config: [`server_name: n${index}`, jetStream()] })),
    )
    const first = await observe(t, servers[0]?.url ?? '')
    const name = await poll(
      'the stream has a leader',
      WAIT_MS,
      async () => (await first.streams.add({ ...STREAM, num_replicas: 3 })).cluster?.leader,
    )
    const leader = Number(name.slice(1))
    const survivor = servers[(leader + 1) % 3]?.url ?? ''
    const [feed, { connection, untilStored }] = await Promise.all([startFeed(t, survivor), observe(t, survivor)])
    // An ordinary subscriber suppresses the no-responders status, and its reply is not an acknowledgement.
    connection.subscribe('shop.>', { callback: (_, message) => void message.respond('{}') })
    for (let index = 0; index < 400; index++) {
      if (index === 150) await servers[leader]?.kill()
      await feed.send('PUT', `order/${index % 100}`)
    }
    await untilStored(400)
    await feed.untilError(undefined)
    await feed.node.stop()
  })

  it('reports a denied subject, and delivers the change once it is allowed', async (t) => {
    const denying = await startBroker(t, (text) => text.replace('"shop.>",', ''))
    const feed = await startFeed(t, denying.url)
    await feed.send('PUT', 'order/1')
    await feed.untilError('PERMISSION_DENIED')
    await feed.node.stop()

    const shipped = await startBroker(t)
    const subscription = shipped.connection.subscribe('shop.order.1')
    await shipped.connection.flush()
    const restarted = await startFeed(t, shipped.url, { 'store.dir': feed.dir })
    await poll('the change arrives', WAIT_MS, () => subscription.getReceived() > 0)
    await restarted.untilError(undefined)
    await restarted.node.stop()
  })

  it('waits for a full stream, even without access to the JetStream API', async (t) => {
    const { url, streams, untilStored } = await startBroker(t, (text) => text.replace(/, "\$JS.*/, ''))
    await streams.add({ ...STREAM, max_msgs: 1, discard: DiscardPolicy.New })
    const feed = await startFeed(t, url)
    for (const index of [1, 2, 3]) await feed.send('PUT', `order/${index}`)
    await feed.untilError('UNAVAILABLE')
    await streams.update('SHOP', { max_msgs: -1 })
    await untilStored(3)
    await feed.untilError(undefined)
    await feed.node.stop()
  })

  it('skips no change while it cannot tell whether there is a stream', async (t) => {
    const { url, streams, untilStored } = await startBroker(t, (text) => text.replace(/, "\$JS.*/, ''))
    const feed = await startFeed(t, url)
    for (const index of [1, 2]) await feed.send('PUT', `order/${index}`)
    await feed.untilError('PERMISSION_DENIED')
    await streams.add(STREAM)
    await untilStored(2)
    await feed.untilError(undefined)
    await feed.node.stop()
  })

  it("needs no acknowledgement in an account without the broker's JetStream", async (t) => {
    const users = '[ { user: admin, password: admin }, { user: flotilla, password: change-me } ]'
    const accounts = `accounts { streams: { jetstream: enabled }, plain: { users: ${users} } }`
    const server = await startNatsServer({ config: [jetStream(), accounts] })
    assert.ok(server !== undefined)
    t.after(() => server.stop())
    const { connection } = await observe(t, server.url)
    const subscription = connection.subscribe('shop.order.1')
    await connection.flush()
    const feed = await startFeed(t, server.url)
    await feed.send('PUT', 'order/1')
    await poll('the change arrives', WAIT_MS, () => subscription.getReceived() === 1)
    await feed.send('DELETE', 'order/1')
    await poll('the deletion arrives', WAIT_MS, () => subscription.getReceived() === 2)
    await feed.untilError(undefined)
    await feed.node.stop()
  })

  it('publishes the remaining keys between markers after it has missed a deletion', async (t) => {
    const { url, streams, untilStored } = await startBroker(t)
    await streams.add({ name: 'SHOP', subjects: ['shop.order.*'] })
    const feed = await startFeed(t, url)
    for (const index of [1, 2]) await feed.send('PUT', `order/${index}`)
    await untilStored(2)
    await feed.node.stop()
    const withoutFeed = await startFeed(t, url, { 'store.dir': feed.dir, feeds: '[]' })
    await withoutFeed.send('DELETE', 'order/1')
    await withoutFeed.node.stop()

    const restarted = await startFeed(t, url, { 'store.dir': feed.dir })
    await untilStored(5)
    await restarted.send('DELETE', 'order/2')
    await untilStored(6)
    const messages = await Promise.all([3, 4, 5, 6].map((seq) => streams.getMessage('SHOP', { seq })))
    assert.deepEqual(
      messages.map(({ subject, header }) => `${header.get('Flotilla-Change')} ${subject}`),
      ['resync shop.order.=resync', 'put shop.order.2', 'synced shop.order.=synced', 'delete shop.order.2'],
    )
    await restarted.node.stop()
  })
})
