/** Totals: their groups, their builds beside writers, and their repair. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { Collection } from '../../../src/recipes/index.ts'
import { HOSTILE_TEXTS } from '../../support/collection-scenario.ts'
import { assertClean, collectionTest, dump, INVALID, NOT_READY, numbered } from './fixture.ts'
import { allGroups, DAILY, dailyOf, day, eventsOf, sumOf, TIME, TOTALS, type Usage, usage } from './metering.ts'

const OVERFLOW = { code: 'PRECONDITION_FAILED', reason: 'out-of-range' }
const MAX = Number.MAX_SAFE_INTEGER

function many(count: number): [string, Usage][] {
  return numbered(count).map((id, i) => [id, usage(1 + (i % 3), i)])
}

async function assertExact(events: ReturnType<typeof eventsOf>): Promise<void> {
  const records = await Array.fromAsync(events.scan(), ({ value }) => value)
  assert.deepEqual(await allGroups((cursor) => events.groups('daily', { cursor })), dailyOf(records))
  assert.deepEqual(await events.total('all'), sumOf(records))
  await assertClean(events)
}

/** Data in this form must keep opening. Never edit these rows. */
const GOLDEN = [
  [
    'events/_ix/definition',
    '{"format":3,"indexes":[{"name":"daily","fields":["at","meter"],"unique":false,"types":{"at":"time"},' +
      '"total":{"per":{"at":"day"},"sum":["qty"]},"generation":"GENERATI","ready":true}],"dropped":[]}',
  ],
  ['events/_ix/e/daily/GENERATI/a!a!0', '1'],
  ['events/_ix/e/daily/GENERATI/t10000000086400000000000!sapi!0', '1'],
  ['events/_ix/e/daily/GENERATI/t10000000086400000000000!sapi!1', '-7'],
  ['events/id/a', '{"at":"1970-01-03T01:00:00+02:00","meter":"api","qty":-7}'],
  ['events/id/b', '{}'],
] as const

collectionTest('a total stores exactly the golden keys and values', async ({ db }) => {
  const events = new Collection(db, 'events', { totals: DAILY })
  for (const [key, value] of GOLDEN.slice(4)) await events.put(key.slice(-1), JSON.parse(value))
  const rows = JSON.stringify((await dump(db)).map(([key, value]) => [key, value]))
  const generation = String(/_ix\/e\/daily\/(\w+)/.exec(rows)?.[1])
  assert.deepEqual(JSON.parse(rows.replaceAll(generation, 'GENERATI')), GOLDEN)
})

collectionTest('a group has the values of its records, in the order of an index', async ({ db }) => {
  const totals = { v: { by: ['v'] }, at: { by: ['at'], types: { at: 'time' } } } as const
  const things = new Collection(db, 'things', { totals })
  const texts = HOSTILE_TEXTS.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
  const values = [null, false, true, -Number.MAX_VALUE, -2.5, 0, 1e-300, 7, '', ...texts]
  await things.putMany(values.map((v, i) => [`${i}`, { v }] as const))
  for (const reverse of [false, true]) {
    const groups = await allGroups((cursor) => things.groups('v', { limit: 7, reverse, cursor }))
    assert.deepEqual(
      groups,
      (reverse ? values.toReversed() : values).map((v) => ({ group: { v }, count: 1, sum: {} })),
    )
  }
  assert.equal((await things.total('v', { where: { v: null } })).count, 1)
  assert.equal((await things.total('v', { to: 0 })).count, 4)
  const times = ['1969-12-31T23:59:59.250Z', '2027-03-03T10:00:00.000000001Z']
  await things.putMany(times.map((at) => [at, { at }] as const))
  assert.deepEqual(
    (await things.groups('at')).items.map(({ group }) => group.at),
    [null, ...times],
  )
})

collectionTest('a period is in UTC, and a bound must be the start of one', async ({ db }) => {
  const by = (at: 'hour' | 'day' | 'month') => ({ by: ['at'], per: { at } }) as const
  const events = new Collection(db, 'events', { totals: { hour: by('hour'), day: by('day'), month: by('month') } })
  await events.put('1', { at: '2027-03-01T00:59:59.999999999+01:00' })
  await events.put('2', { at: { $date: { $numberLong: '-1' } } })
  const starts = {
    hour: ['1969-12-31T23', '2027-02-28T23'],
    day: ['1969-12-31T00', '2027-02-28T00'],
    month: ['1969-12-01T00', '2027-02-01T00'],
  }
  for (const name of ['hour', 'day', 'month'] as const) {
    const [first = '', second = ''] = starts[name].map((start) => `${start}:00:00.000Z`)
    assert.deepEqual(
      (await events.groups(name)).items.map(({ group }) => group.at),
      [first, second],
    )
    assert.equal((await events.total(name, { from: new Date(first), to: second })).count, 1)
    for (const at of [second.replace('.000Z', '.000000001Z'), second.replace('Z', '+00:30')])
      for (const query of [{ from: at }, { to: at }, { where: { at } }])
        await assert.rejects(events.total(name, query), { ...INVALID, message: new RegExp(`start of an? ${name}`) })
  }
})

collectionTest('a declaration and a query are validated', async ({ db }) => {
  for (const options of [
    { totals: [] },
    { totals: { t: {} } },
    { totals: { t: { by: ['a', 'a'] } } },
    { totals: { t: { by: [], sum: 'qty' } } },
    { totals: { t: { by: [], avg: ['qty'] } } },
    { totals: { t: { by: ['a'], per: { a: 'week' } } } },
    { totals: { t: { by: ['a'], per: { b: 'day' } } } },
    { totals: { t: { by: ['a'], per: { a: 'day' }, types: { a: 'string' } } } },
    { totals: { time: { by: [] } }, indexes: TIME },
  ])
    assert.throws(() => new Collection(db, 'events', options as never), INVALID, JSON.stringify(options))
  const events = eventsOf(db)
  assert.deepEqual([await events.total('daily'), await events.groups('daily')], [sumOf([]), { items: [] }])
  assert.deepEqual(await dump(db), [])
  await events.put('1', usage(1, 5))
  // @ts-expect-error The meter is a string.
  await assert.rejects(events.total('daily', { where: { at: day(1), meter: 7 } }), { message: /holds strings/ })
  // @ts-expect-error It is an index.
  await assert.rejects(events.groups('time'), { ...INVALID, message: /is no total/ })
  // @ts-expect-error It is a total.
  await assert.rejects(events.list({ index: 'daily' }), { ...INVALID, message: /is no index/ })
  // @ts-expect-error A total has no pages.
  await assert.rejects(events.total('daily', { limit: 1 }), INVALID)
  assert.deepEqual(await new Collection(db, 'events').total('daily'), sumOf([usage(1, 5)]))
  const other = new Collection(db, 'events', { totals: { daily: { ...DAILY.daily, per: { at: 'hour' } } } })
  await assert.rejects(other.total('daily'), { ...INVALID, message: /stored as a total/ })
})

collectionTest('a record that a total cannot count is rejected, and so is a TTL', async ({ db }) => {
  const events = eventsOf(db)
  await events.put('1', usage(1, 5))
  for (const fields of [{ qty: 1.5 }, { qty: '1' }, { qty: 2 ** 53 }, { qty: [1] }, { meter: ['a'] }, { at: 'today' }])
    await assert.rejects(events.put('1', { ...usage(1, 1), ...fields } as Usage), INVALID, JSON.stringify(fields))
  const ttl = { ttl: 60 }
  for (const write of [
    () => events.create('2', usage(1, 1), ttl),
    () => events.update('1', (old) => old, ttl),
    () => new Collection(db, 'events').putMany(many(3), ttl),
    () => db.transact((tx) => events.in(tx).put('1', usage(1, 1), ttl)),
  ])
    await assert.rejects(write(), { ...INVALID, message: /must not have a TTL/ })
  assert.deepEqual(await events.total('all'), sumOf([usage(1, 5)]))
})

collectionTest('an overflow is an error that writes nothing', async ({ db }) => {
  const events = new Collection(db, 'events', { totals: DAILY })
  await events.putMany([
    ['a', usage(1, MAX)],
    ['b', usage(2, -MAX)],
    ['c', usage(3, MAX)],
  ])
  await assert.rejects(events.create('d', usage(1, 1)), { ...OVERFLOW, message: /daily/ })
  await assert.rejects(
    events.putMany([
      ['e', usage(4, 1)],
      ['d', usage(1, 1)],
    ]),
    { ...OVERFLOW, message: /record "d"/ },
  )
  await assert.rejects(events.total('daily'), { ...OVERFLOW, details: { collection: 'events', index: 'daily' } })
  await events.put('b', usage(2, MAX))
  await events.put('c', usage(3, -MAX))
  await events.del('e')
  assert.deepEqual(await events.total('daily'), { count: 3, sum: { qty: MAX } })
  await assertClean(events)
})

collectionTest('a transaction reads its own totals, and writers of one group do not conflict', async ({ db }) => {
  const events = eventsOf(db)
  await events.put('old', usage(1, 100))
  await db.transact(async (tx) => {
    await events.in(tx).put('new', usage(1, 1))
    await events.in(tx).put('new', usage(2, 2))
    await events.in(tx).del('old')
    assert.deepEqual((await events.in(tx).groups('daily')).items, dailyOf([usage(2, 2)]))
  })
  let runs = 0
  await db.transact(async (tx) => {
    await events.in(tx).create('a', usage(2, 3))
    if (runs++ === 0) await events.create('b', usage(2, 4))
  })
  assert.equal(runs, 1)
  await assertExact(events)
})

collectionTest('a create is one request, and a page of groups two', async ({ spawn }) => {
  const process = spawn()
  const events = eventsOf(process.db)
  await events.build()
  assert.equal(await process.roundTrips(() => events.create('1', usage(1, 1))), 1)
  assert.equal(await process.roundTrips(() => events.groups('daily')), 2)
})

collectionTest('pages skip empty groups, and never divide one', async ({ db, spawn }) => {
  const process = spawn()
  const events = new Collection(process.db, 'events', { totals: DAILY })
  const records = numbered(700).map((id) => [id, usage(1, 2, 'acme', id)] as const)
  await events.putMany(records)
  for (const [id] of records.slice(1, 20)) await events.del(id)
  const left = records.toSpliced(1, 19).map(([, value]) => value)
  for (const limit of [3, 1_000])
    for (const reverse of [false, true]) {
      const query = { where: { at: day(1) }, to: limit === 3 ? 'u0030' : undefined, limit, reverse }
      const expected = dailyOf(left.filter(({ meter }) => limit > 3 || String(meter) < 'u0030'))
      const groups = await allGroups((cursor) => events.groups('daily', { ...query, cursor } as never))
      assert.deepEqual(groups, reverse ? expected.toReversed() : expected)
    }
  // Each write keeps the sum of a group at twice its count.
  const other = new Collection(db, 'events')
  let round = 0
  const addToAll = () => other.putMany(records.map(([id, value]) => [`${id}-${round++}`, value] as const))
  for (const reverse of [false, true]) {
    const { items } = await process.interleave(
      'scan',
      addToAll,
      () => events.groups('daily', { limit: 1_000, reverse }),
      1,
    )
    assert.deepEqual(
      items.filter(({ count, sum }) => sum.qty !== 2 * count),
      [],
    )
  }
})

collectionTest('a total of more keys than one request reads is from one instant', async ({ db, spawn }) => {
  const process = spawn()
  const events = new Collection(process.db, 'events', { totals: DAILY })
  const records = numbered(600).map((id) => [id, usage(1, 1, 'acme', id)] as const)
  await events.putMany(records)
  const move = () => new Collection(db, 'events').put('u0000', usage(2, 1))
  await process.interleaveEverywhere(move, async () => {
    await new Collection(db, 'events').put('u0000', usage(1, 1, 'acme', 'a'))
    assert.deepEqual(await events.total('daily'), { count: 600, sum: { qty: 600 } })
  })
})

collectionTest('a query never answers from a total that was dropped', async ({ db, spawn }) => {
  const process = spawn()
  const events = eventsOf(process.db)
  await events.put('1', usage(1, 1))
  await new Collection(db, 'events').dropIndex('all')
  await assert.rejects(events.total('all'), NOT_READY)
  assert.equal(await db.count({ prefix: 'events/_ix/e/all/' }), 0)
})

collectionTest('a build counts each record once, whatever is written between its requests', async ({ db, spawn }) => {
  const process = spawn()
  const events = eventsOf(process.db)
  const old = new Collection<Usage>(db, 'events')
  await new Collection(db, 'events', { indexes: TIME }).putMany([...many(510), ['\uffff', usage(1, 1)]])
  let qty = 0
  const write = async (): Promise<void> => {
    qty++
    await old.putMany([
      ['a', usage(1, qty)],
      ['u0499', usage(2, qty)],
      ['u0500', usage(3, qty)],
      [`z${qty}`, usage(3, 1)],
    ])
    await db.transact((tx) => old.in(tx).put('u0001', usage((qty % 3) + 1, qty)))
    await db.transact((tx) => old.in(tx).put('u0501', usage((qty % 3) + 1, qty)))
  }
  const daily = new Collection(process.db, 'events', { totals: DAILY })
  await process.interleaveEverywhere(write, async () => {
    await daily.build()
    assert.deepEqual(await old.total('daily'), sumOf(await Array.fromAsync(old.scan(), ({ value }) => value)))
    await old.dropIndex('daily')
  })
  await Promise.all([events.build(), eventsOf(db).build(), write()])
  await assertExact(events)
})

collectionTest(
  'a writer compares its id with the position of a build as UTF-8, and depends on it',
  async ({ db, spawn }) => {
    const process = spawn()
    const old = new Collection<Usage>(process.db, 'events')
    const ids = numbered(1_100).map((id) => `\uffff${id}`)
    await old.putMany(ids.map((id) => [id, usage(1, 1)] as const))
    const events = new Collection(db, 'events', { totals: DAILY })
    const countOneBatch = async (): Promise<void> => {
      const controller = new AbortController()
      await assert.rejects(events.build({ signal: controller.signal, onProgress: () => controller.abort() }))
    }
    await countOneBatch()
    await assert.rejects(events.total('daily'), NOT_READY)
    await old.put('😀', usage(1, 1_000))
    await process.interleave('txn', countOneBatch, () => old.put(String(ids[700]), usage(1, 2)))
    await events.build()
    assert.deepEqual(await events.total('daily'), { count: 1_101, sum: { qty: 2_101 } })
  },
)

collectionTest('dropIndex keeps the position of a total that was added again meanwhile', async ({ db, spawn }) => {
  const process = spawn()
  const events = new Collection(db, 'events', { totals: DAILY })
  await events.putMany(many(600))
  const restart = async (): Promise<void> => {
    const controller = new AbortController()
    await assert.rejects(events.build({ signal: controller.signal, onProgress: () => controller.abort() }))
  }
  await process.interleave('scan', restart, () => new Collection(process.db, 'events').dropIndex('daily'))
  await events.build()
  assert.equal((await events.total('daily')).count, 600)
})

collectionTest(
  'a build names the records that it cannot count, and older code drops an unready total',
  async ({ db }) => {
    const old = new Collection(db, 'events')
    await old.putMany([
      ['float', usage(1, 0.5)],
      ['good', usage(1, 1)],
    ])
    await old.put('ttl', usage(1, 1), { ttl: 600 })
    const events = new Collection(db, 'events', { totals: DAILY })
    await assert.rejects(events.build(), { reason: 'invalid-record', message: /\["float","ttl"\] cannot be counted/ })
    await old.put('float', usage(1, 5))
    await assert.rejects(events.build(), { reason: 'invalid-record', message: /\["ttl"\].*TTL/ })
    await assert.rejects(events.put('new', usage(1, 0.5)), INVALID)
    await old.put('new', usage(1, 0.5))
    await assert.rejects(old.total('daily'), { message: /has no total daily/ })
    await old.putMany([
      ['ttl', usage(1, 1)],
      ['new', usage(1, 1)],
    ])
    await events.build()
    assert.deepEqual(await events.total('daily'), { count: 4, sum: { qty: 8 } })
  },
)

collectionTest('a total counts the values that the schema reads', async ({ db }) => {
  await new Collection(db, 'events').put('old', { meter: 'API' })
  const schema = z.object({ meter: z.string().toLowerCase(), qty: z.number().default(1) })
  const events = new Collection(db, 'events', { schema, totals: { meter: { by: ['meter'], sum: ['qty'] } } })
  await assert.rejects(events.build(), { reason: 'invalid-record' })
  await events.migrate()
  await events.build()
  await events.put('new', { meter: 'Api' })
  const { items } = await events.groups('meter')
  assert.deepEqual(items, [{ group: { meter: 'api' }, count: 2, sum: { qty: 2 } }])
  // @ts-expect-error Only `qty` is summed.
  assert.equal(items[0]?.sum.meter, undefined)
  // @ts-expect-error The field is no number.
  assert(new Collection(db, 'other', { schema, totals: { t: { by: [], sum: ['meter'] } } }))
})

collectionTest('check finds a total that a raw write has falsified, and rebuild counts it again', async ({ db }) => {
  for (const [i, records] of [3, 1_100].entries()) {
    const space = db.namespace(`${i}/`)
    const events = eventsOf(space)
    await events.putMany(many(records))
    const dailyKey = async () => String((await dump(space, 'events/_ix/e/daily/'))[0]?.[0])
    for (const [falsify, totals] of [
      [() => space.json().put('events/id/u0000', usage(2, 0)), ['daily']],
      [() => space.del('events/id/u0001'), ['daily', 'all']],
      [async () => space.put(await dailyKey(), 'text'), ['daily']],
    ] as const) {
      await falsify()
      const wrongTotals = totals.map((total) => ({ total }))
      assert.deepEqual((await events.check()).wrongTotals, wrongTotals)
      assert.deepEqual((await new Collection(space, 'events').rebuild()).wrongTotals, wrongTotals)
      await assertExact(events)
      if (records > 3) break
    }
  }
})

collectionTest(
  'a rebuild leaves a total unready if a raw write has added a record that it cannot count',
  async ({ db }) => {
    const events = new Collection(db, 'events', { totals: TOTALS })
    await events.put('1', usage(1, 1))
    await db.json().put('events/id/2', usage(1, 1), { ttl: 600 })
    assert.deepEqual((await events.rebuild()).unbuilt, ['daily', 'all'])
    await assert.rejects(events.total('all'), NOT_READY)
  },
)

collectionTest('delWhere, clear and rebuild subtract, and delete the keys of empty groups', async ({ db, spawn }) => {
  const process = spawn()
  const events = eventsOf(process.db)
  const groupKeys = () => db.count({ prefix: 'events/_ix/e/daily/' })
  await events.putMany(many(900))
  assert.equal(await events.delWhere({ index: 'time', to: day(2) }), 300)
  assert.equal(await groupKeys(), 4)
  await assertExact(events)
  await events.put('late', usage(9, 1))
  await events.del('late')
  await events.rebuild()
  assert.equal(await groupKeys(), 4)
  assert.equal(await events.clear(), 600)
  assert.equal(await db.count({ prefix: 'events/' }), 1)
  for (const remove of [() => events.delWhere({ index: 'time', to: day(2) }), () => events.clear()])
    await process.interleaveEverywhere(
      () => eventsOf(db).put('new', usage(1, 7)),
      async () => {
        await eventsOf(db).clear()
        await eventsOf(db).put('old', usage(1, 0))
        await remove()
        await assertExact(eventsOf(db))
      },
    )
})

collectionTest('delWhere needs a selection, and spares a record that no longer matches', async ({ db, spawn }) => {
  const process = spawn()
  const events = new Collection(process.db, 'events', { indexes: TIME })
  await events.putMany(many(9))
  for (const query of [
    {},
    { index: 'time' },
    { index: 'time', where: {} },
    { startsWith: '' },
    { from: 'a', to: undefined },
    { from: 'a', limit: 1 },
  ])
    await assert.rejects(events.delWhere(query as never), INVALID, JSON.stringify(query))
  const postpone = () => new Collection(db, 'events').put('u0000', usage(9, 0))
  assert.equal(await process.interleave('txn', postpone, () => events.delWhere({ index: 'time', to: day(2) })), 2)
  assert.equal(await events.delWhere({ from: 'u0005' }), 3)
  assert.deepEqual(await Array.fromAsync(events.scan(), ({ id }) => id), ['u0000', 'u0001', 'u0002', 'u0004'])
  await assertClean(events)
})

collectionTest('createMany never replaces a record', async ({ db }) => {
  for (const events of [eventsOf(db), new Collection<Usage>(db, 'plain')]) {
    await events.put('u0002', usage(9, 9))
    const repeated = [...many(1_200), ['u0007', usage(9, 9)] as const]
    assert.deepEqual(await events.createMany(repeated), { created: 1_199, existing: 2 })
    assert.deepEqual(await events.createMany([['u0003', usage(9, 9)]]), { created: 0, existing: 1 })
    assert.deepEqual(await events.getMany(['u0002', 'u0003', 'u0007']), [usage(9, 9), usage(1, 3), usage(2, 7)])
  }
  await assertExact(eventsOf(db))
})

collectionTest('more empty groups than one transaction can take are all deleted', async ({ db }) => {
  const events = new Collection(db, 'events', { totals: DAILY })
  await events.putMany(numbered(550).map((id) => [id, usage(1, 1, 'acme', id)] as const))
  assert.equal(await events.delWhere({ from: 'u' }), 550)
  assert.equal(await db.count({ prefix: 'events/' }), 1)
})

collectionTest('a transaction finds its own first group by another spelling of its time', async ({ db }) => {
  const events = new Collection(db, 'events', { totals: { at: { by: ['at'] } } })
  await db.transact(async (tx) => {
    await events.in(tx).put('1', { at: new Date(day(1)) })
    assert.equal((await events.in(tx).total('at', { where: { at: '2027-03-01T00:00:00Z' } })).count, 1)
  })
})

collectionTest(
  'a total that is counted again still rejects writes, and a rebuild reports one that was dropped',
  async ({ db, spawn }) => {
    const process = spawn()
    await eventsOf(db).put('1', usage(1, 1))
    await db.json().put('events/id/1', usage(2, 1))
    const old = new Collection(db, 'events')
    const dropDaily = async (): Promise<void> => {
      await old.dropIndex('all')
      await assert.rejects(old.put('2', usage(1, 0.5)), INVALID)
      await old.dropIndex('daily')
    }
    const events = new Collection(process.db, 'events')
    // The first two transactions repair the index and renew the total.
    const { unbuilt } = await process.interleave('txn', dropDaily, () => events.rebuild(), 2)
    assert.deepEqual(unbuilt, ['daily'])
  },
)
