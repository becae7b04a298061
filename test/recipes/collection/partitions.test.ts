/** Partitions: their keys, the calls on a whole collection, and changes of the master beside writers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32 } from 'node:zlib'
import { z } from 'zod'
import type { Client } from '../../../src/client/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { HOSTILE_TEXTS } from '../../support/collection-scenario.ts'
import { assertClean, collectionTest, dump, INVALID, idsOf, NOT_READY, numbered, Process, TAKEN } from './fixture.ts'
import { dailyOf, day, partitionedOf, REF, sumOf, TIME, TOTALS, type Usage, usage } from './metering.ts'

const partitionBy = 'tenant'

function bareOf(db: Client) {
  return new Collection<Usage>(db, 'events', { partitionBy })
}

function refsOf(db: Client) {
  return new Collection<Usage, typeof REF>(db, 'events', { partitionBy, indexes: REF })
}

async function namesOf(events: { partitions(): AsyncIterable<string> }): Promise<string[]> {
  return (await Array.fromAsync(events.partitions())).sort()
}

/** Data in this form must keep opening. Never edit these rows. */
const DEFINITION =
  '{"format":3,"partitionBy":"tenant","indexes":[{"name":"ref","fields":["ref"],"unique":true,' +
  '"generation":"GENERATI","ready":true}],"dropped":[]}'
const GOLDEN = [
  ['events/_ix/definition', DEFINITION],
  ['events/p/0d42/a%2F%25é/_ix/definition', DEFINITION],
  ['events/p/0d42/a%2F%25é/_ix/e/ref/GENERATI/sr!', '1'],
  ['events/p/0d42/a%2F%25é/id/1', '{"tenant":"a/%é","ref":"r"}'],
]

collectionTest('a partition stores exactly the golden keys and values', async ({ db }) => {
  await refsOf(db).put('1', { tenant: 'a/%é', ref: 'r' })
  const rows = JSON.stringify((await dump(db)).map(([key, value]) => [key, value]))
  assert.deepEqual(JSON.parse(rows.replace(/(?<=ref\/|generation\\":\\")\w{8}/g, 'GENERATI')), GOLDEN)
  const hash = (crc32('acme') & 0xffff).toString(16).padStart(4, '0')
  assert.equal(refsOf(db).partition('acme').prefix, `events/p/${hash}/acme/`)
})

collectionTest('any text or safe integer names a partition of its own', async ({ db }) => {
  const events = refsOf(db.namespace('é/'))
  const tenants = [...HOSTILE_TEXTS, '%2F', '%25', 'id', '_ix', 7]
  assert.equal(await events.putMany(tenants.map((tenant) => ['1', { tenant, ref: 'same' }] as const)), tenants.length)
  await db.put('é/events/p/0000/foreign/key', '')
  assert.deepEqual(await namesOf(events), tenants.map(String).sort())
  for (const tenant of tenants)
    assert.deepEqual(await events.partition(String(tenant)).find('ref', { ref: 'same' }), {
      id: '1',
      value: { tenant, ref: 'same' },
    })
  await assert.rejects(events.put('2', { tenant: '7', ref: 'same' }), {
    ...TAKEN,
    details: { collection: 'events', partition: '7', index: 'ref', ids: ['1'] },
  })
  for (const tenant of ['', 'é'.repeat(257), '\ud800', 1.5, 2 ** 53, true, null, undefined, ['a']] as never[]) {
    assert.throws(() => events.partition(tenant), INVALID)
    await assert.rejects(events.put('1', { tenant }), { ...INVALID, message: /field tenant/ })
  }
  await assertClean(events)
})

collectionTest("a record's partition cannot change", async ({ db }) => {
  for (const [i, open] of [bareOf, refsOf].entries()) {
    const events = open(db.namespace(`${i}/`))
    const acme = events.partition('acme')
    await acme.put('1', usage(1, 1))
    const moved = { ...INVALID, message: /must name that partition/ }
    await assert.rejects(acme.put('1', usage(1, 1, 'other')), moved)
    await assert.rejects(
      acme.update('1', ({ tenant: _, ...rest }) => rest),
      moved,
    )
    await assert.rejects(
      events.migrate((stored) => ({ ...stored, tenant: 'other' })),
      moved,
    )
    await db.json().put(`${i}/${acme.prefix}id/raw`, usage(1, 1, 'other'))
    assert.partialDeepStrictEqual((await events.check()).invalid, [{ partition: 'acme', id: 'raw' }])
  }
})

collectionTest('a whole collection covers all partitions, or rejects the call', async ({ db }) => {
  const events = partitionedOf(db)
  const records = numbered(90).map((id, i) => [id, usage(1 + (i % 3), i, `t${i % 30}`)] as const)
  assert.deepEqual(await events.createMany(records), { created: 90, existing: 0 })
  const values = records.map(([, value]) => value)
  await using snapshot = await db.snapshot({ prefix: events.prefix })
  type Reads = Pick<ReturnType<typeof events.in>, 'scan' | 'count' | 'total' | 'partitions'>
  const read = async (view: Reads): Promise<void> => {
    const items = await Array.fromAsync(view.scan({ index: 'time', from: day(3) }))
    assert.deepEqual(
      items.sort((a, b) => a.id.localeCompare(b.id)),
      records.filter((_, i) => i % 3 === 2).map(([id, value]) => ({ partition: value.tenant, id, value })),
    )
    assert.equal((await Array.fromAsync(view.scan({ limit: 4 }))).length, 4)
  }
  await db.transact((tx) => read(events.in(tx)))
  assert.deepEqual(await db.transact((tx) => events.in(tx).total('all')), sumOf(values))
  assert.equal(await events.migrate((stored) => (stored.qty < 0 ? undefined : { ...stored, qty: -1 })), 90)
  for (const view of [events, events.in(snapshot)])
    assert.deepEqual([await view.count(), (await namesOf(view)).length], [90, 30])
  await read(events.in(snapshot))
  assert.deepEqual(await events.in(snapshot).total('daily'), sumOf(values))
  assert.deepEqual(await events.total('daily', { to: day(2) }), { count: 30, sum: { qty: -30 } })
  assert.equal(await events.delWhere({ index: 'time', to: day(2) }), 30)

  const one = { ...INVALID, hint: /partition\(tenant\)/ }
  // @ts-expect-error It requires a partition.
  await assert.rejects(events.get('u0001'), one)
  // @ts-expect-error It requires a partition.
  await assert.rejects(events.list(), one)
  const untyped = bareOf(db)
  for (const call of [
    untyped.getMany(['a']),
    untyped.del('a'),
    untyped.update('a', (old) => old),
    untyped.groups('all'),
    untyped.in(snapshot).get('a'),
  ].map((call) => assert.rejects(call, one)))
    await call
  await assert.rejects((events.partition('t1') as unknown as Collection).build(), INVALID)
  assert.equal(await events.clear(), 60)
  assert.deepEqual(
    (await dump(db)).map(([key]) => key),
    ['events/_ix/definition'],
  )
})

collectionTest('an absent partition reads as empty, and stays absent', async ({ db }) => {
  await partitionedOf(db).build()
  const before = await dump(db)
  for (const acme of [partitionedOf(db).partition('acme'), bareOf(db).partition('acme') as never]) {
    assert.deepEqual(
      [
        await acme.get('1'),
        await acme.list({ index: 'time' }),
        await acme.total('daily'),
        await acme.del('1'),
        await acme.clear(),
      ],
      [undefined, { items: [] }, sumOf([]), false, 0],
    )
    assert.equal(await acme.delWhere({ index: 'time', to: day(1) }), 0)
    assert.equal((await acme.rebuild()).records, 0)
  }
  await assert.rejects(bareOf(db).count({ index: 'typo' }), { message: /has no index typo/ })
  assert.deepEqual(await dump(db), before)
})

collectionTest('a declaration must agree with the stored partitions', async ({ db }) => {
  const mismatch = { ...INVALID, message: /is stored with .* but declared with/ }
  await partitionedOf(db).put('1', usage(1, 1))
  await db.json().put('plain/id/1', usage(1, 1))
  for (const [name, field] of [
    ['events', 'meter'],
    ['plain', 'tenant'],
  ] as const) {
    const other = new Collection(db, name, { partitionBy: field })
    const acme = other.partition('acme')
    const calls = [
      () => other.put('2', usage(1, 1)),
      () => other.build(),
      () => other.count(),
      () => other.clear(),
      () => other.check(),
      () => other.watch().next(),
      () => acme.get('1'),
      () => acme.del('1'),
      () => acme.list(),
      () => db.transact((tx) => acme.in(tx).get('1')),
    ]
    for (const call of calls) await assert.rejects(call(), mismatch, `${name} ${call}`)
  }
  const plain = new Collection(db, 'events', { indexes: TIME })
  for (const call of [
    () => plain.put('2', {}),
    () => plain.del('1'),
    () => plain.update('1', (old) => old),
    () => db.transact((tx) => plain.in(tx).del('1')),
    () => plain.list({ index: 'time' }),
    () => plain.clear(),
    () => plain.delWhere({ from: '1' }),
  ])
    await assert.rejects(call(), mismatch)
  assert.equal(await plain.get('1'), undefined)
  assert.throws(() => plain.partition('acme'), INVALID)
})

collectionTest('a schema decides the partition, and the compiler checks its field', async ({ db }) => {
  const schema = z.object({
    org: z.object({ name: z.string().toLowerCase().default('none') }),
    flag: z.boolean().optional(),
  })
  const things = new Collection(db, 'things', { schema, partitionBy: 'org.name' })
  await things.putMany([
    ['1', { org: { name: 'ACME' } }],
    ['2', { org: {} }],
  ])
  await db.transact((tx) => Promise.all(['3', '4'].map((id) => things.in(tx).create(id, { org: { name: 'Acme' } }))))
  assert.deepEqual(idsOf(await things.partition('acme').list()), ['1', '3', '4'])
  assert.deepEqual(await namesOf(things), ['acme', 'none'])
  // @ts-expect-error A boolean names no partition.
  assert(new Collection(db, 'other', { schema, partitionBy: 'flag' }))
})

collectionTest('build notices that the schema has begun to normalise an indexed field', async ({ db }) => {
  await refsOf(db).putMany(
    ['a', 'b', 'c', 'd', 'e'].map((tenant) => ['1', { tenant, ref: tenant === 'e' ? 'E' : 'r' }] as const),
  )
  const schema = z.object({ tenant: z.string(), ref: z.string().toLowerCase() })
  const events = new Collection(db, 'events', { schema, partitionBy, indexes: REF })
  await assert.rejects(events.build(), { reason: 'invalid-record', message: /partition "e"/ })
  assert.equal(await events.migrate(), 1)
  await events.build()
})

collectionTest('a transaction spans partitions, and a watch names them', async ({ db }) => {
  const events = partitionedOf(db)
  await events.put('1', usage(1, 1, 'a'))
  const watch = events.watch({ previous: true })
  await watch.next()
  await db.transact(async (tx) => {
    await events.in(tx).partition('a').del('1')
    await events.in(tx).create('1', usage(1, 1, 'b'))
    assert.deepEqual((await events.partition('b').in(tx).groups('daily')).items, dailyOf([usage(1, 1)]))
  })
  const seen: string[] = []
  for await (const event of watch)
    if (
      (event.type === 'put' || event.type === 'delete') &&
      seen.push(`${event.type} ${event.partition} ${event.id}`) === 2
    )
      break
  assert.deepEqual(seen.sort(), ['delete a 1', 'put b 1'])
  await assert.rejects(events.watch({ id: '1' }).next(), INVALID)
  await assertClean(events)
})

collectionTest('after an error, a bulk write has written all earlier records', async ({ db }) => {
  const events = refsOf(db)
  const records = numbered(400).map((id, i): [string, Usage] => [id, { tenant: `t${i % 40}`, ref: id }])
  for (const [position, ref] of [
    [390, 'u0030'],
    [241, 'u0001'],
  ] as const)
    records[position] = [`bad${position}`, { tenant: `t${position % 40}`, ref }]
  records[395] = ['bad395', {}]
  await assert.rejects(events.putMany(records), { ...TAKEN, message: /^stopped at the record "bad241"/ })
  const stored = new Set(await Array.fromAsync(events.scan(), ({ id }) => id))
  assert.deepEqual(
    numbered(241).filter((id) => !stored.has(id)),
    [],
  )
})

collectionTest('the requests of a partition are those of a plain collection', async ({ db, spawn }) => {
  const process = spawn()
  const events = partitionedOf(process.db)
  await partitionedOf(db).putMany(numbered(300).map((id) => [id, usage(1, 1, id)] as const))
  const acme = events.partition('acme')
  await acme.put('0', usage(1, 1))
  const batch = (round: string) =>
    numbered(50).map((id, i) => [round + id, usage(1, 1, i % 2 ? 'acme' : 'u0001')] as const)
  await events.createMany(batch('a'))
  const calls = [
    () => events.create('1', usage(1, 1)),
    () => acme.list({ index: 'time' }),
    () => events.createMany(batch('b')),
    () => events.build(),
    () => events.dropIndex('none'),
    () => events.create('1', usage(1, 1, 'new')),
    () => Array.fromAsync(events.partitions()),
  ]
  const trips = []
  for (const call of calls) trips.push(await process.roundTrips(call))
  assert.deepEqual(trips, [1, 1, 1, 1, 3, 5, 4])
})

test('a partition is written and read while the shard of the master is unavailable', () =>
  TestCluster.with({ stores: 1 }, async ({ client: db, router }) => {
    await partitionedOf(db).put('1', usage(1, 1))
    const guarded = new Proxy(router, {
      get(target, name: keyof typeof router) {
        const member = target[name]
        if (typeof member !== 'function') return member
        return (...args: unknown[]) => {
          assert.doesNotMatch(JSON.stringify(args[0]) ?? '', /events\/_ix/)
          return Reflect.apply(member, target, args)
        }
      },
    })
    const { db: own } = new Process(guarded, 1)
    const events = partitionedOf(own)
    await own.transact((tx) => events.in(tx).create('2', usage(1, 1)))
    await events.put('2', usage(1, 1))
    await events.partition('acme').update('1', (old) => ({ ...old, qty: 5 }))
    assert.deepEqual(idsOf(await events.partition('acme').list({ index: 'time' })), ['1', '2'])
    assert.deepEqual(await events.partition('acme').total('all'), { count: 2, sum: { qty: 6 } })
  }))

collectionTest(
  'only build changes the master, and it misses no partition that is created meanwhile',
  async ({ db, spawn }) => {
    const process = spawn()
    const events = partitionedOf(process.db)
    const old = bareOf(db)
    await old.put('1', usage(1, 1, 'first'))
    await refsOf(db).put('1', usage(1, 1, 'second'))
    assert.deepEqual((await db.json<{ indexes: unknown }>().get('events/_ix/definition'))?.indexes, [])
    await assert.rejects(events.total('all'), NOT_READY)
    const all = new Collection(process.db, 'events', { partitionBy, totals: { all: TOTALS.all } })
    let count = 2
    await process.interleaveEverywhere(
      () => old.put('1', usage(1, 1, `t${count++}`)),
      async () => {
        await all.build()
        assert.equal((await old.total('all')).count, count)
        for (let i = 2; i < count; i++) await old.partition(`t${i}`).clear()
        count = 2
        assert.equal(await old.dropIndex('all'), true)
      },
    )
    assert.equal(await db.count({ prefix: 'events/' }), 5)
  },
)

collectionTest('a first write copies the current master', async ({ db, spawn }) => {
  const process = spawn()
  const old = bareOf(process.db)
  await old.build()
  await process.interleaveEverywhere(
    () => partitionedOf(db).build(),
    async () => {
      for (const name of ['time', 'daily', 'all']) await bareOf(db).dropIndex(name)
      await bareOf(db).clear()
      await old.put('1', usage(1, 1))
      await partitionedOf(db).build()
      assert.deepEqual(await partitionedOf(db).total('all'), sumOf([usage(1, 1)]))
    },
  )
})

collectionTest(
  'a master is ready at once only without partitions, and a copy only without keys',
  async ({ db, spawn }) => {
    const process = spawn()
    await bareOf(db).build()
    const events = partitionedOf(process.db)
    await process.interleave(
      'txn',
      () => bareOf(db).put('1', usage(1, 1)),
      () => events.build(),
    )
    assert.equal((await events.total('all')).count, 1)
    const late = events.partition('late')
    const restore = () => db.json().put(`${late.prefix}id/raw`, usage(1, 1, 'late'))
    await process.interleave('txn', restore, () => late.put('1', usage(1, 1, 'late')))
    await assert.rejects(late.total('all'), NOT_READY)
    assert.deepEqual((await events.rebuild()).unbuilt, [])
    assert.equal((await late.total('all')).count, 2)
  },
)

collectionTest('a slow pass does not revive a dropped index', async ({ db, spawn }) => {
  const process = spawn()
  await bareOf(db).put('1', usage(1, 1))
  const events = refsOf(process.db)
  const build = process.interleave(
    'txn',
    () => bareOf(db).dropIndex('ref'),
    () => events.build(),
    1,
  )
  await assert.rejects(build, { ...INVALID, message: /was dropped/ })
  await bareOf(db).putMany(['2', '3'].map((id) => [id, { tenant: 'acme', ref: 'same' }] as const))
  assert.doesNotMatch(JSON.stringify(await dump(db, 'events/p/')), /"name\\":\\"ref/)
  await assertClean(bareOf(db))
})

collectionTest('a build that fails in one partition says that others enforce the index', async ({ db }) => {
  await bareOf(db).putMany([
    ['1', { tenant: 'a', ref: 'r' }],
    ['1', { tenant: 'b', ref: 'r' }],
    ['2', { tenant: 'b', ref: 'r' }],
  ])
  const events = refsOf(db)
  await assert.rejects(events.build(), { ...TAKEN, message: /partition "b".*dropIndex\('ref'\)/ })
  await assert.rejects(bareOf(db).put('2', { tenant: 'a', ref: 'r' }), TAKEN)
  assert.partialDeepStrictEqual(await events.check(), {
    unbuilt: ['ref'],
    duplicates: [{ partition: 'b' }],
    divergedPartitions: [],
  })
  await events.partition('b').del('2')
  const progress: unknown[] = []
  await events.build({ onProgress: (step) => progress.push(step) })
  assert.deepEqual(
    progress,
    [1, 2].map((done) => ({ phase: 'partitions', index: 'ref', done, total: 2 })),
  )
  await assertClean(events)
})

collectionTest('an interrupted dropIndex is completed by the next one, or by build', async ({ db, spawn }) => {
  const process = spawn()
  for (const finish of [() => bareOf(db).dropIndex('ref'), () => bareOf(db).build()]) {
    await refsOf(db).build()
    await refsOf(db).put('1', { tenant: 'a', ref: 'r' })
    const controller = new AbortController()
    const drop = () => bareOf(process.db).dropIndex('ref', { signal: controller.signal })
    await assert.rejects(process.interleave('scan', () => controller.abort(), drop))
    await assert.rejects(bareOf(db).put('2', { tenant: 'a', ref: 'r' }), TAKEN)
    await finish()
    assert.equal(await db.count({ prefix: 'events/' }), 3)
    assert.doesNotMatch(JSON.stringify(await dump(db)), /generation/)
  }
})

collectionTest('check finds a copy that differs from the master, and rebuild corrects it', async ({ db }) => {
  await refsOf(db).put('1', { ...usage(1, 1), ref: 'r' })
  const events = partitionedOf(db)
  const { prefix } = events.partition('acme')
  const backup = await dump(db, prefix)
  await events.dropIndex('ref')
  await events.build()
  for (const [rows, repaired] of [
    [backup, events],
    [backup.slice(1), events.partition('acme')],
  ] as const) {
    await db.deleteRange({ prefix })
    for (const [key, value] of rows) await db.put(key, value)
    await assert.rejects(events.total('all'), NOT_READY)
    assert.deepEqual((await events.check()).divergedPartitions, ['acme'])
    assert.deepEqual((await repaired.rebuild()).unbuilt, [])
    assert.deepEqual(await events.total('all'), sumOf([usage(1, 1)]))
    await assertClean(events)
  }
})

collectionTest('clear deletes a copy only if the partition has no other key', async ({ db, spawn }) => {
  const process = spawn()
  const events = partitionedOf(db)
  await process.interleaveEverywhere(
    () => events.put('new', usage(1, 7)),
    async () => {
      await events.clear()
      await events.put('old', usage(1, 1))
      await partitionedOf(process.db).partition('acme').clear()
      assert.deepEqual(await events.total('all'), sumOf(await Array.fromAsync(events.scan(), ({ value }) => value)))
      await assertClean(events)
    },
  )
})

collectionTest('a total is not added up across partitions that define it differently', async ({ db }) => {
  const summing = (field: string) =>
    new Collection(db, 'events', { partitionBy, totals: { s: { by: [], sum: [field] } } })
  await summing('qty').put('1', { tenant: 'a', qty: 1, cents: 100 })
  const backup = await dump(db, 'events/p/')
  await summing('qty').clear()
  await summing('qty').dropIndex('s')
  await summing('cents').build()
  await summing('cents').put('1', { tenant: 'b', qty: 1, cents: 100 })
  for (const [key, value] of backup) await db.put(key, value)
  await assert.rejects(bareOf(db).total('s'), NOT_READY)
})

collectionTest('a call reads its query before the caller can change it', async ({ db }) => {
  for (const events of [
    refsOf(db).partition('acme'),
    new Collection<Usage, typeof REF>(db, 'plain', { indexes: REF }),
  ]) {
    await events.put('1', { tenant: 'acme', ref: 'a' })
    const where = { ref: 'a' }
    const calls = Promise.all([
      events.find('ref', where),
      events.list({ index: 'ref', where }),
      events.count({ index: 'ref', where }),
    ])
    where.ref = 'b'
    const [found, page, count] = await calls
    assert.deepEqual([found?.id, idsOf(page), count], ['1', ['1'], 1])
  }
})

collectionTest('a first write beside the clearing of its partition creates a ready copy', async ({ db, spawn }) => {
  const process = spawn()
  const other = partitionedOf(db)
  await other.build()
  const first = () => partitionedOf(process.db).put('2', usage(1, 1))
  const create = async (): Promise<void> => {
    await other.put('1', usage(1, 1))
    process.before('txn', () => other.clear())
  }
  await process.interleave('scan', create, first)
  assert.equal((await other.total('all')).count, 1)
})
