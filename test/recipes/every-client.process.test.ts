/** Locks, queues, semaphores and counters work with every kind of client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect as connectWeb } from '../../src/client/web/index.ts'
import { type Client, connect, createCluster, FlotillaError, openStore } from '../../src/index.ts'
import { Counter, Queue, Semaphore } from '../../src/recipes/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { withCluster } from '../support/process-cluster.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

/** A wrapper as for tracing or for a test's spies. */
function proxyOf(db: Client): Client {
  return new Proxy(db, {
    get(target, name) {
      const member = Reflect.get(target, name)
      return typeof member === 'function' ? member.bind(target) : member
    },
  })
}

async function useRecipes(root: Client): Promise<void> {
  await root.deleteRange({ prefix: 'all/' })
  const wrapped = [proxyOf(root), root.namespace('all/').namespace('a/'), { ...root.namespace('all/b/') }]
  for (const [i, db] of [root, ...wrapped].entries()) {
    const name = `all/${i}`
    await (await db.lock(`${name}/lock`, { ttl: 60 })).release()
    await (await new Semaphore(db, `${name}/pool`, { permits: 1, ttl: 60 }).acquire()).release()
    await db.put(`${name}/n`, '5\n')
    assert.equal(await new Counter(db, `${name}/n`).add(), 6)
    assert.equal(await new Counter(db.json() as never, `${name}/n`).add(), 7)
    const queue = new Queue(db, `${name}/q`).json()
    await queue.push(1)
    await db.json().transact(async (tx) => queue.pushIn(tx, 2))
    for (const value of [1, 2]) {
      const job = await queue.take({ ttl: 60, wait: 30_000 })
      assert.deepEqual([job?.value, await job?.done()], [value, true])
    }
  }
}

test('embedded clients', async (t) => {
  await using cluster = await createCluster({ stores: 1, shards: 1 })
  await useRecipes(cluster)
  await using store = await openStore(temporaryDirectory(t))
  await useRecipes(store)
})

test('clients over HTTP and NATS', () =>
  withCluster({ broker: ANY_BROKER, shards: 1 }, async (cluster) => {
    const gateway = `http://${cluster.address('s1')}`
    for (const open of [() => connect(gateway), () => connectWeb(gateway), () => connect(cluster.broker.url)]) {
      await using db = await open()
      await useRecipes(db)
    }
  }))

test('a counter adds once although the reply to its rewrite is lost', async (t) => {
  await using db = await openStore(temporaryDirectory(t))
  await db.put('n', '5\n')
  const put = db.put.bind(db)
  t.mock.method(db, 'put', async (...call: Parameters<typeof put>) => {
    await put(...call)
    throw new FlotillaError({ code: 'TIMEOUT', message: 'no reply', outcome: 'unknown', retryable: false })
  })
  assert.equal(await new Counter(db, 'n').add(), 6)
})
