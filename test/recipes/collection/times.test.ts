/** Times, which each language spells differently and with its own precision. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { Collection } from '../../../src/recipes/index.ts'
import { assertClean, collectionTest, INVALID, idsOf } from './fixture.ts'

collectionTest('a time in a query takes the stored form, or is refused', async ({ db }) => {
  const schema = z.object({ at: z.coerce.date(), day: z.iso.date(), ms: z.number() })
  const indexes = { at: { fields: ['at'], unique: true }, day: { fields: ['day'] }, ms: { fields: ['ms'] } } as const
  const events = new Collection(db, 'events', { schema, indexes })
  for (const hour of ['09', '10', '11'])
    await events.put(hour, { at: `2027-03-03T${hour}:00:00Z`, day: '2027-03-03', ms: 1 })
  const ten = new Date('2027-03-03T10:00:00Z')
  for (const time of [
    ten,
    ten.getTime(),
    '2027-03-03T10:00:00Z',
    '2027-03-03T12:00:00+02:00',
    '2027-03-03 10:00:00+00',
    ten.toUTCString(),
  ]) {
    assert.deepEqual(idsOf(await events.list({ index: 'at', from: time })), ['10', '11'])
    assert.equal(await events.count({ index: 'at', to: time }), 1)
    assert.equal((await events.find('at', { at: time }))?.id, '10')
  }
  assert.deepEqual(idsOf(await new Collection(db, 'events').list({ index: 'at', from: '2027-03-03T10:00:00Z' })), [
    '10',
    '11',
  ])
  await assert.rejects(events.list({ index: 'day', from: ten }), { ...INVALID, message: /holds days/ })
  await assert.rejects(events.list({ index: 'ms', from: ten as never }), { ...INVALID, message: /holds numbers/ })
  assert.equal(await events.count({ index: 'day', where: { day: '2027-03-03' } }), 3)
})

collectionTest('a time in UTC is matched however it is spelt', async ({ db }) => {
  const spellings = [':00Z', ':00.000Z', ':00+00:00', ':00.000000+00:00']
  const ten = new Date('2027-03-03T10:00:00Z')
  for (const [i, spelling] of spellings.entries()) {
    const events = new Collection(db, `events${i}`, { indexes: { at: { fields: ['at'], defaults: { at: 0 } } } })
    await events.putMany([
      ['none', {}],
      ...['09', '10', '11'].map((hour) => [hour, { at: `2027-03-03T${hour}:00${spelling}` }] as const),
    ])
    const ids = async (query: object) => idsOf(await events.list({ index: 'at', ...query }))
    for (const at of [ten, '2027-03-03T12:00:00+02:00', ...spellings.map((each) => `2027-03-03T10:00${each}`)])
      assert.deepEqual(
        [await ids({ where: { at } }), await ids({ from: at }), await ids({ to: at })],
        [['10'], ['10', '11'], ['none', '09']],
        `${spelling} ${at}`,
      )
    assert.deepEqual(await ids({ from: new Date(ten.getTime() + 500) }), ['11'])
    for (const to of [new Date('9999-12-31T23:59:59.999Z'), new Date(8e15), '2027-03-03 11:30'])
      assert.deepEqual(await ids({ from: ten, to }), ['10', '11'])
    const other = '2027-03-03T10:30:00.5Z'
    await events.put('other', { at: other })
    assert.deepEqual(await ids({ where: { at: other } }), ['other'])
  }
})

const EVENT = z.object({ at: z.coerce.date(), n: z.number().optional() })
const AT = { at: { fields: ['at'] } } as const

collectionTest('a write keeps the microseconds of an indexed time that it does not change', async ({ db }) => {
  const events = new Collection(db, 'events', { schema: EVENT, indexes: AT })
  await events.build()
  const writes = [
    () => events.update('1', (old) => ({ ...old, n: 1 })),
    () => events.migrate((old) => ({ ...old, n: 1 })),
    () => events.migrate(),
  ]
  for (const write of writes) {
    await db.json().put('events/id/1', { at: '2027-03-03T12:00:00.123456+02:00', n: 0 })
    await write()
    assert.match(String(await db.text().get('events/id/1')), /^{"at":"2027-03-03T10:00:00.123456Z"/)
    await assertClean(events)
  }
  await events.update('1', ({ at }) => ({ at: new Date(at.getTime() + 1) }))
  assert.deepEqual(await db.json().get('events/id/1'), { at: '2027-03-03T10:00:00.124Z' })
})

collectionTest('a query treats the times of one millisecond as its reader does', async ({ db }) => {
  const fractions = ['122999', '123', '123456', '124', '124001']
  // The first record decides how a query is converted.
  for (const first of ['000', '000001']) {
    const all = [first, ...fractions].map((id) => [id, { at: `2027-03-03T10:00:00.${id}Z` }] as const)
    await new Collection(db, `events${first}`, { indexes: AT }).putMany(all)
    const events = new Collection(db, `events${first}`, { schema: EVENT, indexes: AT })
    await assertClean(events)
    const [at, next] = [new Date('2027-03-03T10:00:00.123Z'), new Date('2027-03-03T10:00:00.124Z')]
    assert.deepEqual(idsOf(await events.list({ index: 'at', where: { at } })).sort(), ['123', '123456'])
    assert.deepEqual(idsOf(await events.list({ index: 'at', from: at, to: next })).sort(), ['123', '123456'])
    assert.equal(await events.count({ index: 'at', to: at }), 2)
    const { cursor } = await events.list({ index: 'at', where: { at }, limit: 1 })
    assert.deepEqual(idsOf(await events.list({ index: 'at', where: { at }, cursor })), ['123'])
  }
})

collectionTest('only migrate cuts the microseconds where a query needs the exact time', async ({ db }) => {
  for (const [i, index] of [{ fields: ['at'], unique: true } as const, { fields: ['at', 'n'] } as const].entries()) {
    await db.json().put(`events${i}/id/1`, { at: '2027-03-03T10:00:00.123456Z', n: 1 })
    const events = new Collection(db, `events${i}`, { schema: EVENT, indexes: { index } })
    await events.update('1', (old) => ({ ...old, n: 2 }))
    assert.deepEqual(await db.json().get(`events${i}/id/1`), { at: '2027-03-03T10:00:00.123456Z', n: 2 })
    await assert.rejects(events.build(), { reason: 'invalid-record', message: /migrate\(\)/ })
    assert.equal(await events.migrate(), 1)
    await events.build()
    assert.equal(await events.count({ index: 'index', where: { at: new Date('2027-03-03T10:00:00.123Z') } }), 1)
  }
})

collectionTest('an element that is changed or moved keeps the microseconds of its times', async ({ db }) => {
  const line = EVENT.extend({ seen: z.coerce.date().optional() })
  const orders = new Collection(db, 'orders', { schema: z.object({ lines: z.array(line) }) })
  const [a, b, c] = ['123456', '123457', '999001'].map((digits) => `2027-03-03T10:00:00.${digits}+00:00`)
  await db.json().put('orders/id/1', { lines: [{ at: a, seen: b }, { at: b }, { at: c }] })
  await orders.update('1', ({ lines }) => ({ lines: lines.map((each, n) => (n === 1 ? each : { ...each, n })) }))
  const stored = { lines: [{ at: a, seen: b, n: 0 }, { at: b }, { at: c, n: 2 }] }
  assert.deepEqual(await db.json().get('orders/id/1'), stored)
  const reverse = orders.update('1', ({ lines }) => ({ lines: lines.toReversed().map((each) => ({ ...each, n: 5 })) }))
  await assert.rejects(reverse, { ...INVALID, message: /less than a millisecond/ })
  assert.deepEqual(await db.json().get('orders/id/1'), stored)
})

collectionTest('a time without microseconds is no obstacle to a change of its neighbour', async ({ db }) => {
  const orders = new Collection(db, 'orders', { schema: z.object({ at: EVENT.shape.at, lines: z.array(EVENT) }) })
  const [exact, fine] = ['2027-03-03T10:00:00.123Z', '2027-03-03T10:00:00.123457Z']
  await db.json().put('orders/id/1', { at: fine, lines: [{ at: exact }, { at: fine }] })
  await orders.update('1', ({ lines }) => ({ at: 0, lines: lines.map((each, n) => (n ? { ...each, n } : each)) }))
  const at = '1970-01-01T00:00:00.000Z'
  assert.deepEqual(await db.json().get('orders/id/1'), { at, lines: [{ at: exact }, { at: fine, n: 1 }] })
  await orders.update('1', (old) => ({ ...old, lines: old.lines.slice(0, 1) }))
  assert.deepEqual(await db.json().get('orders/id/1'), { at, lines: [{ at: exact }] })
})

collectionTest('an indexed array of times keeps its microseconds when the schema sorts it', async ({ db }) => {
  const schema = z.object({ at: z.array(z.coerce.date()).overwrite((all) => all.toSorted((a, b) => +a - +b)) })
  const events = new Collection(db, 'events', { schema, indexes: { at: { fields: ['at'], multiEntry: true } } })
  const at = ['10:00:00.123456Z', '10:00:00.123456Z', '11:00:00.654321Z'].map((time) => `2027-03-03T${time}`)
  await db.json().put('events/id/1', { at: at.toReversed() })
  await events.update('1', (old) => old)
  assert.deepEqual(await db.json().get('events/id/1'), { at })
})

collectionTest('the spelling of a time does not fail the build of a ready index', async ({ db }) => {
  const schema = z.object({ team: z.string().toLowerCase(), at: z.coerce.date().default(() => new Date(0)) })
  const events = new Collection(db, 'events', { schema, indexes: { at: { fields: ['team', 'at'] } } })
  await events.build()
  await new Collection(db, 'events').put('1', { team: 'red', at: '2027-03-03T10:00:00.123456+00:00' })
  await events.build()
  assert.equal((await events.check()).invalid.length, 1)
})

collectionTest('an element keeps its microseconds in another array', async ({ db }) => {
  const lists = new Collection(db, 'lists', { schema: z.object({ todo: z.array(EVENT), done: z.array(EVENT) }) })
  const todo = [{ at: '2027-03-03T10:00:00.123456Z' }]
  await db.json().put('lists/id/1', { todo, done: [] })
  await lists.update('1', (old) => ({ todo: [], done: old.todo }))
  assert.deepEqual(await db.json().get('lists/id/1'), { todo: [], done: todo })
})

collectionTest('a moved time is stored as it reads if its new place needs that', async ({ db }) => {
  const strict = z.object({ at: z.iso.datetime().transform((text) => new Date(text)) })
  const schema = z.object({ todo: z.array(EVENT), done: z.array(strict), current: EVENT.optional() })
  const lists = new Collection(db, 'lists', { schema, indexes: { at: { fields: ['current.at'], unique: true } } })
  await lists.build()
  const at = '2027-03-03T10:00:00.123Z'
  const other = { at: '2027-01-01T00:00:00.333444Z' }
  for (const moved of [{ done: [{ at }] }, { done: [], current: { at } }]) {
    await db.json().put('lists/id/1', { todo: [{ at: '2027-03-03T12:00:00.123456+02:00' }, other], done: [] })
    await lists.update('1', ({ todo }) => ({ todo: [{ at: todo[1]?.at, n: 1 }], ...moved }))
    assert.deepEqual(await db.json().get('lists/id/1'), { todo: [{ ...other, n: 1 }], ...moved })
  }
})

collectionTest('a moved time keeps its digits although the new place of another one rejects them', async ({ db }) => {
  const lenient = z.array(z.object({ at: z.coerce.date() }))
  const strict = z.array(z.object({ at: z.iso.datetime().transform((at) => new Date(at)) }))
  const lists = new Collection(db, 'lists', { schema: z.object({ todo: lenient, done: strict, later: lenient }) })
  const other = { at: '2027-01-01T00:00:00.333444Z' }
  const done = [{ at: '2027-03-03T10:00:00.123Z' }]
  await db.json().put('lists/id/1', { todo: [{ at: '2027-03-03T12:00:00.123456+02:00' }, other], done: [], later: [] })
  await lists.update('1', ({ todo }) => ({ todo: [], done, later: todo.slice(1) }))
  assert.deepEqual(await db.json().get('lists/id/1'), { todo: [], done, later: [other] })
})
