/** The declared types of indexed fields, and the checks of the fields without one. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { TextCollection } from '../../../src/recipes/collection/index.ts'
import { Collection, type FieldType } from '../../../src/recipes/index.ts'
import { assertClean, collectionTest, dump, INVALID, idsOf, numbered } from './fixture.ts'

const MS = 1799193600000
const typed = (type: FieldType) => ({ indexes: { v: { fields: ['v'], types: { v: type } } } })

const REJECTED: Record<FieldType, readonly unknown[]> = {
  time: [
    ...['2027-01-31', '2027-01-31T12:00:00', '2027-02-29T12:00:00Z', '2027-13-01T12:00:00Z', '2027-01-00T12:00:00Z'],
    ...[
      '2027-01-31T24:00:00Z',
      '2027-01-31T12:00:00+24:00',
      '2027-01-31T12:00:00.1234567891Z',
      '2027-01-31T12:00:00Z\n',
    ],
    ...[MS, String(MS), true, { $numberLong: '1' }, { $date: 'today' }, { $date: { $numberLong: '9000000000000000' } }],
    { $date: '2027-01-31T12:00:00Z', other: 1 },
  ],
  number: [
    ...['1', true, { $numberLong: '9007199254740993' }, { $numberLong: '' }, { $numberInt: '1.5' }, { $numberInt: 1 }],
    ...[
      { $numberDouble: 'NaN' },
      { $numberDouble: '0x10' },
      { $numberDecimal: '0.1234567890123456' },
      { $date: { $numberLong: '1' } },
    ],
  ],
  string: [1, false, { $oid: 'a' }],
  boolean: [0, 'true'],
}

collectionTest('a write or a query with a value of another type is rejected', async ({ db }) => {
  for (const [type, values] of Object.entries(REJECTED)) {
    const things = new Collection(db, type, typed(type as FieldType))
    for (const v of values) {
      await assert.rejects(things.put('1', { v }), INVALID, JSON.stringify(v))
      for (const query of [{ where: { v } }, { from: v }, { to: v }])
        await assert.rejects(things.list({ index: 'v', ...query } as never), {
          ...INVALID,
          message: new RegExp(`type ${type}`),
        })
    }
    if (type !== 'string') await assert.rejects(things.list({ index: 'v', startsWith: '2' }), INVALID)
    if (type !== 'time') await assert.rejects(things.list({ index: 'v', from: new Date(MS) }), INVALID)
    await things.putMany([
      ['1', { v: null }],
      ['2', {}],
    ])
    assert.equal(await things.count({ index: 'v' }), 0)
  }
})

collectionTest(
  'a declaration must give known types to its own fields, and agree with the stored one',
  async ({ db }) => {
    for (const options of [
      { types: { w: 'time' } },
      { types: { v: 'date' } },
      { types: ['time'] },
      { types: { v: 'time' }, defaults: { v: 0 } },
    ])
      assert.throws(
        () => new Collection(db, 'things', { indexes: { v: { fields: ['v'], ...options } } as never }),
        INVALID,
      )
    await new Collection(db, 'things', typed('time')).build()
    for (const options of [typed('string'), { indexes: { v: { fields: ['v'] } } }])
      await assert.rejects(new Collection(db, 'things', options).build(), { ...INVALID, message: /stored as .*"time"/ })
  },
)

collectionTest('a typed index has format 3, which only a build or a new collection stores', async ({ db }) => {
  const formatOf = async () => (await db.json<{ format: number }>().get('things/_ix/definition'))?.format
  await new Collection(db, 'things', { indexes: { old: { fields: ['v'], ignoreCase: true } } }).build()
  const things = new Collection(db, 'things', typed('time'))
  await things.put('1', { v: '1970-01-01T01:00:01.5+01:00' })
  assert.equal(await formatOf(), 2)
  await things.build()
  assert.equal(await formatOf(), 3)
  await things.dropIndex('v')
  assert.equal(await formatOf(), 2)
})

/** Data in this form must keep opening. Never edit these rows. */
const GOLDEN = [
  [
    'things/_ix/definition',
    '{"format":3,"indexes":[{"name":"v","fields":["at","n"],"unique":false,"types":{"at":"time","n":"number"},' +
      '"generation":"GENERATI","ready":true}],"dropped":[]}',
  ],
  ['things/_ix/e/v/GENERATI/t09999999999999999000000!nc022000000000000!a', 'a'],
  ['things/_ix/e/v/GENERATI/t10000000000001500000000!nbff0000000000000!b', 'b'],
  ['things/id/a', '{"at":{"$date":{"$numberLong":"-1"}},"n":{"$numberLong":"9"}}'],
  ['things/id/b', '{"at":"1970-01-01 01:00:01.5+01","n":1}'],
] as const

collectionTest('a typed index stores exactly the golden keys and values', async ({ db }) => {
  const things = new Collection(db, 'things', {
    indexes: { v: { fields: ['at', 'n'], types: { n: 'number', at: 'time' } } },
  })
  for (const [key, value] of GOLDEN.slice(3)) await things.put(key.slice(-1), JSON.parse(value))
  const rows = JSON.stringify((await dump(db)).map(([key, value]) => [key, value]))
  const generation = String(/_ix\/e\/v\/(\w+)/.exec(rows)?.[1])
  assert.deepEqual(JSON.parse(rows.replaceAll(generation, 'GENERATI')), GOLDEN)
})

collectionTest('the compiler accepts a wrapped field, and its unwrapped value in a query', async ({ db }) => {
  const schema = z.object({ at: z.object({ $date: z.string() }), n: z.object({ $numberLong: z.string() }) })
  const indexes = { v: { fields: ['n', 'at'], unique: true, types: { n: 'number', at: 'time' } } } as const
  const things = new Collection(db, 'things', { schema, indexes })
  const record = { at: { $date: '1969-12-31T23:59:59.9Z' }, n: { $numberLong: '9' } }
  await things.put('1', record)
  assert.deepEqual(await things.find('v', { n: 9, at: new Date(-100) }), { id: '1', value: record })
  assert.equal(await things.count({ index: 'v', where: { n: record.n }, to: '1970-01-01T00:00:00Z' }), 1)
  // @ts-expect-error The field is a number.
  await assert.rejects(things.find('v', { n: '9', at: record.at }), INVALID)
  await assertClean(things)
})

collectionTest('without a type, a value of a type that no entry has is rejected, except by find', async ({ db }) => {
  const indexes = { at: { fields: ['at'], unique: true }, by: { fields: ['by', 'at'] } } as const
  const events = new Collection(db, 'events', { indexes })
  assert.equal(await events.count({ index: 'at', to: 'any' }), 0)
  const first = db.transact(async (tx) => {
    await events.in(tx).put('new', { at: MS })
    await events.in(tx).count({ index: 'at', from: '1' })
  })
  await assert.rejects(first, INVALID)
  await events.putMany([-1, 0, 1].map((n) => [`${n}`, { by: 'ada', at: MS + n }] as const))
  const wrong = { ...INVALID, message: /a string, but the field at of the index \w+ holds numbers/ }
  await using snapshot = await db.snapshot()
  for (const at of [String(MS), new Date(MS).toJSON()])
    for (const query of [
      { index: 'at', to: at },
      { index: 'at', from: MS, to: at },
      { index: 'at', startsWith: at },
      { index: 'at', where: { at } },
      { index: 'by', where: { by: 'ada' }, to: at },
      { index: 'by', where: { by: 'bob', at } },
    ] as never[]) {
      await assert.rejects(events.count(query), wrong)
      await assert.rejects(events.in(snapshot).list(query), wrong)
      await assert.rejects(
        db.transact((tx) => events.in(tx).list(query)),
        wrong,
      )
    }
  await assert.rejects(events.count({ index: 'by', from: 1 }), { ...INVALID, message: /a number, .* holds strings/ })
  assert.equal(await events.find('at', { at: String(MS) }), undefined)
  assert.equal(await events.count({ index: 'at', to: MS }), 1)
})

collectionTest('a default is valid in a query, and rules out no other type', async ({ db }) => {
  const tasks = new Collection(db, 'tasks', { indexes: { done: { fields: ['doneAt'], defaults: { doneAt: false } } } })
  await tasks.put('1', {})
  assert.equal(await tasks.count({ index: 'done', from: new Date(MS) }), 0)
  await tasks.put('2', { doneAt: new Date(MS) })
  await assert.rejects(tasks.count({ index: 'done', where: { doneAt: MS } }), { ...INVALID, message: /holds strings/ })
  await tasks.del('1')
  assert.equal(await tasks.count({ index: 'done', where: { doneAt: false } }), 0)
})

collectionTest('check reports a path into a wrapped number once', async ({ db }) => {
  const fields = ['n.$numberLong']
  const indexes = { path: { fields }, text: { fields, types: { 'n.$numberLong': 'string' } } } as const
  const things = new Collection(db, 'things', { indexes })
  await things.putMany(['10', '9'].map((id) => [id, { n: { $numberLong: id } }] as const))
  assert.deepEqual(
    (await things.check()).invalid.map(({ index, id }) => [index, id]),
    [['path', '10']],
  )
})

collectionTest('a field of mixed types is queried with either', async ({ db }) => {
  const things = new Collection(db, 'things', { indexes: { v: { fields: ['v'] }, by: { fields: ['by', 'v'] } } })
  await things.putMany(numbered(1_100).map((id, v) => [id, { by: 'ada', v }] as const))
  await things.put('text', { by: 'ada', v: 'text' })
  assert.deepEqual(idsOf(await things.list({ index: 'v', from: 'u' })), [])
  assert.deepEqual(idsOf(await things.list({ index: 'v', from: 1_099 })), ['u1099', 'text'])
  assert.deepEqual(idsOf(await things.list({ index: 'by', where: { by: 'ada', v: 'other' } })), [])
})

collectionTest('the probe of an empty page does not join the read set of a transaction', async ({ db }) => {
  const things = new Collection(db, 'things', { indexes: { v: { fields: ['v'] } } })
  await things.put('5', { v: 5 })
  let runs = 0
  await db.transact(async (tx) => {
    assert.deepEqual(idsOf(await things.in(tx).list({ index: 'v', from: 10 })), [])
    if (runs++ === 0) await things.put('1', { v: 1 })
    tx.put('done', '')
  })
  assert.equal(runs, 1)
})

collectionTest('a record has at most 500 levels, and a deeper stored one can be read and removed', async ({ db }) => {
  const nested = (depth: number): string => `{"n":1,"v":${'['.repeat(depth - 1)}1.0${']'.repeat(depth - 1)}}`
  const indexes = { n: { fields: ['n'] } } as const
  const schema = z.object({ n: z.number(), v: z.json(), added: z.string().default('') })
  const things = new Collection(db, 'things', { schema, indexes })
  const texts = new TextCollection(db, 'things')
  const tooDeep = { ...INVALID, message: /at most 500 levels/ }
  await things.build()
  await texts.put('1', nested(500))
  await texts.put('wide', JSON.stringify({ n: 1, v: Array(600).fill(['[']) }))
  await things.update('1', (old) => ({ ...old, n: 2 }))
  assert.equal(await things.migrate((old) => ({ ...old, n: 3 })), 2)
  await assert.rejects(texts.put('2', nested(501)), tooDeep)
  await assert.rejects(things.put('2', JSON.parse(nested(501))), tooDeep)
  await assert.rejects(
    things.update('1', (old) => ({ ...old, v: [old.v] })),
    tooDeep,
  )

  const deep = nested(400_000)
  const lenient = new Collection(db, 'things', { schema: z.object({ n: z.number(), v: z.any() }), indexes })
  for (const id of ['deep', 'deep2']) await db.put(`things/id/${id}`, deep)
  assert.deepEqual(
    (await lenient.rebuild()).invalid.map(({ id }) => id),
    ['deep', 'deep2'],
  )
  await lenient.build()
  assert.equal((await texts.get('deep'))?.text, deep)
  assert.equal(await lenient.count({ index: 'n', where: { n: 1 } }), 2)
  assert.equal(await lenient.migrate(() => undefined), 0)
  await assert.rejects(lenient.migrate(), { ...INVALID, message: /"deep": .*500 levels/ })
  await assert.rejects(
    lenient.update('deep', (old) => old),
    tooDeep,
  )
  assert(await lenient.del('deep'))
  await lenient.put('deep2', { n: 1, v: 1 })
  await assertClean(lenient)
})
