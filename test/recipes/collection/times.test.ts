/** Times, which each language spells differently and with its own precision. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { Collection } from '../../../src/recipes/index.ts'
import { assertClean, collectionTest, INVALID, idsOf } from './fixture.ts'

const TEN = new Date('2027-03-03T10:00:00Z')
const MISSPELT = { ...INVALID, hint: /declares the types {"at":"time"}/ }
const AT = { at: { fields: ['at'] } } as const

/** Records with the ids 09, 10 and 11, whose `at` is that hour. */
function hours(spell: (hour: string) => unknown): (readonly [string, { at: unknown }])[] {
  return ['09', '10', '11'].map((hour) => [hour, { at: spell(hour) }])
}

collectionTest('a field that holds the JSON of a Date is queried with dates and ISO text', async ({ db }) => {
  for (const ignoreCase of [false, true]) {
    const indexes = { at: { fields: ['at'], unique: true, ignoreCase } } as const
    const events = new Collection(db, `events${ignoreCase}`, { indexes })
    await events.putMany(hours((hour) => new Date(`2027-03-03T${hour}:00:00Z`)))
    const ids = async (query: object) => idsOf(await events.list({ index: 'at', ...query }))
    for (const at of [TEN, '2027-03-03T10:00:00Z', '2027-03-03T12:00+02:00', '2027-03-03 10:00:00.000000+00']) {
      assert.deepEqual([await ids({ from: at }), await ids({ to: at })], [['10', '11'], ['09']])
      assert.equal((await events.find('at', { at }))?.id, '10')
      const { cursor } = await events.list({ index: 'at', from: at, limit: 1 })
      assert.deepEqual(idsOf(await new Collection(db, `events${ignoreCase}`).list({ index: 'at', from: at, cursor })), [
        '11',
      ])
    }
    assert.deepEqual(await ids({ from: '2027-03-03T10:00:00.000001Z' }), ['11'])
    for (const to of [
      new Date(8e15),
      '9999-12-31T23:59:59.999999Z',
      '2027-03-03T11:30',
      '2027-03-04',
      '2028',
      '2027-03-03T12\uffff',
    ])
      assert.deepEqual(await ids({ from: TEN, to }), ['10', '11'])
    for (const from of [
      TEN.toUTCString(),
      String(TEN),
      '2027-03-03 10:00',
      '2027-03-03T12:00:00 02:00',
      `${+TEN}`,
      '2027-03-03 10:00:00 +0000 UTC',
    ])
      await assert.rejects(ids({ from }), MISSPELT, from)
    await assert.rejects(ids({ where: { at: '2027-03-03' } }), MISSPELT)
    await assert.rejects(events.find('at', { at: '2027-03-03T09:59:59.999999Z' }), MISSPELT)
    const other = '2027-03-03T10:30:00.5Z'
    await events.put('other', { at: other })
    assert.equal((await events.find('at', { at: other }))?.id, 'other')
  }
})

collectionTest('any other time must be spelt as the stored ones are', async ({ db }) => {
  const spellings = ['T10:00:00Z', 'T10:00:00+00:00', 'T10:00:00+01:00', ' 10:00:00+00', ' 10:00:00 +0000 UTC']
  for (const [i, spelling] of spellings.entries()) {
    const indexes = { at: { fields: ['at'], unique: true, defaults: { at: 0 } } } as const
    const events = new Collection(db, `events${i}`, { indexes })
    await events.putMany([['none', {}], ...hours((hour) => `2027-03-03${spelling.replace('10', hour)}`)])
    const ids = async (query: object) => idsOf(await events.list({ index: 'at', ...query }))
    const at = `2027-03-03${spelling}`
    assert.deepEqual(
      [await ids({ where: { at } }), await ids({ from: at }), await ids({ to: at })],
      [['10'], ['10', '11'], ['none', '09']],
    )
    const padded = at.replace(':00:00', ':00:00.000000')
    await assert.rejects(ids({ where: { at: padded } }), MISSPELT)
    if (i > 0) {
      assert.deepEqual(
        [await ids({ from: padded }), await ids({ to: padded })],
        [
          ['10', '11'],
          ['none', '09'],
        ],
      )
      assert.deepEqual(await ids({ where: { at: padded.replace('.000', '.500') } }), [])
    }
    for (const other of [TEN, ...spellings.toSpliced(i, 1).map((each) => `2027-03-03${each}`)]) {
      for (const query of [{ where: { at: other } }, { from: other }, { to: other }])
        await assert.rejects(ids(query), MISSPELT, `${at} ${JSON.stringify(query)}`)
      await assert.rejects(events.find('at', { at: other }), MISSPELT)
    }
  }
  const digits = new Collection(db, 'digits', { indexes: AT })
  await digits.put('1', { at: `${+TEN}` })
  await assert.rejects(digits.list({ index: 'at', to: TEN }), MISSPELT)
  const days = new Collection(db, 'days', { indexes: AT })
  await days.put('1', { at: '2027-03-03' })
  await assert.rejects(days.list({ index: 'at', from: TEN }), { ...INVALID, message: /holds days/ })
  assert.equal(await days.count({ index: 'at', where: { at: '2027-03-03' } }), 1)
})

collectionTest('a query follows a migration of the times by another process', async ({ db, spawn }) => {
  const events = new Collection(db, 'events', { indexes: AT })
  await events.putMany(hours((hour) => `2027-03-03 ${hour}:00:00.25+00`))
  const other = new Collection(spawn().db, 'events')
  const counts = async () => [
    await events.count({ index: 'at', from: '2027-03-03 10:00:00+00' }),
    await events.count({ index: 'at', where: { at: '2027-03-03 10:00:00.25+00' } }),
  ]
  assert.deepEqual(await counts(), [2, 1])
  await other.migrate(({ at }) => ({ at: new Date(at) }))
  assert.deepEqual(await counts(), [2, 1])
  await other.migrate(({ at }) => ({ at: at.replace('T', ' ').replace('0Z', '+00') }))
  assert.deepEqual(await counts(), [2, 1])
})

collectionTest('the JSON of a Date in some records does not convert the bounds for the others', async ({ db }) => {
  const events = new Collection(db, 'events', { indexes: { at: { fields: ['by', 'at'] } } })
  const times = { js: TEN, pg: '2027-03-05 10:00:00.2+00', java: '2027-03-05T10:00:00.250123Z' }
  await events.putMany(Object.entries(times).map(([by, at]) => [by, { by, at }] as const))
  for (const by of ['pg', 'java'] as const)
    for (const [bound, ids] of [
      ['from', [by]],
      ['to', []],
    ] as const) {
      assert.equal(await events.count({ index: 'at', where: { by: 'js' }, from: '2027-03-03T10:00:00Z' }), 1)
      assert.deepEqual(idsOf(await events.list({ index: 'at', where: { by }, [bound]: times[by] })), ids)
    }
})

collectionTest('the entries that where selects decide the spelling before any others', async ({ db }) => {
  const events = new Collection(db, 'events', { indexes: { at: { fields: ['by', 'at'] } } })
  const values = { a: TEN, b: '2027-03-03 10:00:00+00', born: '1990-01-05', phone: '4155551234' }
  await events.putMany(Object.entries(values).map(([by, at]) => [by, { by, at }] as const))
  assert.equal(await events.count({ index: 'at', where: { by: 'b' }, to: '2027-03-04 00:00:00+00' }), 1)
  await assert.rejects(events.count({ index: 'at', where: { by: 'b', at: TEN } }), MISSPELT)
  await events.del('a')
  await events.del('b')
  assert.equal(await events.count({ index: 'at', where: { by: 'phone', at: '4155550000' } }), 0)
})

collectionTest('a default that looks like a time has no say in the spelling', async ({ db }) => {
  const never = '9999-12-31'
  const events = new Collection(db, 'events', { indexes: { at: { fields: ['at'], defaults: { at: never } } } })
  await events.put('1', { at: TEN })
  assert.equal(await events.count({ index: 'at', where: { at: never } }), 0)
  await events.put('2', {})
  for (const from of [new Date(+TEN + 1), '2027-03-04T12:00:00+02:00'])
    assert.deepEqual(idsOf(await events.list({ index: 'at', from })), ['2'])
})

collectionTest(
  'a field of dates costs probes only for text whose conversion moves the bound',
  async ({ db, spawn }) => {
    await new Collection(db, 'events', { indexes: AT }).putMany(hours((hour) => new Date(`2027-03-03T${hour}:00Z`)))
    const process = spawn()
    const events = new Collection(process.db, 'events', { indexes: AT })
    await events.list({ index: 'at' })
    const trips = []
    for (const from of [TEN, '2027-03-03T10:00:00Z', '2027-03-03T10:00:00+00:00', '2027-03-03T11:00:00+01:00'])
      trips.push(await process.roundTrips(() => events.list({ index: 'at', from })))
    assert.deepEqual(trips, [1, 1, 1, 3])
  },
)

collectionTest('an empty page is probed only beyond its bounds, and still rejects', async ({ db, spawn }) => {
  const process = spawn()
  const events = new Collection(process.db, 'events', { indexes: { at: { fields: ['kind', 'at'] } } })
  await events.putMany([
    ['a', { kind: 'a', at: TEN }],
    ['b', { kind: 'b', at: '2027-03-03 10:00:00+00' }],
  ])
  const [early, earlier, late] = [new Date(1), new Date(0), new Date('2028-01-01')]
  const list = (kind: string, bounds: object) => events.list({ index: 'at', where: { kind }, ...bounds })
  const empty = [{ from: late }, { to: early }, { from: earlier, to: early }, { from: late, to: early }]
  const trips = []
  for (const bounds of empty) {
    trips.push(await process.roundTrips(async () => assert.deepEqual(await list('a', bounds), { items: [] })))
    await assert.rejects(list('b', bounds), MISSPELT)
  }
  assert.deepEqual(trips, [2, 2, 3, 5])
  const own = new Collection(db, 'events')
  const afterDeletion = db.transact(async (tx) => {
    await own.in(tx).del('b')
    await own.in(tx).list({ index: 'at', where: { kind: 'b' }, from: early })
  })
  await assert.rejects(afterDeletion, MISSPELT)
})

collectionTest('an entry that has shown the type of a field counts only while it exists', async ({ spawn }) => {
  const process = spawn()
  const events = new Collection(process.db, 'events', { indexes: AT })
  const list = (at: unknown) => events.list({ index: 'at', where: { at } } as never)
  await events.put('a', { at: 'text' })
  assert.deepEqual(await list('none'), { items: [] })
  await assert.rejects(list(7), INVALID)
  await events.put('a', { at: 7 })
  await assert.rejects(list('none'), INVALID)
})

collectionTest(
  'a bound is not converted beside a time in another spelling, whatever was queried before',
  async ({ db }) => {
    const events = new Collection(db, 'events', { indexes: AT })
    const java = '2027-03-03T10:00:00.250123Z'
    await events.put('js', { at: TEN })
    assert.equal(await events.count({ index: 'at', from: java }), 0)
    await events.put('java', { at: java })
    assert.deepEqual(idsOf(await events.list({ index: 'at', from: java })), ['java'])
    assert.deepEqual(idsOf(await events.list({ index: 'at', where: { at: java } })), ['java'])
    await assert.rejects(events.list({ index: 'at', to: java }), MISSPELT)
  },
)

collectionTest('ISO text is valid where no entry is selected, and its cursor outlives the entries', async ({ db }) => {
  const events = new Collection(db, 'events', { indexes: { at: { fields: ['by', 'at'], unique: true } } })
  const to = '2027-04-01T00:00:00+02:00'
  await events.putMany(
    hours((hour) => new Date(`2027-03-03T${hour}:00Z`)).map(([id, value]) => [id, { ...value, by: 'ada' }] as const),
  )
  assert.equal(await events.count({ index: 'at', where: { by: 'bob' }, to }), 0)
  assert.equal(await events.find('at', { by: 'bob', at: '2027-03-03T10:00:00Z' }), undefined)
  const query = { index: 'at', where: { by: 'ada' }, to, limit: 1 } as const
  const { cursor } = await events.list(query)
  await events.clear()
  assert.deepEqual(await events.list({ ...query, cursor }), { items: [] })
})

collectionTest('a default that is the JSON of a Date is compared as one, and hides no other type', async ({ db }) => {
  const events = new Collection(db, 'events', { indexes: { at: { fields: ['at'], defaults: { at: TEN.toJSON() } } } })
  await events.put('1', {})
  assert.equal(await events.count({ index: 'at', to: '2027-03-03T11:00:00+02:00' }), 0)
  assert.equal(await events.count({ index: 'at', where: { at: '2027-03-03T10:00:00Z' } }), 1)
  await events.put('2', { at: new Date(+TEN + 1) })
  await assert.rejects(events.count({ index: 'at', to: +TEN + 2 }), { ...INVALID, message: /holds strings/ })
})

collectionTest("a transaction's own times decide the spelling too", async ({ db }) => {
  const events = new Collection(db.namespace('é/'), 'events', { indexes: AT })
  await db.transact(async (tx) => {
    await events.in(tx).put('10', { at: TEN })
    assert.deepEqual(idsOf(await events.in(tx).list({ index: 'at', from: '2027-03-03T12:00:00+02:00' })), ['10'])
  })
})

collectionTest('check reports the times of a field without a type that can sort wrongly', async ({ db }) => {
  const indexes = { ...AT, pg: { fields: ['pg'] }, typed: { fields: ['at'], types: { at: 'time' } } } as const
  const events = new Collection(db, 'events', { indexes })
  const fractions = ['', '.2', '.25', '.3']
  await events.putMany(
    fractions.map((f, i) => [`${i}`, { at: `2027-03-03T10:00:00${f}Z`, pg: `2027-03-03 10:00:00${f}+00` }] as const),
  )
  const { invalid } = await events.check()
  assert.deepEqual(
    invalid.map(({ index, id }) => `${index} ${id}`),
    ['at 1', 'at 2'],
  )
  await assert.rejects(events.list({ index: 'at', where: { at: TEN } }), MISSPELT)
  assert.deepEqual(idsOf(await events.list({ index: 'typed' })), ['0', '1', '2', '3'])
  assert.deepEqual(idsOf(await events.list({ index: 'typed', where: { at: TEN } })), ['0'])
  await events.dropIndex('at')
  await assertClean(new Collection(db, 'events'))
})

const EVENT = z.object({ at: z.coerce.date(), n: z.number().optional() })

collectionTest('a write keeps the microseconds of an indexed time that it does not change', async ({ db }) => {
  const at = '2027-03-03T12:00:00.123456+02:00'
  for (const [i, index] of ([AT.at, { fields: ['at', 'n'], unique: true }] as const).entries()) {
    const events = new Collection(db, `events${i}`, { schema: EVENT, indexes: { index } })
    await events.build()
    const writes = [
      () => events.update('1', (old) => ({ ...old, n: 1 })),
      () => events.migrate((old) => ({ ...old, n: 1 })),
      () => events.migrate(),
    ]
    for (const write of writes) {
      await new Collection(db, `events${i}`).put('1', { at, n: 0 })
      await write()
      assert.partialDeepStrictEqual(await db.json().get(`events${i}/id/1`), { at })
      assert.match(String((await events.check()).invalid[0]?.message), /declare the type time/)
    }
    await events.update('1', (old) => ({ at: new Date(old.at.getTime() + 1) }))
    assert.deepEqual(await db.json().get(`events${i}/id/1`), { at: '2027-03-03T10:00:00.124Z' })
  }
})

collectionTest(
  'a declared time keeps any spelling that it accepts, and a schema corrects the others',
  async ({ db }) => {
    const [text, ms] = ['2027-03-03 12:00:00+02', TEN.getTime() + 1]
    await new Collection(db, 'events').putMany([
      ['text', { at: text }],
      ['ms', { at: ms }],
    ])
    const events = new Collection(db, 'events', {
      schema: EVENT,
      indexes: { at: { fields: ['at'], types: { at: 'time' } } },
    })
    await assert.rejects(events.build(), { reason: 'invalid-record', message: /\["ms"/ })
    assert.equal(await events.migrate(), 1)
    await events.build()
    await events.update('text', (old) => ({ ...old, n: 1 }))
    assert.deepEqual(await db.json().getMany(['events/id/text', 'events/id/ms']), [
      { at: text, n: 1 },
      { at: new Date(ms).toJSON() },
    ])
    assert.deepEqual(idsOf(await events.list({ index: 'at', from: TEN })), ['text', 'ms'])
    await assertClean(events)
  },
)

collectionTest('only migrate without a function respells a time, for an index without a type', async ({ db }) => {
  const at = '2027-03-03 10:00:00+00'
  const indexes = { ...AT, typed: { fields: ['at'], types: { at: 'time' } } } as const
  await new Collection(db, 'events', { indexes }).put('1', { at })
  const events = new Collection(db, 'events', { schema: EVENT, indexes })
  await events.update('1', (old) => ({ ...old, n: 1 }))
  await events.migrate((old) => ({ ...old, n: 2 }))
  assert.deepEqual(await db.json().get('events/id/1'), { at, n: 2 })
  await events.migrate()
  assert.deepEqual(await db.json().get('events/id/1'), { at: TEN.toJSON(), n: 2 })
})

collectionTest('a time that the schema changes is stored as it reads, whatever its digits', async ({ db }) => {
  const schema = z.object({ at: z.coerce.date().overwrite((at) => new Date(new Date(at).setUTCMilliseconds(0))) })
  await db.json().put('events/id/1', { at: '2027-03-03T10:00:00.123456Z' })
  const events = new Collection(db, 'events', { schema, indexes: { at: { fields: ['at'], types: { at: 'time' } } } })
  await assert.rejects(events.build(), { reason: 'invalid-record' })
  await events.migrate()
  assert.deepEqual(await db.json().get('events/id/1'), { at: TEN.toJSON() })
})

collectionTest('a Date bounds the times in UTC that have further digits', async ({ db }) => {
  const events = new Collection(db, 'events', { indexes: AT })
  await events.putMany(
    ['122999', '123', '123456', '124', '124001'].map((id) => [id, { at: `2027-03-03T10:00:00.${id}Z` }] as const),
  )
  const [from, to] = [new Date('2027-03-03T10:00:00.123Z'), new Date('2027-03-03T10:00:00.124Z')]
  assert.deepEqual(idsOf(await events.list({ index: 'at', from, to })).sort(), ['123', '123456'])
  await events.del('123')
  await assert.rejects(events.list({ index: 'at', where: { at: from } }), MISSPELT)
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
  assert.deepEqual(await db.json().get('events/id/1'), { at: at.toReversed() })
})

collectionTest('the spelling of a time does not fail the build of a ready index', async ({ db }) => {
  const schema = z.object({ team: z.string().toLowerCase(), at: z.coerce.date().default(() => new Date(0)) })
  const events = new Collection(db, 'events', { schema, indexes: { at: { fields: ['team', 'at'] } } })
  await events.build()
  await new Collection(db, 'events').put('1', { team: 'red', at: '2027-03-03T10:00:00.123+00:00' })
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
