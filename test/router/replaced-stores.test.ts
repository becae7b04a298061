/** Every kind of call finds its shard after all stores that the client knew have been replaced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLACEMENT_SHARD } from '../../shard-map/index.ts'
import { defineMachine } from '../../src/client/index.ts'
import { RouterClient } from '../../src/client/router-client.ts'
import { Queue } from '../../src/recipes/index.ts'
import { type AdminRouter, createRouter } from '../../src/router/index.ts'
import { RouterPort } from '../../src/store/index.ts'
import { newClientWorld, systemClock } from '../../src/system/adapters.ts'
import { openMemoryTransport } from '../../src/transport/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { ask, ended } from '../support/cluster/admin.ts'
import { TestCluster, WAIT_MS } from '../support/cluster/test-cluster.ts'

const OLD = ['s1', 's2', 's3']
const NEW = ['s4', 's5', 's6']

type Call = (db: RouterClient, admin: AdminRouter) => Promise<unknown>

async function firstValue(items: AsyncIterable<object>): Promise<unknown> {
  for await (const item of items) if ('value' in item) return item.value
  return undefined
}

const idle = () => new Promise<void>((resolve) => void systemClock.after(6_000, resolve))

/** Each call with its expected result. */
const CALLS: Readonly<Record<string, readonly [Call, unknown]>> = {
  get: [(db) => db.text().get('a'), 'A'],
  stale: [(db) => db.text().get('a', { consistency: 'stale' }), 'A'],
  getMany: [(db) => db.text().getMany(['a', '~']), ['A', undefined]],
  scan: [(db) => firstValue(db.text().scan({ prefix: 'a' })), 'A'],
  staleScan: [(db) => firstValue(db.text().scan({ prefix: 'a', consistency: 'stale' })), 'A'],
  count: [(db) => db.count({ prefix: 'a' }), 1],
  snapshot: [async (db) => (await db.snapshot()).text().get('a'), 'A'],
  watch: [(db) => firstValue(db.text().watch({ prefix: 'a', initial: true })), 'A'],
  increment: [(db) => db.increment('counter', 2, { idempotencyKey: 'once' }), 2],
  plainWrite: [(db) => db.increment('other', 3), 3],
  put: [(db) => db.put('p', 'P').then(() => db.text().get('p')), 'P'],
  deleteRange: [(db) => db.deleteRange({ prefix: 'd' }).then(() => db.get('d')), undefined],
  machine: [(db) => db.execute('echo', 'm', 7, { idempotencyKey: 'once' }), 7],
  lock: [async (db) => (await db.lock('lock', { ttl: 30 })).release(), undefined],
  queue: [(db) => new Queue(db, 'jobs').push('x', { id: 'j' }), { id: 'j', added: true }],
  transaction: [
    (db) =>
      db.text().transact(async (tx) => {
        for (const key of ['!t', '~t']) tx.put(key, 'T')
        return await tx.get('a')
      }),
    'A',
  ],
  status: [async (_, admin) => NEW.includes((await admin.placementStatus()).leader), true],
  operators: [
    async (_, admin) => ((await admin.operate({ what: 'list-operators' })) as { operators: unknown }).operators,
    [],
  ],
  transfer: [(_, admin) => admin.transferLeader(PLACEMENT_SHARD, 's5'), undefined],
}

/** Opens a client with its own copy of the current map. */
async function connect(cluster: TestCluster, address: string) {
  const system = { clock: systemClock, random: cluster.random }
  const transport = openMemoryTransport(cluster.hub, { ...system, clusterId: 'test', address, incarnation: '' })
  const router = createRouter({
    ...system,
    transport,
    anyStore: () => 's1',
    discover: async () => ({ stores: cluster.runningStores().map(({ id }) => id) }),
    close: () => transport.close(),
  })
  await router.admin.map()
  const db = new RouterClient(router, () => router.close(), undefined, newClientWorld())
  return { db, admin: router.admin, transport }
}

for (const end of ['keep running', 'lose power'] as const) {
  test(`every kind of call finds the new stores when the old ones ${end}`, async () => {
    const machines = () => [defineMachine({ name: 'echo', apply: (_tx, _key, command: number) => command })]
    const options = { stores: 6, late: NEW, shards: 2, machines, placement: { schedulers: [] } }
    await TestCluster.with(options, async (cluster) => {
      await cluster.client.put('a', 'A')
      await cluster.client.put('d', 'D')
      const clients = await Promise.all(
        Object.entries(CALLS).map(async ([name, call]) => ({ name, call, ...(await connect(cluster, name)) })),
      )
      for (const id of NEW) await cluster.start(id)
      await poll('six stores', WAIT_MS, () => cluster.store('s1').map.map.stores.length === 6)
      for (const shard of [...cluster.store('s1').map.map.shards.map(({ id }) => id), PLACEMENT_SHARD]) {
        for (const [i, from] of OLD.entries()) await cluster.move(shard, from, NEW[i] as string)
        await cluster.mapped(shard)
      }
      for (const id of end === 'lose power' ? OLD : []) {
        // Without a network, the store cannot announce that it is leaving.
        cluster.hub.partition([id], Object.keys(CALLS))
        await cluster.stop(id)
      }
      await idle()
      const results = await Promise.all(
        clients.map(async ({ name, call, db, admin }) => [name, await call[0](db, admin).catch(String)]),
      )
      for (const { db } of clients) await db.close()
      assert.deepEqual(
        results,
        clients.map(({ name, call }) => [name, call[1]]),
      )
    })
  })
}

test('the router of a store finds the only replica after its store was decommissioned', async () => {
  await TestCluster.with({ stores: 3, founders: 1, placement: { schedulers: ['drain'] } }, async (cluster) => {
    await cluster.client.put('a', 'A')
    // A local replica would reveal the leader.
    await ask(cluster, { what: 'label-store', store: 's3', labels: { weight: '0' } })
    const store = cluster.store('s3')
    const { clock, random, transport } = store.options
    const reads = []
    for (const [name, [call, expected]] of Object.entries(CALLS).filter(([, [, result]]) => result === 'A')) {
      const local = new RouterPort(store)
      const router = createRouter({ clock, random, transport, local, anyStore: () => 's3', close: async () => {} })
      const db = new RouterClient(router, () => router.close(), undefined, newClientWorld())
      await db.get('a')
      reads.push(async () => assert.equal(await call(db, router.admin).finally(() => db.close()), expected, name))
    }
    await ended(cluster, (await ask(cluster, { what: 'decommission', store: 's1', dryRun: false })).id)
    await cluster.stop('s1')
    await Promise.all(reads.map((read) => read()))
  })
})

test('writes share one probe of a silent store, which needs no placement driver and keeps their deadline', async (t) => {
  const options = { stores: 5, shards: 1, placement: { schedulers: [] } }
  await TestCluster.with(options, async (cluster) => {
    await poll('five stores', WAIT_MS, () => cluster.store('s1').map.map.stores.length === 5)
    await cluster.move(PLACEMENT_SHARD, 's2', 's4')
    await cluster.move(PLACEMENT_SHARD, 's3', 's5')
    await cluster.mapped(PLACEMENT_SHARD)
    const { db, transport } = await connect(cluster, 'idle')
    await db.put('a', 'A')
    for (const id of ['s4', 's5']) cluster.crash(id)
    await idle()
    const { mock } = t.mock.method(transport, 'request')
    assert.deepEqual(await Promise.all([1, 1, 1].map((by) => db.increment('n', by))), [1, 2, 3])
    assert.equal(mock.callCount(), 4)
    await db.increment('n', 1)
    assert.equal(mock.callCount(), 5)

    await db.put('a', 'A', { idempotencyKey: 'first' })
    await idle()
    await Promise.all([db.put('a', 'B'), db.put('a', 'C', { idempotencyKey: 'second' })])
    assert.equal(await db.text().get('a'), 'C', 'a later write overtook the one that waited for the probe')

    cluster.hub.partition(OLD, ['idle'])
    await idle()
    const startMs = systemClock.nowMs()
    await assert.rejects(db.increment('n', 1, { timeout: 100 }), { code: 'NO_LEADER', outcome: 'none' })
    assert.ok(systemClock.nowMs() - startMs < 200)
    await db.close()
  })
})
