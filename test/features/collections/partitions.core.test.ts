/** Partitions and totals through the routes under `/collections/`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { partitionPath } from '../../../src/recipes/collection/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { startGateway } from './fixture.ts'

const ACME = `b/${partitionPath('events', 'acme')}/`
const DECLARED = {
  partitionBy: 'tenant',
  indexes: { ref: { fields: ['ref'], unique: true } },
  totals: { daily: { by: ['meter', 'at'], per: { at: 'day' }, sum: ['qty'] } },
} as const
const event = (tenant: string | number, qty: number, more = {}) => ({
  tenant,
  at: '2027-01-04T09:00:00Z',
  qty,
  ...more,
})

test('a partitioned collection over HTTP', async (t) => {
  const { db, post, send } = await startGateway(t, [
    { name: 'acme', role: 'write', prefixes: [ACME] },
    { name: 'reader', role: 'read' },
    { name: 'slow', role: 'read', rate: 2 },
  ])
  const events = new Collection(db.namespace('b/'), 'events', DECLARED)
  const call = (action: string, fields: object, token?: string) =>
    post(`/collections/${action}`, { collection: 'b/events', ...fields }, token)
  const statusOf = async (...request: Parameters<typeof call>) => (await call(...request)).status
  const reset = async (): Promise<void> => {
    await db.deleteRange({ prefix: 'b/' })
    await events.build()
  }

  await t.test('writes take the partition from the record, and reads require it', async () => {
    await reset()
    assert.equal(await statusOf('create', { id: '1', value: event('acme', 3, { ref: 'x' }) }), 200)
    assert.equal(await statusOf('put', { id: '1', value: event(7, 4), partition: '7' }), 200)
    assert.equal(await statusOf('put', { id: '2', value: event(7, 4), partition: 'acme' }), 400)
    assert.deepEqual((await call('get', { id: '1', partition: 7 })).json.value, event(7, 4))
    assert.equal((await call('find', { index: 'ref', where: { ref: 'x' }, partition: 'acme' })).json.id, '1')
    assert.deepEqual((await call('list', { partition: 'absent' })).json, { items: [], cursor: null })
    assert.deepEqual(
      [(await call('count', {})).json, (await call('count', { partition: 7 })).json],
      [{ count: 2 }, { count: 1 }],
    )
    for (const [action, fields] of Object.entries({
      get: { id: '1' },
      del: { id: '1' },
      list: {},
      groups: { total: 'daily' },
    }))
      assert.match((await call(action, fields)).json.detail, /partition is required/, action)
    for (const partition of ['', 1.5, null]) assert.equal(await statusOf('count', { partition }), 400)
    assert.equal(await statusOf('count', { collection: ACME.slice(0, -1) }), 400)
    assert.deepEqual((await call('del', { id: '1', partition: 7 })).json, { deleted: true })
    assert.deepEqual(await events.total('daily'), { count: 1, sum: { qty: 3 } })
  })

  await t.test('create-many counts each record once, and keeps its text', async () => {
    await reset()
    const records = Array.from({ length: 30 }, (_, i) => ({
      id: `${i}`,
      value: event(`t${i % 3}`, i, { meter: i % 2 ? 'api' : null }),
    }))
    assert.deepEqual((await call('create-many', { records: records.slice(0, 10) })).json, { created: 10, existing: 0 })
    assert.deepEqual((await call('create-many', { records })).json, { created: 20, existing: 10 })
    assert.deepEqual((await call('total', { total: 'daily' }, 'reader')).json, { count: 30, sum: { qty: 435 } })
    const query = { total: 'daily', partition: 't0', limit: 1 }
    const first = (await call('groups', query, 'reader')).json
    const second = (await call('groups', { ...query, cursor: first.cursor })).json
    const at = '2027-01-04T00:00:00.000Z'
    assert.deepEqual(first.items, [{ group: { meter: null, at }, count: 5, sum: { qty: 60 } }])
    assert.deepEqual(second, { items: [{ group: { meter: 'api', at }, count: 5, sum: { qty: 75 } }], cursor: null })
    assert.equal(
      (await call('total', { total: 'daily', where: { meter: null }, to: '2027-01-05T00:00:00Z' })).json.count,
      15,
    )
    const text = `{ "tenant": "t0", "price": 19.90, "n": 9007199254740993, "deep": ${'['.repeat(40)}"${'x'.repeat(5_000)}"${']'.repeat(40)} }`
    await send('/collections/create-many', `{"records": [ {"value":${text},"id":"exact"} ],"collection":"b/events"}`)
    assert.ok((await call('get', { id: 'exact', partition: 't0' })).text.includes(text))
    const bad = await call('create-many', {
      records: [
        { id: 'a', value: event('t0', 1) },
        { id: 'b', value: {} },
      ],
    })
    assert.deepEqual(
      [bad.status, bad.json.outcome, bad.json.details.ids, await events.count()],
      [400, 'unknown', ['b'], 32],
    )
    for (const record of [{ id: 'c' }, { id: 'c', value: event('t0', 1), ttl: 1 }, 'c'])
      assert.equal(await statusOf('create-many', { records: [record] }), 400)
  })

  await t.test('partitions are listed in pages, and a total may need a snapshot', async () => {
    await reset()
    const tenants = Array.from({ length: 25 }, (_, i) => `a/${i}`)
    await events.createMany(tenants.map((tenant) => ['1', event(tenant, 1)]))
    const names: string[] = []
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page: { items: string[]; cursor: string | null } = (await call('partitions', { limit: 10, cursor })).json
      names.push(...page.items)
      cursor = page.cursor
    }
    assert.deepEqual(names.sort(), tenants.sort())
    for (const status of [200, 429]) assert.equal(await statusOf('total', { total: 'daily' }, 'slow'), status)
    await events.createMany(Array.from({ length: 600 }, (_, i) => [`${i}`, event('wide', 2, { meter: i })]))
    const wide = await call('total', { total: 'daily', partition: 'wide' }, 'reader')
    assert.deepEqual(wide.json, { count: 600, sum: { qty: 1_200 } })
  })

  await t.test('a token for one partition can create it, and reaches no other', async () => {
    await reset()
    assert.equal(await statusOf('create', { id: '1', value: event('acme', 1), partition: 'acme' }, 'acme'), 200)
    assert.equal((await call('total', { total: 'daily', partition: 'acme' }, 'acme')).json.count, 1)
    const foreign = { id: '2', value: event('globex', 1) }
    assert.equal(await statusOf('create', { ...foreign, partition: 'acme' }, 'acme'), 400)
    assert.equal(await statusOf('create-many', { records: [foreign], partition: 'acme' }, 'acme'), 400)
    for (const [action, fields] of [
      ['create', foreign],
      ['create', { ...foreign, partition: 'globex' }],
      ['total', { total: 'daily' }],
      ['partitions', {}],
    ] as const)
      assert.equal(await statusOf(action, fields, 'acme'), 403, action)
    assert.equal(await statusOf('create-many', { records: [foreign] }, 'reader'), 403)
    assert.deepEqual(await Array.fromAsync(events.partitions()), ['acme'])
  })

  await t.test('the gateway follows a collection that is deleted, or replaced with another layout', async () => {
    await db.deleteRange({ prefix: 'b/' })
    assert.equal(await statusOf('create', { id: '1', value: event('acme', 1), partition: 'acme' }, 'acme'), 400)
    assert.equal(await db.count({ prefix: 'b/' }), 0)
    for (const read of ['count', 'list', 'get'] as const) {
      await reset()
      await call('put', { id: '1', value: event('acme', 1) })
      await db.deleteRange({ prefix: 'b/' })
      await new Collection(db.namespace('b/'), 'events').put('plain', {})
      assert.match((await call(read, read === 'get' ? { id: 'plain' } : {})).text, /"count":1|"id":"plain"/)
    }
    await reset()
    await events.put('1', event('acme', 1))
    assert.deepEqual((await call('count', {})).json, { count: 1 })
  })
})
