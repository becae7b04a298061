/** Typed views, namespaces, machines and the admin API, which behave the same in-process, over NATS and over HTTP. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { z } from 'zod'
import type * as documents from '../../src/gateway/documents/index.ts'
import type * as flotilla from '../../src/index.ts'
import { type Client, connect, defineMachine, type EmbeddedStore, startStore } from '../../src/index.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'

/** Fails to compile if a public admin type differs from the gateway's schema. */
type Same<A, B> = [Required<A>, Required<B>] extends [Required<B>, Required<A>] ? true : false
true satisfies Same<flotilla.ClusterStatus, documents.StatusDocument>
true satisfies Same<flotilla.StoreStatus, documents.StoreDocument>
true satisfies Same<flotilla.ShardStatus, documents.ShardDocument>
true satisfies Same<flotilla.OperatorStatus, documents.OperatorDocument>

const INVALID = { code: 'INVALID_ARGUMENT' }
const remember = defineMachine({
  name: 'remember',
  async apply(tx, key, command: unknown) {
    if (command === 'fail') throw new Error('as requested')
    tx.json().put(key, command, { ttl: 600 })
    return (await all(tx.json().scan())).map((entry) => entry.key)
  },
})

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}

const clients = new Map<string, Client>()
let store: EmbeddedStore

before(async () => {
  const broker = `nats://127.0.0.1:${await freePort()}`
  store = await startStore({
    cluster: { bootstrap: { stores: ['s1'], shards: 1 } },
    storage: { engine: 'memory' },
    transport: { servers: [broker] },
    gateway: { listen: `127.0.0.1:${await freePort()}` },
    logger: { log() {} },
    machines: [remember],
  })
  clients
    .set('http', await connect(`http://${store.address}`))
    .set('nats', await connect(broker))
    .set('local', store)
})
after(async () => {
  for (const client of clients.values()) await client.close()
})

/** Runs a test with each kind of client, in a namespace of its own. */
function each(name: string, body: (db: Client, root: Client, prefix: string) => Promise<void>): void {
  describe(name, () => {
    for (const kind of ['local', 'nats', 'http']) {
      it(kind, async () => {
        const [root, prefix] = [clients.get(kind) ?? assert.fail(), `${kind}/${name}/é/`]
        await body(root.namespace(prefix), root, prefix)
      })
    }
  })
}

each('a JSON view decodes every kind of read', async (db) => {
  const view = db.json()
  const values = [null, 0, false, '', { name: 'Ada 🚢' }]
  await view.batch(values.map((value, i) => ({ op: 'put', key: `k${i}`, value, ttl: 600 })))
  assert.deepEqual(await view.getMany(['k0', 'k1', 'none']), [null, 0, undefined])
  assert.deepEqual(
    (await all(view.scan())).map(({ value }) => value),
    values,
  )
  assert.deepEqual(await all(view.keys({ reverse: true, limit: 2 })), ['k4', 'k3'])
  assert(((await view.getEntry('k4'))?.expiresIn ?? 0) > 500)
  const snapshot = await db.snapshot()
  const watch = view.watch({ key: 'k1', previous: true })
  assert.equal((await watch.next()).value.type, 'progress')
  await view.transact(async (tx) => tx.put('k1', [await tx.get('k1')]))
  for await (const event of watch) {
    if (event.type !== 'put') continue
    assert.deepEqual([event.key, event.value, event.previous], ['k1', [0], 0])
    break
  }
  assert.deepEqual([await snapshot.json().get('k1'), await db.text().get('k1')], [0, '[0]'])
  assert.deepEqual(
    (await all(snapshot.text().scan({ limit: 1 }))).map(({ key, value }) => [key, value]),
    [['k0', 'null']],
  )
  await snapshot.close()
})

each('a view rejects values that it cannot store or decode', async (db) => {
  for (const value of [undefined, 1n, Number.NaN, () => 1]) await assert.rejects(db.json().put('k', value), INVALID)
  await assert.rejects(db.text().put('k', 5 as never), INVALID)
  assert.throws(() => db.json({} as never), INVALID)
  await db.put('binary', Uint8Array.of(0xff))
  await db.put('secret', 'hunter2')
  await assert.rejects(db.text().get('binary'), { code: 'INVALID_VALUE' })
  await assert.rejects(db.json().get('secret'), { code: 'INVALID_VALUE', message: /^(?!.*hunter2).*"secret"/ })
  const results = await db.json().batch([
    { op: 'put', key: 'k', value: 1 },
    { op: 'get', key: 'secret' },
  ])
  assert.deepEqual(
    results.map((result) => result.ok || result.error.code),
    [true, 'INVALID_VALUE'],
  )
})

each('a schema validates writes and reads', async (db) => {
  const users = db.json(z.object({ born: z.string().transform(Number) }))
  await users.put('ada', { born: '1815' })
  assert.equal((await users.get('ada'))?.born satisfies number | undefined, 1815)
  await assert.rejects(users.put('alan', { born: 1912 as never }), { ...INVALID, message: /born/ })
  await db.put('grace', '{}')
  await assert.rejects(users.get('grace'), { code: 'INVALID_VALUE' })
  const positive = db.json(z.number().refine(async (value) => value > 0))
  await positive.put('n', 1)
  await assert.rejects(positive.put('n', -1), INVALID)
  await assert.rejects(
    positive.transact(async (tx) => tx.put('n', -1)),
    INVALID,
  )
  assert.equal(await positive.get('n'), 1)
})

each('a namespace reaches no key outside its prefix', async (db, root, prefix) => {
  const outside = [prefix.slice(0, -1), prefix, `${prefix.slice(0, -1)}0`]
  for (const key of outside) await root.put(key, 'outside')
  const { revision } = await db.namespace('in/').put('k', 'inside')
  assert.equal(await root.text().get(`${prefix}in/k`), 'inside')
  assert.deepEqual(await all(db.text().keys({ start: '', end: '\u{10ffff}' })), ['in/k'])
  const { succeeded } = await db.txn({
    if: [{ holds: [{ key: 'in/k', revision }] }, { key: 'in/k', value: 'inside' }],
    then: [{ op: 'increment', key: 'n' }],
  })
  assert.deepEqual([succeeded, await db.increment('n'), await db.count()], [true, 2, 2])
  await assert.rejects(db.get(''), INVALID)
  await assert.rejects(db.deleteRange({}), INVALID)
  assert.equal(await db.deleteRange({ prefix: '' }), 2)
  assert.deepEqual(await root.text().getMany(outside), ['outside', 'outside', 'outside'])
})

each('closing a namespace ends its watches and locks, and leaves the parent open', async (db, root, prefix) => {
  const lock = await db.lock('lock', { ttl: 30 })
  const waiter = assert.rejects(db.lock('lock', { ttl: 30 }), { code: 'CLOSED' })
  const watch = db.namespace('inner/').watch()
  await watch.next()
  const ended = assert.rejects(all(watch), { code: 'CLOSED' })
  await db.close()
  await Promise.all([waiter, ended, assert.rejects(db.get('k'), { code: 'CLOSED' })])
  assert.equal(lock.isHeld, false)
  await (await root.lock(`${prefix}lock`, { ttl: 30 })).release()
})

each('a machine is confined to the namespace of its caller', async (db) => {
  const key = 'a/../b?%41 🚢'
  assert.deepEqual(await db.execute(remember, key, { n: 1 }, { idempotencyKey: 'first' }), [key])
  assert.deepEqual(await db.namespace('z/').execute('remember', 'k', null), ['k'])
  assert.deepEqual(await db.execute(remember, key, { n: 1 }, { idempotencyKey: 'first' }), [key])
  assert.deepEqual(await db.json().getMany([key, 'z/k']), [{ n: 1 }, null])
  await assert.rejects(db.execute(remember, key, 'fail'), { code: 'COMMAND_REJECTED', message: 'as requested' })
  await assert.rejects(db.execute('other', key, 1), { code: 'MACHINE_NOT_FOUND' })
  await assert.rejects(db.execute(remember, '..', 1), INVALID)
  await assert.rejects(db.execute(remember, key, 'x'.repeat(1e6)), { code: 'VALUE_TOO_LARGE' })
})

each('the admin API splits and merges shards', async ({ admin }) => {
  const starts = async () => (await admin.shards()).flatMap(({ start }) => start ?? [])
  assert.equal((await admin.status()).stores.up, 1)
  assert.deepEqual(
    (await admin.stores()).map(({ id }) => id),
    ['s1'],
  )
  assert.equal((await admin.split(2, { key: 'm', dryRun: true })).id, null)
  assert.equal((await admin.split(2, { key: 'é' })).state, 'finished')
  assert.deepEqual(await starts(), ['', '%C3%A9'])
  await admin.merge(2)
  assert.deepEqual([await starts(), await admin.rebalance()], [[''], []])
  await assert.rejects(admin.split(999), { code: 'SHARD_NOT_FOUND' })
  await assert.rejects(admin.drain('s9'), { code: 'STORE_NOT_FOUND' })
  await assert.rejects(admin.split(2, { dryrun: true } as never), INVALID)
})
