/** Many records at once: `putMany`, `migrate`, `scan`, and the requests that they and maintenance need. */
import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { z } from 'zod'
import { Catalog } from '../../../src/recipes/collection/definition.ts'
import { TextCollection } from '../../../src/recipes/collection/index.ts'
import { Collection, type Progress } from '../../../src/recipes/index.ts'
import {
  assertClean,
  collectionTest,
  entriesOf,
  INDEXES,
  INVALID,
  idsOf,
  numbered,
  TAKEN,
  type User,
  user,
} from './fixture.ts'

const pairs = (count: number, age = 30) => numbered(count).map((id) => [id, user(id, age)] as const)

collectionTest('putMany, scan and check need a few requests per thousand records', async ({ spawn }) => {
  const process = spawn()
  const { users } = process
  await users.build()
  const reports: Progress[] = []
  const insert = () => users.putMany(pairs(1_500), { onProgress: (each) => reports.push(each) })
  assert.equal(await process.roundTrips(insert), 5)
  assert.deepEqual(reports.at(-1), { phase: 'records', done: 1_500, total: 1_500 })
  assert.ok((await process.roundTrips(() => users.putMany(pairs(1_500, 31)))) <= 12)
  const scan = async () =>
    assert.deepEqual(
      (await Array.fromAsync(users.scan({ index: 'team' }))).map(({ id, value }) => [id, value]),
      pairs(1_500, 31),
    )
  assert.ok((await process.roundTrips(scan)) <= 12)
  assert.ok((await process.roundTrips(() => assertClean(users))) <= 60)
  assert.equal((await Array.fromAsync(users.scan({ limit: 60 }))).length, 60)
})

collectionTest('putMany writes in order, up to the record that stops it', async ({ db, users }) => {
  const swap = [
    ['a', user('x')],
    ['a', user('y')],
    ['b', user('x')],
    ['c', user('c')],
    ['d', user('y')],
    ['e', user('e')],
  ] as const
  await assert.rejects(users.putMany(swap), {
    ...TAKEN,
    details: { collection: 'users', index: 'email', ids: ['d', 'a'] },
  })
  assert.deepEqual(idsOf(await users.list({ index: 'email' })), ['c', 'b', 'a'])
  async function* records(): AsyncIterable<readonly [string, User]> {
    const reused = { age: 0 }
    for (const id of ['f', 'g']) yield [id, Object.assign(reused, { age: reused.age + 1 })]
    yield ['h', { age: Number.NaN }]
  }
  await assert.rejects(users.putMany(records(), { ttl: 500 }), { ...INVALID, message: /stopped at the record "h"/ })
  assert.deepEqual(await users.getMany(['f', 'g', 'h']), [{ age: 1 }, { age: 2 }, undefined])
  assert.ok((await db.getEntry('users/id/g'))?.expiresIn)
  for (const bad of [{ a: {} }, 'ab', [{ id: 'a' }], null]) await assert.rejects(users.putMany(bad as never), INVALID)
  await assertClean(users)
})

collectionTest('putMany needs a bounded number of reads per repeated id', async ({ db, users }) => {
  const ids = numbered(100).flatMap((id) => [id, id])
  const read = mock.method(Catalog.prototype, 'readRecords')
  await users.putMany(ids.map((id, age) => [id, user(id, age)] as const))
  read.mock.restore()
  assert.ok(read.mock.calls.flatMap((call) => call.arguments[0]).length < 5 * ids.length)
  assert.deepEqual([await users.get('u0099'), (await entriesOf(db)).length], [user('u0099', 199), 200])
})

collectionTest('putMany and scan take records that fill many requests', async ({ users }) => {
  const large = numbered(12).map((id) => [id, { ...user(id), note: 'é'.repeat(500_000) }] as const)
  assert.equal(await users.putMany(large), 12)
  assert.equal(await users.migrate((old) => ({ ...old, age: 1 })), 12)
  assert.equal(await users.count({ index: 'team', where: { team: 'red', age: 1 } }), 12)
})

collectionTest('a reader of text lets other work run between large records', async ({ db, users }) => {
  await users.putMany(numbered(4).map((id) => [id, { ...user(id), note: 'x'.repeat(200_000) }] as const))
  const texts = new TextCollection(db, 'users')
  const pause = mock.method(Catalog.prototype, 'pause')
  await texts.list({ index: 'team' })
  await texts.list({})
  await texts.count({ onInvalid: 'skip' })
  pause.mock.restore()
  assert.equal(pause.mock.callCount(), 9)
})

collectionTest('putMany and migrate lose no concurrent write', async ({ users, spawn }) => {
  const process = spawn()
  let note = ''
  const write = () =>
    users
      .update('u0001', (old) => ({ ...old, team: 'blue', note: `${note}x` }))
      .then((now) => {
        note = now?.note ?? note
      })
  await process.interleaveEverywhere(write, async () => {
    await users.clear()
    await process.users.putMany(pairs(3))
    await process.users.putMany(pairs(3, 31))
    await assertClean(users)
  })
  let age = 31
  await process.interleaveEverywhere(write, async () => {
    const before = (await users.get('u0001'))?.note
    const known = note
    age++
    assert.equal(await process.users.migrate((old) => ({ ...old, age })), 3)
    const now = await users.get('u0001')
    assert.deepEqual([now?.age, now?.note], [age, note === known ? before : note])
    await assertClean(users)
  })
})

collectionTest('migrate keeps TTLs, unknown fields and digits, and can be repeated', async ({ db }) => {
  const schema = z.object({ email: z.string(), team: z.string(), age: z.number() })
  const users = new Collection(db, 'users', { schema, indexes: INDEXES })
  await users.build()
  await db.put('users/id/a', '{"email":"a@x","age":1.0,"guild":369553424691494913}', { ttl: 500 })
  await users.put('b', { email: 'b@x', team: 'blue', age: 1 })
  const { revision } = (await db.getEntry('users/id/b')) ?? {}
  for (const changed of [1, 0])
    assert.equal(await users.migrate((old, id) => ({ ...old, team: old.team ?? id })), changed)
  const a = await db.text().getEntry('users/id/a')
  assert.equal(a?.value, '{"email":"a@x","age":1.0,"guild":369553424691494913,"team":"a"}')
  assert.ok(Number(a?.expiresIn) <= 500)
  assert.deepEqual(
    (await entriesOf(db)).map(({ id, ttl }) => [id, ttl !== undefined]),
    [
      ['a', true],
      ['b', false],
      ['a', true],
      ['b', false],
    ],
  )
  assert.equal((await db.getEntry('users/id/b'))?.revision, revision)
})

collectionTest('migrate names the record for which its function fails', async ({ users }) => {
  await users.putMany(pairs(3))
  const failures: readonly [(old: User) => unknown, RegExp][] = [
    [(old) => ({ ...old, age: Number(old.age) + 1 }), /its own result again/],
    [() => 'text', /whole record/],
    [async (old) => old, /synchronous/],
    [() => assert.fail('mistake'), /mistake/],
    [(old) => ({ ...old, team: [] }), /array/],
  ]
  for (const [change, message] of failures) {
    const migration = users.migrate((old: User, id) => (id === 'u0001' ? change(old) : undefined))
    await assert.rejects(migration, { ...INVALID, message, details: { collection: 'users', ids: ['u0001'] } })
  }
  assert.deepEqual(await users.get('u0001'), user('u0001'))
})

collectionTest('the writes of a transaction read ahead', async ({ spawn }) => {
  const process = spawn()
  const { db, users } = process
  await users.build()
  const all = (write: (id: string, tx: ReturnType<typeof inTx>) => Promise<unknown>) =>
    process.roundTrips(() => db.transact((tx) => Promise.all(numbered(250).map((id) => write(id, inTx(tx))))))
  const inTx = (tx: Parameters<Parameters<typeof db.transact>[0]>[0]) => users.in(tx)
  assert.equal(await all((id, each) => each.create(id, user(id))), 3)
  assert.equal(await all((id, each) => each.update(id, (old) => ({ ...old, age: 1 }))), 4)
  assert.equal(await all((id, each) => each.del(id)), 3)
  const inTurn = () =>
    db.transact(async (tx) => {
      for (const id of numbered(10)) await users.in(tx).create(id, user(id))
    })
  assert.equal(await process.roundTrips(inTurn), 11)
  await assertClean(users)
})

collectionTest('reading ahead costs a transaction no reads for creates that fail', async ({ db, users }) => {
  await users.putMany(pairs(900))
  for (const isConcurrent of [true, false])
    await db.transact(async (tx) => {
      const create = (id: string) =>
        assert.rejects(users.in(tx).create(id, user(`new ${id}`)), { reason: 'record-exists' })
      if (isConcurrent) await Promise.all(numbered(900).map(create))
      else for (const id of numbered(600)) await create(id)
    })
})

collectionTest('a scan in a transaction can write as it goes', async ({ db, users }) => {
  await users.putMany(pairs(60))
  await db.transact(async (tx) => {
    for await (const { id } of users.in(tx).scan({ index: 'team' })) await users.in(tx).del(id)
    assert.equal(await users.in(tx).count(), 0)
  })
  assert.equal(await users.count(), 0)
})
