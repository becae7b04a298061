/** Typed views, namespaces, machines and the admin API, which behave the same in-process, over NATS and over HTTP. */
import assert from 'node:assert/strict'
import { getEventListeners, getMaxListeners } from 'node:events'
import { after, before, describe, it, mock } from 'node:test'
import { z } from 'zod'
import type * as documents from '../../../src/gateway/documents/index.ts'
import type * as flotilla from '../../../src/index.ts'
import { type Client, connect, defineMachine, type EmbeddedStore, startStore } from '../../../src/index.ts'
import { Collection, Queue } from '../../../src/recipes/index.ts'
import { freePort } from '../../../tools/dev/cluster/ports.ts'
import { runScenario, SCENARIO_RESULT } from '../../support/collection-scenario.ts'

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

const nested = defineMachine({
  name: 'nested',
  async apply(tx, key) {
    // Neither rejection is awaited, and neither may end the process.
    void tx.namespace('a/').get('')
    void tx.json().namespace('a/').get('')
    tx.namespace('a/').json().namespace('b/').put(key, 1)
    return (await all(tx.namespace('a/').json().scan())).map((entry) => entry.key)
  },
})

async function keysOf(entries: AsyncIterable<{ readonly key: string }>): Promise<string[]> {
  return (await all(entries)).map(({ key }) => key)
}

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
    machines: [remember, nested],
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

each('a collection works', async (db) => {
  assert.deepEqual(await runScenario(db, Collection), SCENARIO_RESULT)
})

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
  assert.equal(await db.deleteRange({ start: '\0' }), 2)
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

each('the namespaces of a transaction share its writes and its commit', async (db) => {
  for (const key of ['user', 'user/', 'user/1', 'user/2', 'user0']) await db.put(key, '1')
  const run = async (tx: flotilla.Tx): Promise<void> => {
    const prefix = Buffer.from('user/')
    const users = tx.namespace(prefix).json(z.number())
    prefix.fill(0)
    users.put('3', 3)
    users.del('1')
    users.increment('2', 4)
    tx.text().namespace('order/').namespace('7/').put('state', 'open')
    assert.deepEqual(await users.getMany(['1', '2', '3']), [undefined, 5, 3])
    assert.equal(await tx.text().get('order/7/state'), 'open')
    assert.deepEqual(await keysOf(users.scan()), ['2', '3'])
    assert.deepEqual(await keysOf(users.scan({ reverse: true, limit: 1 })), ['3'])
    assert.deepEqual(await keysOf(users.scan({ end: '3' })), ['2'])
    assert.throws(() => users.namespace('x/').put('1', 'text' as never), INVALID)
    assert.throws(() => users.del(''), INVALID)
    assert.throws(() => tx.namespace(5 as never), INVALID)
    assert.throws(() => tx.namespace('x'.repeat(4096)), { code: 'KEY_TOO_LARGE' })
    assert.throws(() => users.del('x'.repeat(4096)), { code: 'KEY_TOO_LARGE' })
  }
  const stored = () => db.text().getMany(['user/1', 'user/2', 'user/3', 'order/7/state'])
  const failing = db.transact((tx) => run(tx).then(() => Promise.reject(new Error('as requested'))))
  await assert.rejects(failing, { message: 'as requested' })
  assert.deepEqual(await stored(), ['1', '1', undefined, undefined])
  await db.transact(run)
  assert.deepEqual(await stored(), [undefined, '5', '3', 'open'])
  const ended = await db.transact(async (tx) => tx.namespace('user/'))
  assert.throws(() => ended.put('4', '4'), INVALID)
})

each('a scan in the namespace of a transaction conflicts only with writes to that namespace', async (db) => {
  for (const [key, expected] of [
    ['user0', 1],
    ['user/1', 2],
  ] as const) {
    let runs = 0
    await db.transact(async (tx) => {
      tx.put('count', String((await all(tx.namespace('user/').scan())).length))
      if (++runs === 1) await db.put(key, 'concurrent')
    })
    assert.equal(runs, expected)
  }
})

each('a queue takes part in a transaction through any namespace that contains it', async (db) => {
  const queue = new Queue(db.namespace('shop/'), 'jobs')
  await db.transact(async (tx) => {
    queue.pushIn(tx.namespace('shop/'), 'first')
    Queue.pushIn(tx.json().namespace('shop/'), 'jobs', 'second')
    assert.throws(() => queue.pushIn(tx.namespace('user/'), 'third'), INVALID)
  })
  const values: string[] = []
  for (let i = 0; i < 2; i++) {
    const job = (await queue.take({ ttl: 30, wait: 10_000 })) ?? assert.fail()
    values.push(Buffer.from(job.value).toString())
    await db.transact((tx) => job.doneIn(tx.text().namespace('shop/')))
    assert.equal(job.signal.aborted, true)
  }
  assert.deepEqual([values.sort(), await queue.take({ ttl: 30 })], [['first', 'second'], undefined])
})

each('a namespace of a snapshot reads the same point in time, and closes alone', async (db) => {
  for (const key of ['user', 'user/', 'user/1', 'user/a/2', 'user0']) await db.put(key, '1')
  const snapshot = await db.snapshot()
  await db.put('user/1', '2')
  const users = snapshot.namespace('user/')
  const inner = users.namespace('a/')
  assert.equal(users.id, snapshot.id)
  assert.deepEqual(await users.json().getMany(['1', '2']), [1, undefined])
  assert.deepEqual(await keysOf(users.json().scan()), ['1', 'a/2'])
  assert.deepEqual(await keysOf(users.json().scan({ reverse: true, limit: 1 })), ['a/2'])
  assert.equal(await snapshot.json().namespace('user/').namespace('a/').get('2'), 1)
  await assert.rejects(users.get(''), INVALID)
  await users[Symbol.asyncDispose]()
  for (const read of [() => users.get('1'), () => all(users.scan()), () => inner.getMany(['2'])])
    await assert.rejects(read, { code: 'CLOSED' })
  const other = snapshot.namespace('user/')
  assert.equal(await other.text().get('1'), '1')
  await snapshot.close()
  await assert.rejects(other.get('1'), { code: 'CLOSED' })
})

each('a namespace clips the open ends of a scan to the range of its snapshot', async (db, root, prefix) => {
  for (const key of ['user/1', 'user/2', 'user/3', 'order/1']) await db.put(key, '1')
  for (const [client, base] of [
    [db, ''],
    [root, prefix],
  ] as const) {
    await using snapshot = await client.snapshot({ start: `${base}user/2`, end: `${base}user/3` })
    const view = snapshot.text()
    assert.deepEqual(await keysOf(view.scan()), [`${base}user/2`])
    assert.deepEqual(await keysOf(view.namespace('').scan()), [`${base}user/2`])
    assert.deepEqual(await keysOf(view.namespace(`${base}us`).namespace('er/').scan({ reverse: true })), ['2'])
    await assert.rejects(all(view.namespace(`${base}user/`).scan({ start: '1' })), INVALID)
    for (const outside of ['order/', 'user/3', 'zone/'])
      await assert.rejects(all(view.namespace(base + outside).scan()), INVALID)
  }
})

each('a machine can use namespaces of its transaction', async (db) => {
  assert.deepEqual(await db.execute(nested, 'k', null), ['b/k'])
  assert.equal(await db.json().get('a/b/k'), 1)
})

each('concurrent calls add one listener to their signal, and remove it', async (db, root, prefix) => {
  const controller = new AbortController()
  const { signal } = controller
  const limit = getMaxListeners(signal)
  const added = mock.method(signal, 'addEventListener')
  const listeners = (): number => getEventListeners(signal, 'abort').length
  let most = 0
  added.mock.mockImplementation((...call: Parameters<AbortSignal['addEventListener']>) => {
    EventTarget.prototype.addEventListener.apply(signal, call)
    most = Math.max(most, listeners())
  })
  const fifty = (call: (key: string) => Promise<unknown>) =>
    Promise.all(Array.from({ length: 50 }, (_, i) => call(`${prefix}${i}`)))
  await using snapshot = await db.snapshot()
  await fifty((key) => root.put(key, '1', { signal }))
  await fifty((key) => root.get(key, { signal }))
  await fifty((key) => all(root.scan({ prefix: key, signal })))
  await fifty((key) => snapshot.get(key, { signal }))
  await fifty((key) => root.transact(async (tx) => tx.put(key, (await tx.get(key)) ?? ''), { signal }))
  await fifty((key) => root.namespace(`${key}/`).execute(nested, 'k', null, { signal }))
  await fifty(async (key) => (await root.lock(`${key}/lock`, { ttl: 30, signal })).release())
  await fifty((key) => new Queue(root, `${key}/jobs`).push('job', { signal }))
  await fifty(() => root.admin.status({ signal }))
  assert.equal(listeners(), 0)

  await using _held = await root.lock(`${prefix}held`, { ttl: 30 })
  const watches = Array.from({ length: 50 }, () => root.watch({ prefix: `${prefix}quiet/`, signal }))
  await Promise.all(watches.map((watch) => watch.next()))
  const waiting = [
    ...watches.map(all),
    ...watches.map(() => root.lock(`${prefix}held`, { ttl: 30, signal })),
    ...watches.map(() => new Queue(db, 'empty').take({ ttl: 30, wait: 30_000, signal })),
  ].map((call) => assert.rejects(call, { code: 'ABORTED' }))
  await root.get('k')
  controller.abort()
  await Promise.all(waiting)
  assert.deepEqual([most, listeners(), getMaxListeners(signal)], [1, 0, limit])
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
