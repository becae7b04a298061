/** `POST /transact`, on a running store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Collection, Queue } from '../../../src/recipes/index.ts'
import { scaled } from '../../support/scale.ts'
import { startGateway } from './fixture.ts'

const delivery = (id: string) => ({ op: 'create', collection: 'a/deliveries', id, value: { tenant: 'acme' } })
const SENT = { op: 'increment', key: 'a/sent' }
const MAIL = { op: 'push', queue: 'a/mails', value: 'hello' }

test('records, counters and jobs commit together', async (t) => {
  const { db, post, send } = await startGateway(t, [
    { name: 'a', role: 'write', prefixes: ['a/'] },
    { name: 'reader', role: 'read' },
    { name: 'slow', role: 'write', rate: 5 },
  ])
  const a = db.namespace('a/')
  const deliveries = new Collection(a, 'deliveries', { partitionBy: 'tenant', totals: { all: { by: [] } } })
  const users = new Collection(a, 'users', { indexes: { email: { fields: ['email'], unique: true } } })
  const [hooks, mails] = [new Queue(a, 'hooks'), new Queue(a, 'mails')]
  const transact = (ops: unknown[], token = 'a') => post('/transact', { ops }, token)
  const take = async (queue = 'a/hooks') => (await post('/queues/take', { queue, ttl: 60 })).json.jobs[0]
  const done = ({ receipt }: { receipt: string }) => ({ op: 'done', queue: 'a/hooks', receipt })
  const contents = () => Array.fromAsync(db.scan({ prefix: 'a/' }), ({ key, revision }) => [key, revision])
  const state = async () => [
    (await deliveries.total('all')).count,
    await a.json().get('sent'),
    (await mails.counts()).waiting,
  ]
  const reset = async (): Promise<void> => {
    await db.deleteRange({ prefix: 'a/' })
    await Promise.all([deliveries.build(), users.build()])
  }

  await t.test('a worker completes its job once', async () => {
    await reset()
    await hooks.push('x', { id: 'hook-1' })
    const job = await take()
    const ok = { ok: true }
    assert.deepEqual((await transact([delivery('1'), SENT, MAIL, done(job)])).json, { results: [ok, ok, ok, ok] })
    const { status, json } = await transact([delivery('2'), SENT, MAIL, done(job)])
    assert.deepEqual([status, json.index, json.reason, await state()], [412, 3, 'lease-lost', [1, 1, 1]])
    assert.deepEqual(await Array.fromAsync(a.keys({ prefix: 'hooks/' }), (key) => Buffer.from(key).toString()), [
      'hooks/last',
    ])
  })

  await t.test('the first failure has its index, and nothing is written', async () => {
    await reset()
    await users.put('ada', { email: 'ada@example.org' })
    await transact([delivery('1')])
    await hooks.push('x')
    const job = await take()
    const ada = { collection: 'a/users', id: 'ada' }
    const before = await contents()
    for (const [status, failing] of [
      [412, delivery('1')],
      [412, { op: 'put', ...ada, value: {}, ifRevision: 1 }],
      [412, { op: 'del', ...ada, id: 'absent', ifRevision: 1 }],
      [412, { op: 'put', ...ada, id: 'bo', value: { email: 'ada@example.org' } }],
      [412, { op: 'increment', key: 'a/stock', delta: -1, min: 0 }],
      [412, done({ receipt: 'x' })],
      [412, done({ receipt: job.receipt.replace(/\d+$/, '1') })],
      [412, done({ receipt: job.receipt.replace(/\.\d+/, '.1') })],
      [412, done({ receipt: job.receipt.replace(/\.\d+(?=\.\d+$)/, '.1') })],
      [400, { ...delivery('2'), value: {} }],
      [400, { op: 'del', collection: 'a/deliveries', id: '1' }],
      [400, { op: 'put', ...ada }],
      [400, { op: 'put', key: 'a/key', value: 'x' }],
      [400, { op: 'get', ...ada }],
      [400, { ...SENT, delta: 0.5 }],
      [400, { ...MAIL, id: 'once' }],
      [400, { ...MAIL, value: {} }],
      [400, null],
      [403, { ...delivery('2'), collection: 'b/deliveries' }],
      [403, { ...SENT, key: 'b/sent' }],
      [403, { ...MAIL, queue: 'b/mails' }],
      [403, { ...done(job), queue: 'b/hooks' }],
    ] as const) {
      const { json } = await transact([SENT, MAIL, delivery('9'), failing, done(job)])
      assert.deepEqual([json.status, json.index], [status, 3], `${JSON.stringify(failing)}: ${json.detail}`)
    }
    assert.partialDeepStrictEqual((await transact([done(job), SENT, done(job)])).json, { status: 400, index: 2 })
    assert.equal((await transact([], 'reader')).status, 403)
    assert.equal((await transact(Array(1_001).fill(SENT))).status, 413)
    assert.equal((await send('/transact', '{"ops":[]}', { 'idempotency-key': 'k' })).status, 400)
    for (const body of ['{}', '{"ops":{}}', '{"ops":[{"value":{]}]}', '{"ops":[,]}', '{"ops":[],"op":1}'])
      assert.equal((await send('/transact', body)).status, 400, body)
    assert.deepEqual(await contents(), before)
  })

  await t.test('operations apply in order, and records keep their text', async () => {
    await reset()
    await users.put('ada', { email: 'x' })
    const { revision } = (await post('/collections/get', { collection: 'a/users', id: 'ada' })).json
    const text = '{ "email": "x", "price": 19.90 }'
    const { json } = await send(
      '/transact',
      `{"ops": [{"op":"del","collection":"a/users","id":"ada","ifRevision":${revision}},
        {"op":"del","collection":"a/users","id":"ada"}, {"op":"create","collection":"a/users","id":"bo","value":${text}}]}`,
    )
    assert.deepEqual(json.results, [{ deleted: true }, { deleted: false }, { ok: true }])
    assert.equal(Buffer.from((await a.get('users/id/bo')) ?? []).toString(), text)
    await transact([{ ...MAIL, delay: 60_000 }, ...['1', '2', '3'].map((value) => ({ ...MAIL, value }))])
    for (const value of ['1', '2', '3']) assert.equal((await take('a/mails')).value, value)
    assert.equal((await mails.counts()).delayed, 1)
  })

  await t.test('concurrent workers, each of which repeats its request, count every job once', async () => {
    await reset()
    for (let i = 0; i < 40; i++) await hooks.push(`${i}`)
    const work = async (): Promise<void> => {
      for (let job = await take(); job !== undefined; job = await take()) {
        const ops = [{ ...delivery(job.value), op: 'put' }, SENT, MAIL, done(job)]
        const replies = await Promise.all([transact(ops), transact(ops)])
        assert.deepEqual(replies.map(({ status }) => status).sort(), [200, 412])
      }
    }
    await Promise.all([work(), work(), work(), work()])
    assert.deepEqual(await state(), [40, 40, 40])
  })

  await t.test('a large read, which empties the cache of collections, rejects nothing', async () => {
    await reset()
    const others = new Collection(a, 'others', { partitionBy: 'tenant' })
    const large = { ...delivery('1'), op: 'put', value: { tenant: 'acme', text: 'x'.repeat(100_000) } }
    await others.build()
    for (let i = 0; i < 4; i++)
      assert.equal((await transact([large, { ...delivery(`${i}`), collection: 'a/others' }])).status, 200)
  })

  await t.test('each operation counts towards the rate of the token', async () => {
    assert.equal((await transact(Array(500).fill(SENT), 'slow')).status, 200)
    assert.equal((await transact([SENT], 'slow')).status, 429)
  })
})

test('transactions that fill the memory pool do not wait for each other', async (t) => {
  const { db, send } = await startGateway(t, [], { 'store.memoryBytes': '32MiB' })
  const names = Array.from({ length: 8 }, (_, i) => `b${i}`)
  for (const name of names) await new Collection(db, name).put('1', { text: 'x'.repeat(900_000) })
  const ops = names.map((collection, i) => ({
    collection,
    id: '1',
    ...(i < 7 ? { op: 'del' } : { op: 'create', value: {} }),
  }))
  for (let round = 0; round < scaled(2); round++) {
    const replies = await Promise.all(
      Array.from({ length: 16 }, () => send('/transact', JSON.stringify({ ops }), { 'flotilla-timeout-ms': '60000' })),
    )
    assert.deepEqual(new Set(replies.map(({ status }) => status)), new Set([412]))
  }
})
