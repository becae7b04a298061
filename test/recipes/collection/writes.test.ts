/** Writes of a collection, alone and in transactions: unique values, TTLs, schemas and round trips. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { LIMITS } from '../../../src/base/index.ts'
import type { Client, Tx, TxView } from '../../../src/client/index.ts'
import { Collection, type CollectionTx, Queue } from '../../../src/recipes/index.ts'
import { onlyShard } from '../../support/cluster/admin.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import {
  assertClean,
  collectionTest,
  dump,
  entriesOf,
  type INDEXES,
  INVALID,
  idsOf,
  numbered,
  putRaw,
  TAKEN,
  type User,
  type Users,
  user,
  usersOf,
} from './fixture.ts'

type Writer = Pick<CollectionTx<User, typeof INDEXES>, 'create' | 'put' | 'update' | 'del'>

/** A write alone predicts its conditions, and one in a transaction reads them, so each rule is tested in both. */
function writeTest(name: string, run: (writer: Writer, users: Users, db: Client) => Promise<void>): void {
  collectionTest(`${name}, alone`, ({ db, users }) => run(users, users, db))
  collectionTest(`${name}, in transactions`, ({ db, users }) => {
    const writer: Writer = {
      create: (...args) => db.transact((tx) => users.in(tx).create(...args)),
      put: (...args) => db.transact((tx) => users.in(tx).put(...args)),
      update: (...args) => db.transact((tx) => users.in(tx).update(...args)),
      del: (...args) => db.transact((tx) => users.in(tx).del(...args)),
    }
    return run(writer, users, db)
  })
}

/** Asserts the TTL of a user and of both entries. Cluster time is known only within bounds, hence the tolerance. */
async function assertTtl(db: Client, id: string, seconds: number | undefined): Promise<void> {
  const record = (await db.getEntry(`users/id/${id}`))?.expiresIn
  const entries = (await entriesOf(db)).filter((entry) => entry.id === id).map(({ ttl }) => ttl)
  const near = (actual: number | undefined, expected: number) =>
    actual !== undefined && Math.abs(actual - expected) <= 5 ? expected : actual
  if (seconds === undefined) assert.deepEqual([record, ...entries], [undefined, undefined, undefined])
  else
    assert.deepEqual(
      [near(record, seconds), ...entries.map((ttl) => near(ttl, seconds + 60))],
      [seconds, seconds + 60, seconds + 60],
    )
}

writeTest('records are created, replaced, updated and deleted with their entries', async (writer, users, db) => {
  await writer.create('a', user('a'))
  await writer.put('b', user('b', 20))
  await writer.put('b', user('c', 40))
  assert.deepEqual(await writer.update('a', (old) => ({ ...old, age: 50 })), user('a', 50))
  assert.equal(await writer.update('none', () => assert.fail('there is no record')), undefined)
  assert.deepEqual(await users.getMany(['b', 'none', 'a', 'b']), [
    user('c', 40),
    undefined,
    user('a', 50),
    user('c', 40),
  ])
  assert.deepEqual(await db.json().get('users/id/a'), user('a', 50))
  assert.deepEqual(
    (await entriesOf(db)).map(({ id }) => id),
    ['a', 'b', 'b', 'a'],
  )
  assert.deepEqual([await writer.del('a'), await writer.del('a'), await writer.del('b')], [true, false, true])
  assert.deepEqual([await users.get('a'), await entriesOf(db)], [undefined, []])
})

writeTest('of 50 concurrent claims of a unique value, exactly one succeeds', async (writer, users, db) => {
  const ids = numbered(50)
  for (const id of ids.slice(0, 20)) await writer.create(id, user(id))
  const claim = (id: string, i: number): Promise<unknown> =>
    i < 10
      ? writer.update(id, () => user('one'))
      : i < 35
        ? writer.put(id, user('one'))
        : writer.create(id, user('one'))
  const results = await Promise.allSettled(ids.map(claim))
  const winners = ids.filter((_, i) => results[i]?.status === 'fulfilled')
  assert.equal(winners.length, 1)
  for (const result of results) {
    if (result.status === 'fulfilled') continue
    const details = { collection: 'users', index: 'email', ids: winners }
    await assert.rejects(Promise.reject(result.reason), { ...TAKEN, details, message: /index email/ })
  }
  assert.equal((await users.find('email', { email: 'one@x' }))?.id, winners[0])
  assert.equal((await dump(db, 'users/id/')).filter(([, value]) => value.includes('one@x')).length, 1)
  await assertClean(users)
})

writeTest('concurrent creations of one id have one winner, and updates lose nothing', async (writer, users) => {
  const results = await Promise.allSettled(numbered(10).map((email) => writer.create('a', user(email, 0))))
  const reasons = results.flatMap((result) => (result.status === 'rejected' ? [result.reason.reason] : []))
  assert.deepEqual(reasons, Array(9).fill('record-exists'))
  await Promise.all(numbered(20).map(() => writer.update('a', (old) => ({ ...old, age: Number(old.age) + 1 }))))
  assert.equal((await users.get('a'))?.age, 20)
  await assertClean(users)
})

writeTest('a record never collides with itself, and frees the values that it gives up', async (writer, users) => {
  await writer.create('a', user('one'))
  await writer.put('a', user('one', 31))
  await writer.update('a', (old) => old, { ttl: 600 })
  await writer.put('a', user('two'))
  await writer.create('b', user('one'))
  await writer.del('a')
  await writer.update('b', () => user('two'))
  await writer.put('b', { email: null })
  await writer.create('c', user('two'))
  await writer.create('d', { email: null })
  await writer.create('e', {})
  assert.deepEqual(idsOf(await users.list({ index: 'email' })), ['c'])
  await assertClean(users)
})

writeTest('a failed write changes nothing', async (writer, _, db) => {
  await writer.create('a', user('a'))
  await writer.create('b', user('b'))
  const before = await dump(db)
  const long = 'x'.repeat(LIMITS.keyBytesMax)
  const failures: [() => Promise<unknown>, object][] = [
    [() => writer.create('a', user('c')), { code: 'PRECONDITION_FAILED', reason: 'record-exists' }],
    [() => writer.create('c', user('a')), TAKEN],
    [() => writer.put('b', user('a', 1)), TAKEN],
    [() => writer.update('b', () => user('a', 1)), TAKEN],
    [() => writer.update('b', () => JSON.parse('{')), SyntaxError],
    [() => writer.update('b', (async () => user('c')) as never), INVALID],
    [() => writer.update('b', user('c') as never), INVALID],
    [() => writer.update('b', () => undefined as never), INVALID],
    [() => writer.put('b', undefined as never), INVALID],
    [() => writer.put('b', { ...user('c'), team: ['red'] as never }), { ...INVALID, message: /field team/ }],
    [() => writer.put('b', { email: {} as never }), { ...INVALID, message: /field email/ }],
    [() => writer.put('b', { ...user('c'), team: long }), { code: 'KEY_TOO_LARGE', message: /index team/ }],
    [() => writer.put('b', { ...user('c'), note: 'x'.repeat(LIMITS.valueBytesMax) }), { code: 'VALUE_TOO_LARGE' }],
    [() => writer.put(long, {}), { code: 'KEY_TOO_LARGE' }],
    ...[0, -1, 1.5, '5', null].map((ttl) => [() => writer.put('b', user('c'), { ttl } as never), INVALID] as never),
    ...['', '\ud800', 7, undefined].map((id) => [() => writer.put(id as never, user('c')), INVALID] as never),
    [() => writer.put('b', user('c'), { ifAbsent: true } as never), INVALID],
    [() => writer.put('b', user('c'), null as never), INVALID],
  ]
  for (const [write, error] of failures) await assert.rejects(write(), error, String(write))
  assert.deepEqual(await dump(db), before)
})

writeTest('a stale unique entry is taken over', async (writer, users, db) => {
  for (const id of ['deleted', 'changed', 'garbled']) await writer.create(id, user(id))
  await db.del('users/id/deleted')
  await putRaw(db, [['changed', {}]])
  await db.put('users/id/garbled', 'not JSON')
  for (const id of ['deleted', 'changed', 'garbled']) {
    await writer.create(`new ${id}`, user(id))
    assert.equal((await users.find('email', { email: `${id}@x` }))?.id, `new ${id}`)
  }
})

writeTest("a duplicate can be changed, and leaves the other record's entry alone", async (writer, users, db) => {
  await writer.create('holder', user('one'))
  const duplicates = ['kept', 'moved', 'deleted']
  await putRaw(
    db,
    duplicates.map((id) => [id, user('one')]),
  )
  await writer.update('kept', (old) => ({ ...old, age: 1 }))
  await writer.update('kept', (old) => ({ ...old, age: 2 }), { ttl: 600 })
  await writer.put('moved', user('two'))
  await writer.del('deleted')
  assert.deepEqual(
    (await entriesOf(db, 'email')).map(({ id, ttl }) => [id, ttl]),
    [
      ['holder', undefined],
      ['moved', undefined],
    ],
  )
  assert.equal((await users.get('kept'))?.age, 2)
})

writeTest('an index does not reject a write that leaves its fields unchanged', async (writer, users, db) => {
  await writer.create('a', user('a'))
  await putRaw(db, [['b', { email: ['b@x'], team: 'x'.repeat(LIMITS.keyBytesMax), age: 1 }]])
  assert.equal((await writer.update('b', (old) => ({ ...old, note: 'kept' })))?.note, 'kept')
  await assert.rejects(
    writer.update('b', (old) => ({ ...old, age: 2 })),
    { code: 'KEY_TOO_LARGE' },
  )
  await writer.put('b', user('b'))
  await assertClean(users)
})

writeTest("all entries get the record's remaining TTL plus a minute, or none", async (writer, _, db) => {
  await writer.create('a', user('a'), { ttl: 100 })
  await assertTtl(db, 'a', 100)
  await writer.put('a', user('a'), { ttl: 1_000 })
  await assertTtl(db, 'a', 1_000)
  await sleep(20_000)
  await writer.update('a', (old) => ({ ...old, age: 1 }))
  await assertTtl(db, 'a', 980)
  await writer.update('a', () => user('b', 1))
  await assertTtl(db, 'a', 980)
  await writer.put('a', user('b', 1))
  await assertTtl(db, 'a', undefined)
  await writer.update('a', (old) => old, { ttl: 500 })
  await assertTtl(db, 'a', 500)
  await writer.put('a', user('a'), { ttl: LIMITS.ttlSecondsMax })
  assert.deepEqual(
    (await entriesOf(db)).map(({ ttl }) => ttl),
    [undefined, undefined],
  )
})

writeTest('an update leaves the entries that it does not change', async (writer, users, db) => {
  await writer.create('a', user('a'))
  const before = await dump(db, 'users/_ix/')
  await writer.update('a', (old) => ({ ...old, note: 'update' }))
  await users.put('a', user('a'))
  await users.putMany([
    ['a', user('a')],
    ['none', {}],
  ])
  await users.migrate((stored) => ({ ...stored, note: 'migrate' }))
  assert.deepEqual(await dump(db, 'users/_ix/'), before)
  await writer.update('a', (old) => ({ ...old, age: 1 }))
  assert.deepEqual((await dump(db, 'users/_ix/')).slice(0, -1), before.slice(0, -1))
  assert.deepEqual(idsOf(await users.list({ index: 'team', where: { team: 'red', age: 1 } })), ['a'])
})

writeTest('an update creates the unchanged entries of an index that is not ready', async (writer, _, db) => {
  await putRaw(db, [['a', user('a')]])
  await writer.update('a', (old) => ({ ...old, note: 'new' }))
  assert.deepEqual(
    (await entriesOf(db)).map(({ id }) => id),
    ['a', 'a'],
  )
})

writeTest('a put that corrects a rounded integer creates its entry', async (writer, users, db) => {
  await users.build()
  await db.put('users/id/b', '{"team":"red","age":9007199254740993}')
  await writer.put('b', { team: 'red', age: 2 ** 53 })
  assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['b'])
})

test('an update of other fields adds no log entry in the shard of an index', () =>
  TestCluster.with({ stores: 1, placement: { schedulers: [] } }, async (cluster) => {
    const db = cluster.client
    const [, shard] = await cluster.split(await onlyShard(cluster), 'users/_ix/e/', 'users/id/')
    await cluster.settle(3)
    const users = usersOf(db)
    await users.create('a', user('a'))
    const logEntriesOf = async (write: () => Promise<unknown>): Promise<number> => {
      const applied = async (): Promise<number> => {
        await sleep(100)
        return cluster.runningStores()[0]?.replicas.get(shard?.id ?? 0)?.appliedIndex ?? assert.fail()
      }
      const before = await applied()
      await write()
      return (await applied()) - before
    }
    const noted = (old: User): User => ({ ...old, note: `${old.note}!` })
    assert.equal(await logEntriesOf(() => users.update('a', noted)), 0)
    assert.equal(await logEntriesOf(() => db.transact((tx) => users.in(tx).update('a', noted))), 0)
    assert.equal(await logEntriesOf(() => users.update('a', () => user('a', 1))), 2)
  }))

collectionTest(
  'an expired record leaves its lists at once, frees its values, and finally leaves no key',
  async ({ db, users }) => {
    for (const id of ['a', 'b']) await users.create(id, user(id), { ttl: 2 })
    await sleep(10_000)
    assert.equal((await entriesOf(db)).length, 4)
    assert.deepEqual(await users.list({ index: 'team' }), { items: [] })
    assert.equal(await users.find('email', { email: 'a@x' }), undefined)
    await assertClean(users)
    await users.create('c', user('a'))
    await sleep(65_000)
    assert.deepEqual(
      (await entriesOf(db)).map(({ id }) => id),
      ['c', 'c'],
    )
  },
)

collectionTest(
  'a stale entry is not taken over from a record that regains its value meanwhile',
  async ({ db, users, spawn }) => {
    await users.create('a', user('one'))
    await db.del('users/id/a')
    const other = spawn()
    await other.users.build()
    const claim = () => other.db.transact((tx) => other.users.in(tx).create('b', user('one')))
    await assert.rejects(
      other.interleave('txn', () => putRaw(db, [['a', user('one')]]), claim),
      TAKEN,
    )
    assert.equal((await users.find('email', { email: 'one@x' }))?.id, 'a')
  },
)

collectionTest('a write does not delete an entry that another record takes meanwhile', async ({ db, users, spawn }) => {
  const other = spawn()
  await other.users.build()
  await putRaw(db, [['a', user('one')]])
  await other.interleave(
    'txn',
    () => users.create('b', user('one')),
    () => other.users.del('a'),
  )
  assert.equal((await users.find('email', { email: 'one@x' }))?.id, 'b')
})

collectionTest('a put removes the entries of a version that was written meanwhile', async ({ users, spawn }) => {
  const other = spawn()
  await other.users.build()
  for (const id of ['b', 'c'])
    await other.interleave(
      'txn',
      () => users.put('a', user(`lost ${id}`, 1)),
      () => other.users.put('a', user(id)),
    )
  assert.deepEqual(await users.get('a'), user('c'))
  await assertClean(users)
})

collectionTest(
  'with a known definition, create takes one round trip, and an update or a page two',
  async ({ spawn }) => {
    const process = spawn()
    const { users, db } = process
    await users.create('first', user('first'))
    const calls = {
      create: () => users.create('a', user('a')),
      get: () => users.get('a'),
      update: () => users.update('a', (old) => ({ ...old, age: 1 })),
      put: () => users.put('a', user('a', 2)),
      page: () => users.list({ index: 'team', limit: 1 }),
      pageOfIds: () => users.list({ limit: 1 }),
      find: () => users.find('email', { email: 'a@x' }),
      changeOfUniqueValue: () => users.update('a', () => user('b')),
      del: () => users.del('a'),
      createInTransaction: () => db.transact((tx) => users.in(tx).create('a', { team: 'red', age: 1 })),
    }
    const counts: Record<string, number> = {}
    for (const [name, call] of Object.entries(calls)) counts[name] = await process.roundTrips(call)
    assert.deepEqual(counts, {
      create: 1,
      get: 1,
      update: 2,
      put: 2,
      page: 1,
      pageOfIds: 1,
      find: 1,
      changeOfUniqueValue: 3,
      del: 3,
      createInTransaction: 2,
    })
  },
)

collectionTest('a write with ifHolding requires the lock, and an aborted one has no effect', async ({ db, users }) => {
  const lock = await db.lock('lock', { ttl: 600 })
  await users.create('a', user('a'), { ifHolding: lock })
  await db.del('lock')
  await assert.rejects(users.put('a', user('b'), { ifHolding: lock }), { code: 'PRECONDITION_FAILED' })
  await assert.rejects(users.del('a', { ifHolding: lock }), { code: 'PRECONDITION_FAILED' })
  await assert.rejects(users.create('b', user('b'), { signal: AbortSignal.abort() }), { code: 'ABORTED' })
  assert.deepEqual((await users.list()).items, [{ id: 'a', value: user('a') }])
})

collectionTest('a schema checks writes and reads, and entries follow the stored JSON', async ({ db }) => {
  const schema = z.object({ email: z.string(), at: z.coerce.date<Date>(), team: z.string().default('none') })
  const indexes = {
    email: { fields: ['email'], unique: true },
    time: { fields: ['at'] },
    team: { fields: ['team'] },
  } as const
  const users = new Collection(db, 'users', { schema, indexes })
  const value = { email: 'ada@x', at: new Date(0), team: 'none' }
  await users.create('a', { email: 'ada@x', at: new Date(0) })
  await assert.rejects(users.put('a', { email: 7 } as never), INVALID)
  await assert.rejects(
    users.update('a', () => ({}) as never),
    INVALID,
  )
  assert.deepEqual(await users.find('email', { email: 'ada@x' }), { id: 'a', value })
  assert.deepEqual((await users.list({ index: 'time', where: { at: new Date(0) } })).items, [{ id: 'a', value }])
  assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['a'])
  assert.deepEqual(await users.update('a', (old) => old), value)
  assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['a'])
  await putRaw(db, [['a', { email: 'ada@x', at: 'never' }]])
  const reads = [() => users.get('a'), () => users.list(), () => users.find('email', { email: 'ada@x' })]
  for (const read of reads) await assert.rejects(read(), { code: 'INVALID_VALUE' })
  assert.equal(await users.del('a'), true)
  assert.deepEqual(await entriesOf(db, 'email'), [])
})

collectionTest('a write stores the value as it was at the call', async ({ db, users }) => {
  const value = { email: 'a@x' }
  const first = users.put('a', value)
  value.email = 'b@x'
  await first
  await db.transact(async (tx) => {
    const second = users.in(tx).put('b', value)
    value.email = 'c@x'
    await second
  })
  assert.deepEqual(await users.getMany(['a', 'b']), [{ email: 'a@x' }, { email: 'b@x' }])
})

collectionTest('a transaction takes the values that it has freed, and reads its own writes', async ({ db, users }) => {
  for (const id of ['a', 'b', 'c']) await users.create(id, user(id))
  await db.transact(async (tx) => {
    const own = users.in(tx)
    await own.put('a', user('spare'))
    await own.put('b', user('a', 1))
    await own.put('a', user('b', 2))
    await own.del('c')
    await own.create('d', user('c', 3))
    assert.deepEqual(idsOf(await own.list({ index: 'email' })), ['b', 'a', 'd'])
    assert.deepEqual(idsOf(await own.list({ index: 'team', reverse: true, limit: 2 })), ['d', 'a'])
    assert.deepEqual(idsOf(await own.list()), ['a', 'b', 'd'])
    assert.deepEqual(await own.find('email', { email: 'c@x' }), { id: 'd', value: user('c', 3) })
    assert.deepEqual(await own.getMany(['c', 'a']), [undefined, user('b', 2)])
    assert.deepEqual(await users.get('a'), user('a'))
  })
  assert.deepEqual(idsOf(await users.list({ index: 'email' })), ['b', 'a', 'd'])
  await assertClean(users)
})

collectionTest('a rejected call buffers nothing, so the transaction can go on', async ({ db, users }) => {
  for (const id of ['a', 'b']) await users.create(id, user(id))
  await db.transact(async (tx) => {
    const own = users.in(tx)
    await assert.rejects(own.put('b', user('a', 1)), TAKEN)
    await assert.rejects(own.put('b', { email: 'new@x', team: [] as never }), INVALID)
    await assert.rejects(own.put('b', user('new'), { ttl: 0 }), INVALID)
    await assert.rejects(own.put('b', { note: 'x'.repeat(LIMITS.valueBytesMax) }), { code: 'VALUE_TOO_LARGE' })
    await own.create('c', user('c'))
  })
  assert.deepEqual(await users.getMany(['a', 'b', 'c']), [user('a'), user('b'), user('c')])
  await assertClean(users)
})

collectionTest('a transaction that exceeds its limit within a write commits nothing', async ({ db, users }) => {
  const run = async (tx: Tx): Promise<void> => {
    // This leaves room for the record, but not for its entries.
    for (const key of 'abcd') tx.put(key, new Uint8Array(LIMITS.batchBytesMax / 4 - 16))
    await users
      .in(tx)
      .create('a', user('a'))
      .catch(() => {})
    // The transaction is then within the limit again.
    tx.del('a')
  }
  await assert.rejects(db.transact(run), { code: 'BATCH_TOO_LARGE' })
  assert.equal(await db.count({ prefix: 'users/id/' }), 0)
})

collectionTest('calls on one transaction run in turn, also through several objects', async ({ db, users }) => {
  await users.create('a', user('a', 0))
  const older = (old: User): User => ({ ...old, age: Number(old.age) + 1 })
  const results = await db.transact(async (tx) => {
    const calls = [
      users.in(tx).update('a', older),
      usersOf(db).in(tx.json()).update('a', older),
      users.in(tx).get('a'),
      users.in(tx).create('b', user('one')),
      usersOf(db).in(tx).create('c', user('one')),
      users.in(tx).list({ index: 'email' }).then(idsOf),
    ]
    return (await Promise.allSettled(calls)).map((it) => (it.status === 'rejected' ? it.reason.reason : it.value))
  })
  assert.deepEqual(results, [user('a', 1), user('a', 2), user('a', 2), undefined, 'unique-violation', ['a', 'b']])
  await db.transact(async (tx) => void users.in(tx).del('b'))
  assert.equal(await users.get('b'), undefined)
  await assertClean(users)
})

collectionTest('an update keeps the TTL that its own transaction has written', async ({ db, users }) => {
  await users.create('a', user('a'), { ttl: 100 })
  await users.create('b', user('b'), { ttl: 100 })
  // These are the same keys.
  const alias = new Collection<User>(db.namespace('us'), 'ers')
  await db.transact(async (tx) => {
    await users.in(tx).put('a', user('a'), { ttl: 1_000 })
    await users.in(tx).update('a', () => user('c', 1))
    await users.in(tx).put('b', user('b'))
    await alias.in(tx).update('b', () => user('d', 1))
  })
  await assertTtl(db, 'a', 1_000)
  await assertTtl(db, 'b', undefined)
})

collectionTest(
  'the first write can follow a read in its transaction, and commits with a job or not at all',
  async ({ db, users }) => {
    const jobs = new Queue(db, 'users')
    const signUp = (id: string): Promise<void> =>
      db.transact(async (tx) => {
        jobs.pushIn(tx, id)
        await users.in(tx).find('email', { email: 'one@x' })
        await users.in(tx).create(id, user('one'))
      })
    await signUp('a')
    await assert.rejects(signUp('b'), TAKEN)
    assert.deepEqual([idsOf(await users.list({ index: 'team' })), (await jobs.counts()).waiting], [['a'], 1])
    await assertClean(users)
  },
)

collectionTest('in addresses the same keys from any enclosing namespace or view', async ({ db }) => {
  const shop = db.namespace('eu/').namespace('shop/')
  const users = usersOf(shop)
  const ids = numbered(6)
  const create = (source: Tx | TxView<unknown, never>, i: number): Promise<void> =>
    users.in(source).create(String(ids[i]), user(String(ids[i])))
  await db.transact((tx) => create(tx, 0))
  await shop.transact((tx) => create(tx, 1))
  await db.namespace('e').transact((tx) => create(tx, 2))
  await db.transact((tx) => create(tx.namespace('eu/shop/users/'), 3))
  await db.json().transact((tx) => create(tx.namespace('eu/'), 4))
  await shop.transact((tx) => create(tx.text(), 5))
  assert.deepEqual(
    (await dump(db)).filter(([key]) => !key.startsWith('eu/shop/users/')),
    [],
  )
  await using whole = await db.snapshot()
  await using part = await shop.snapshot({ prefix: 'users/' })
  await users.clear()
  for (const source of [whole, whole.json(), whole.namespace('eu/'), whole.text().namespace('eu/shop/'), part])
    assert.deepEqual(idsOf(await users.in(source).list({ index: 'team' })), ids)
  assert.deepEqual(await usersOf(db).list({ index: 'team' }), { items: [] })
})

collectionTest('in rejects other sources', async ({ db, users, spawn }) => {
  await users.create('a', user('a'))
  const other = spawn().db
  await using foreign = await other.snapshot()
  await using own = await db.snapshot()
  for (const source of [db, db.json(), {}, null, undefined, 'tx', foreign, own.namespace('other/')])
    assert.throws(() => users.in(source as never), INVALID)
  await other.transact(async (tx) => assert.throws(() => users.in(tx), INVALID))
  await db.transact(async (tx) => {
    for (const prefix of ['other/', 'users/id/']) assert.throws(() => users.in(tx.namespace(prefix)), INVALID)
  })
  const ended = await db.transact(async (tx) => users.in(tx))
  await assert.rejects(ended.put('b', user('b')), INVALID)
  await using narrow = await db.snapshot({ prefix: 'users/id/' })
  await assert.rejects(users.in(narrow).list({ index: 'team' }), INVALID)
})

collectionTest('the constructor rejects malformed names and indexes', async ({ db }) => {
  for (const client of [db.json(), {}, undefined]) assert.throws(() => new Collection(client as never, 'a'), INVALID)
  for (const name of ['', 'a/b', 'a/', 7, '\ud800']) assert.throws(() => new Collection(db, name as never), INVALID)
  const indexes = [
    null,
    [],
    { a: ['a'] },
    { a: null },
    { a: {} },
    { 'a/b': { fields: ['a'] } },
    { a: { fields: ['a'], unique: 1 } },
    { a: { fields: ['a'], sparse: true } },
    ...['a', [], [7], [''], ['a..b'], ['a', 'a']].map((fields) => ({ a: { fields } })),
  ]
  for (const options of [null, { index: {} }, { schema: {} }, ...indexes.map((each) => ({ indexes: each }))])
    assert.throws(() => new Collection(db, 'a', options as never), INVALID, JSON.stringify(options))
})

collectionTest('watch yields the changes of records by id, and nothing else', async ({ db }) => {
  const users = usersOf(db.namespace('shop/'))
  await users.create('a/1', user('a'))
  const watches = [users.watch({ initial: true, previous: true }), users.watch({ id: 'b' })]
  const changes = watches.map(async (watch) => {
    const seen = []
    for await (const event of watch) {
      if (event.type !== 'put' && event.type !== 'delete') continue
      assert(!('key' in event))
      seen.push([event.id, event.type === 'put' ? event.value.age : event.expired, event.previous?.age])
      if (event.type === 'delete' && event.expired) break
    }
    return seen
  })
  await sleep(1_000)
  await users.put('a/1', user('a', 31))
  await users.del('a/1')
  await users.create('b', user('b', 5), { ttl: 1 })
  assert.deepEqual(await Promise.all(changes), [
    [
      ['a/1', 30, undefined],
      ['a/1', 31, 30],
      ['a/1', undefined, 31],
      ['b', 5, undefined],
      ['b', true, 5],
    ],
    [
      ['b', 5, undefined],
      ['b', true, undefined],
    ],
  ])
  await assert.rejects(users.watch({ prefix: 'a' } as never).next(), INVALID)
})
