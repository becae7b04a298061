/** The routes under `/collections/`, on a running store. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import { LIMITS } from '../../../src/base/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { startHarness } from '../../support/gateway/harness.ts'
import { startGateway, type Token } from './fixture.ts'

const NAME = 'shop/users'
const INDEXES = { city: { fields: ['city', 'age'] }, email: { fields: ['email'], unique: true } } as const
const user = (i: number) => ({ city: 'Oslo', age: i, email: `${i}@example.org` })
const idsOf = ({ items }: { items: { id: string }[] }) => items.map(({ id }) => id)

async function start(t: TestContext, ...tokens: Token[]) {
  const { db, send, post } = await startGateway(t, tokens)
  const users = new Collection(db.namespace('shop/'), 'users', { indexes: INDEXES })
  await users.build()
  const call = (action: string, fields: object, token?: string) =>
    post(`/collections/${action}`, { collection: NAME, ...fields }, token)
  /** `members` is JSON text. */
  const callText = (action: string, members: string, collection = NAME) =>
    send(`/collections/${action}`, `{"collection":"${collection}",${members}}`)
  const assertClean = async () => {
    const { missing, extra, duplicates, invalid } = await users.check()
    assert.deepEqual([missing, extra, duplicates, invalid], [0, 0, [], []])
  }
  return { db, users, send, call, callText, assertClean }
}

test('the routes apply the stored types, and reject a value that a field cannot match', async (t) => {
  const { db, call, callText } = await start(t)
  const indexes = { at: { fields: ['at'], types: { at: 'time' } } } as const
  await new Collection(db.namespace('shop/'), 'users', { indexes }).build()
  const times = ['2027-03-03 10:00:00.25+00', { $date: '2027-03-03T10:00:00.2Z' }, '2027-03-03T12:00:00+02:00']
  for (const [i, at] of times.entries()) await call('put', { id: `u${i}`, value: { ...user(i), at } })
  assert.deepEqual(idsOf((await call('list', { index: 'at', to: '2027-03-03T10:00:00.25Z' })).json), ['u2', 'u1'])
  for (const { status, json } of [
    await call('put', { id: 'ms', value: { at: 1 } }),
    await call('count', { index: 'at', from: 1 }),
    await call('count', { index: 'city', where: { city: 'Oslo' }, to: '1' }),
    await call('count', { index: 'at', from: `2027-03-03T10:00:00.${'0'.repeat(40_000)}1Z` }),
    await callText('put', `"id":"deep","value":{"a":${'['.repeat(400_000)}${']'.repeat(400_000)}}`),
  ])
    assert.deepEqual([status, json.code], [400, 'INVALID_ARGUMENT'])
})

test('writes maintain the stored indexes, and queries use them', async (t) => {
  const { users, call, assertClean } = await start(t)
  for (let i = 0; i < 5; i++)
    assert.deepEqual((await call('create', { id: `u${i}`, value: user(i) })).json, { ok: true })
  await call('put', { id: 'u0', value: { ...user(9), city: 'Bergen' } })
  assert.deepEqual((await call('del', { id: 'u1' })).json, { deleted: true })
  assert.deepEqual((await call('del', { id: 'u1' })).json, { deleted: false })
  await assertClean()
  assert.equal((await users.find('email', { email: user(9).email }))?.id, 'u0')
  const find = (i: number) => call('find', { index: 'email', where: { email: user(i).email } })
  assert.deepEqual((await find(2)).json, { id: 'u2', value: user(2) })
  for (const { status, json } of [await find(1), await call('get', { id: 'u1' })])
    assert.deepEqual([status, json.code], [404, 'KEY_NOT_FOUND'])

  const query = { index: 'city', where: { city: 'Oslo' }, reverse: true }
  const first = (await call('list', { ...query, limit: 2, cursor: null })).json
  const second = (await call('list', { ...query, cursor: first.cursor })).json
  assert.deepEqual([idsOf(first), idsOf(second), second.cursor], [['u4', 'u3'], ['u2'], null])
  assert.deepEqual(idsOf((await call('list', { ...query, from: 3, to: 4 })).json), ['u3'])
  assert.deepEqual(idsOf((await call('list', { index: 'city', startsWith: 'B', consistency: 'stale' })).json), ['u0'])
  assert.deepEqual([(await call('count', query)).json, (await call('count', {})).json], [{ count: 3 }, { count: 4 }])
})

test('a record keeps its text in both directions', async (t) => {
  const { db, callText } = await start(t)
  const deep = `${'['.repeat(499)}${']'.repeat(499)}`
  const members = [
    '"guild":369553424691494913,"price":19.90,"2":1e3,"1":-0',
    `${String.raw`"value" : { "value":"\u00e9\"}é😀" } ,`}\r\n\t"a":1,"a":2 `,
    `"deep":${deep}`,
    `"long":"${'x'.repeat(300_000)}"`,
  ]
  for (const [i, member] of members.entries()) {
    const text = `{ "email":"${i}",${member}}`
    assert.equal((await callText(i % 2 ? 'put' : 'create', `"value" :\n ${text} , "id":"${i}"`)).status, 200)
    assert.equal(await db.text().get(`${NAME}/id/${i}`), text)
    const query = `"index":"email","where":{"email":"${i}"}`
    for (const response of [
      await callText('get', `"id":"${i}"`),
      await callText('find', query),
      await callText('list', query),
      await callText('list', `"from":"${i}"`),
    ])
      assert(response.text.includes(`"value":${text}}`), response.text.slice(0, 200))
  }
  for (const text of ['null', '1.50', '"text"', '[ ]']) {
    await callText('put', `"id":"a","value":${text}`, 'plain')
    assert((await callText('get', '"id":"a"', 'plain')).text.includes(`"value":${text}}`))
  }
})

test('an integer that an index cannot hold is rejected, never taken for its neighbour', async (t) => {
  const { callText } = await start(t)
  const [even, odd] = ['9007199254740992', '9007199254740993']
  const create = (id: string, n: string) => callText('create', `"id":"${id}","value":{"email":${n}}`)
  assert.deepEqual([(await create('a', `${even}.0`)).status, (await create('b', odd)).status], [200, 400])
  assert.equal((await callText('find', `"index":"email","where":{"email":${even}}`)).json.id, 'a')
  for (const [action, query] of [
    ['find', `"where":{"email":${odd}}`],
    ['list', `"from":${odd}`],
    ['count', `"to":${odd}`],
  ] as const)
    assert.equal((await callText(action, `"index":"email",${query}`)).json.code, 'INVALID_ARGUMENT')
})

test('ifRevision guards a write, also among concurrent callers', async (t) => {
  const { call, assertClean } = await start(t)
  assert.equal((await call('put', { id: 'a', value: user(0), ifRevision: 0, ttl: 1000 })).status, 200)
  const { revision } = (await call('get', { id: 'a' })).json
  const increment = async () => {
    for (let status = 412; status === 412;) {
      const { value, revision: ifRevision } = (await call('get', { id: 'a' })).json
      ;({ status } = await call('put', { id: 'a', value: user(value.age + 1), ifRevision, keepTtl: true }))
    }
  }
  await Promise.all(Array.from({ length: 8 }, increment))
  for (const ifRevision of [0, revision]) {
    assert.equal((await call('put', { id: 'a', value: user(0), ifRevision })).status, 412)
    assert.equal((await call('del', { id: 'a', ifRevision })).status, 412)
  }
  const last = (await call('get', { id: 'a' })).json
  assert.deepEqual(last.value, user(8))
  assert(last.expiresIn > 0 && last.expiresIn <= 1000)
  assert.deepEqual((await call('del', { id: 'a', ifRevision: last.revision })).json, { deleted: true })
  await assertClean()
})

test('errors keep their reason and details', async (t) => {
  const { call } = await start(t)
  const results = await Promise.all(['a', 'b', 'c'].map((id) => call('create', { id, value: user(1) })))
  assert.deepEqual(results.map(({ status }) => status).sort(), [200, 412, 412])
  const [id] = idsOf((await call('list', {})).json)
  const taken = (await call('put', { id: 'd', value: user(1) })).json
  assert.deepEqual([taken.reason, taken.details.index, taken.outcome], ['unique-violation', 'email', 'none'])
  assert(taken.details.ids.includes(id))
  const exists = (await call('create', { id, value: user(2) })).json
  assert.deepEqual([exists.status, exists.reason, exists.details.ids], [412, 'record-exists', [id]])
})

test('a stored value that is not JSON never reaches a response', async (t) => {
  const { db, call } = await start(t)
  await db.put(`${NAME}/id/broken`, '1},{"id":"forged","value":2')
  await db.put(`${NAME}/id/marked`, '\ufeff{}')
  for (const { json } of [await call('get', { id: 'broken' }), await call('list', {})])
    assert.deepEqual([json.reason, json.details.ids], ['invalid-record', ['broken']])
  assert.deepEqual((await call('get', { id: 'marked' })).json.value, {})
  assert.deepEqual((await call('list', { onInvalid: 'skip' })).json, {
    items: [{ id: 'marked', value: {} }],
    cursor: null,
    invalid: ['broken'],
  })
})

test('the gateway follows the indexes that are added and dropped after its first write', async (t) => {
  const { db, users, call, assertClean } = await start(t)
  await call('put', { id: 'a', value: user(1) })
  await new Collection(db.namespace('shop/'), 'users', { indexes: { age: { fields: ['age'] } } }).build()
  await users.dropIndex('email')
  assert.equal((await call('put', { id: 'b', value: user(1) })).status, 200)
  assert.deepEqual(idsOf((await call('list', { index: 'age' })).json), ['a', 'b'])
  assert.equal((await call('list', { index: 'email' })).status, 400)
  await assertClean()
})

test('a token needs the prefix of the collection, and a read changes nothing', async (t) => {
  const { db, call, send } = await start(
    t,
    { name: 'writer', role: 'write', prefixes: [`${NAME}/`] },
    { name: 'records', role: 'write', prefixes: [`${NAME}/id/`] },
    { name: 'reader', role: 'read', prefixes: ['shop/'] },
  )
  const writes = { create: { id: 'a', value: user(1) }, put: { id: 'b', value: user(2) }, del: { id: 'b' } }
  const reads = { get: { id: 'a' }, find: { index: 'email', where: { email: user(1).email } }, list: {}, count: {} }
  for (const [action, fields] of Object.entries({ ...writes, ...reads })) {
    const statusOf = async (token: string, collection = NAME) =>
      (await call(action, { ...fields, collection }, token)).status
    assert.deepEqual(
      [await statusOf('writer'), await statusOf('reader'), await statusOf('records'), await statusOf('unknown')],
      [200, action in reads ? 200 : 403, 403, 401],
      action,
    )
    for (const other of ['shop', `${NAME}2`]) assert.equal(await statusOf('writer', other), 403)
    await statusOf('reader', 'shop/new')
    if (action in reads) await statusOf('root', 'shop/new')
  }
  assert.equal(await db.count({ prefix: 'shop/new' }), 0)
  const body = Buffer.from(JSON.stringify({ collection: NAME }))
  const calls = new Uint8Array(encode({ calls: [['POST', '/collections/count', 5000, null, body, 0]] }))
  assert.equal((await send('/calls', calls)).status, 400)
})

test('each listed record counts towards the rate of the token', async (t) => {
  const { users, call } = await start(t, { name: 'slow', role: 'read', rate: 1 })
  await users.putMany(Array.from({ length: 100 }, (_, i) => [`u${i}`, user(i)] as const))
  assert.equal((await call('list', {}, 'slow')).json.items.length, 100)
  assert.equal((await call('list', {}, 'slow')).json.reason, 'rate-limit')
})

test('a page is limited in size, and a count is not', async (t) => {
  const { db, call } = await start(t)
  const large = JSON.stringify({ text: 'x'.repeat(1_000_000) })
  for (let i = 0; i < 80; i++) await db.put(`${NAME}/id/${i}`, large)
  assert.equal((await call('list', {})).json.code, 'BATCH_TOO_LARGE')
  assert.equal((await call('list', { limit: 5 })).json.items.length, 5)
  for (const query of [{}, { onInvalid: 'skip' }]) assert.equal((await call('count', query)).json.count, 80)
})

test('a collection cannot lie among the records of another', async (t) => {
  const { call, assertClean } = await start(t)
  const statuses = [`${NAME}/id/1`, `${NAME}/_ix`, 'other/id/1'].map(
    async (collection) => (await call('put', { collection, id: 'x', value: user(1) })).status,
  )
  assert.deepEqual(await Promise.all(statuses), [400, 400, 200])
  await assertClean()
})

async function startFake(t: TestContext, options: Parameters<typeof startHarness>[1] = {}) {
  const h = await startHarness(t, options)
  const put = async (collection: string) =>
    (
      await h.ask('/collections/put', { method: 'POST', body: JSON.stringify({ collection, id: '1', value: {} }) })
    ).json()
  return { router: h.router, put }
}

test('a write that fails unexpectedly has an unknown outcome once it has been sent', async (t) => {
  const { router, put } = await startFake(t)
  t.mock.method(router, 'get', () => Promise.reject(new Error('lost')), { times: 1 })
  t.mock.method(router, 'txn', () => Promise.reject(new Error('lost')))
  assert.deepEqual([(await put('a')).outcome, (await put('a')).outcome], ['none', 'unknown'])
})

test('a request does not continue in another cluster', async (t) => {
  let cluster = 'first'
  const { router, put } = await startFake(t, { clusterIdentity: () => cluster })
  router.before = () => {
    cluster = 'second'
  }
  assert.deepEqual([(await put('a')).reason, router.records.size], ['cluster-replaced', 0])
})

test('the gateway caches the definitions of 500 collections', async (t) => {
  const { router, put } = await startFake(t)
  const reads = t.mock.method(router, 'get')
  const readsFor = async (name: string) => {
    const before = reads.mock.callCount()
    assert.deepEqual(await put(name), { ok: true })
    return reads.mock.callCount() - before
  }
  for (let i = 0; i <= 500; i++) await put(`c${i}`)
  assert.deepEqual([await readsFor('c1'), await readsFor('c0')], [0, 1])
})

test('a namespace can be binary', async (t) => {
  const { db, call } = await start(t)
  const collection = Buffer.from('\xffusers', 'latin1').toString('base64')
  await call('put', { collection, keyEncoding: 'base64', id: 'é', value: user(1) })
  assert.deepEqual(await new Collection(db.namespace(Uint8Array.of(255)), 'users').get('é'), user(1))
})

test('a malformed request is rejected, and writes nothing', async (t) => {
  const { db, send, call, callText } = await start(t)
  const put = { id: 'a', value: user(1) }
  const putWith = (headers: object) => send('/collections/put', JSON.stringify({ collection: NAME, ...put }), headers)
  const malformed = [
    ...['', '[]', 'null', '{"value":', '{"value":{}'].map((body) => send('/collections/put', body)),
    ...['', '{]', '{"a":}', '01', 'tru', '"a', '{} {}', '{},'].map((text) =>
      callText('put', `"id":"a","value":${text}`),
    ),
    ...[
      { collection: '' },
      { collection: 'shop/' },
      { collection: 5 },
      { id: '' },
      { id: 5 },
      { value: undefined },
      { value: JSON.stringify(user(1)) },
      { value: { email: {} } },
      { ifRevision: null },
      { ifrevision: 1 },
      { ttl: 0 },
      { ttl: 5, keepTtl: true },
    ].map((fields) => call('put', { ...put, ...fields })),
    ...[{ 'idempotency-key': 'k' }, { 'if-match': '"1"' }, { 'content-type': 'application/vnd.msgpack' }].map(putWith),
    ...[
      { limit: 1001 },
      { cursor: 'x' },
      { index: 'none' },
      { index: 'city', where: { city: null } },
      { index: 'city', where: { age: 1 } },
      { index: 'city', from: [] },
    ].map((query) => call('list', query)),
    call('count', { limit: 1 }),
    call('find', { index: 'city', where: { city: 'Oslo', age: 1 } }),
  ]
  for (const [i, { json }] of (await Promise.all(malformed)).entries())
    assert.equal(json.code, 'INVALID_ARGUMENT', `${i}: ${JSON.stringify(json)}`)
  const long = 'x'.repeat(LIMITS.keyBytesMax)
  for (const fields of [{ value: { a: 'x'.repeat(LIMITS.valueBytesMax) } }, { id: long }, { collection: long }])
    assert.equal((await call('put', { ...put, ...fields })).status, 413)
  assert.equal(await db.count({ prefix: `${NAME}/id/` }), 0)
})
