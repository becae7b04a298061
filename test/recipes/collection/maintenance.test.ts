/** The life cycle of indexes: rolling deploys, builds, checks, repairs and removal. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import type { Client } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/index.ts'
import { Collection, type Progress } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import {
  assertClean,
  collectionTest,
  dump,
  EMAIL,
  entriesOf,
  findingsOf,
  INVALID,
  idsOf,
  NO_FINDINGS,
  NOT_READY,
  numbered,
  putRaw,
  TAKEN,
  TEAM,
  type User,
  user,
  usersOf,
} from './fixture.ts'

/** More than two batches of a build. */
const MANY = numbered(1_100)

const withoutIndexes = (db: Client) => new Collection<User>(db, 'users')
const withEmail = (db: Client) => new Collection<User, typeof EMAIL>(db, 'users', { indexes: EMAIL })
const withTeam = (db: Client) => new Collection<User, typeof TEAM>(db, 'users', { indexes: TEAM })
const importUsers = (db: Client, ids: readonly string[]) =>
  putRaw(
    db,
    ids.map((id) => [id, user(id)]),
  )

collectionTest('an index of existing records must be built before it is queried', async ({ db, users }) => {
  await importUsers(db, ['a'])
  const error = { ...NOT_READY, message: /build\(\)/ }
  await assert.rejects(users.list({ index: 'team' }), error)
  await users.create('b', user('b'))
  await assert.rejects(users.list({ index: 'team' }), error)
  await assert.rejects(users.find('email', { email: 'b@x' }), error)
  await assert.rejects(
    db.transact((tx) => users.in(tx).list({ index: 'team' })),
    error,
  )
  assert.deepEqual(findingsOf(await users.check()), { ...NO_FINDINGS, unbuilt: ['email', 'team'] })
  await using before = await db.snapshot()
  await users.build()
  assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['a', 'b'])
  await assert.rejects(users.in(before).list({ index: 'team' }), error)
  assert.deepEqual(await users.check(), { records: 2, entries: 4, ...NO_FINDINGS })
  const built = await dump(db)
  await usersOf(db).build()
  assert.deepEqual(await dump(db), built)
})

collectionTest('the first write marks indexes ready only if there is still no record', async ({ db, spawn }) => {
  const first = spawn()
  await first.interleave(
    'txn',
    () => importUsers(db, ['a']),
    () => first.users.create('b', user('b')),
  )
  await assert.rejects(first.users.list({ index: 'team' }), NOT_READY)
})

collectionTest('processes that start at once register all of their indexes', async ({ db, users }) => {
  await Promise.all([
    withEmail(db).create('a', user('a')),
    withTeam(db).create('b', user('b')),
    withoutIndexes(db).put('c', user('c')),
  ])
  assert.deepEqual((await db.json<{ indexes: unknown[] }>().get('users/_ix/definition'))?.indexes.length, 2)
  await users.build()
  assert.deepEqual(await users.check(), { records: 3, entries: 6, ...NO_FINDINGS })
})

collectionTest('old code maintains and enforces the indexes that it does not declare', async ({ db, users }) => {
  const old = Array.from({ length: 6 }, () => withoutIndexes(db))
  for (const [i, each] of old.entries()) await each.put(`u${i}`, user(`u${i}`))
  await users.build()
  await old[0]?.create('new', user('new', 1))
  await old[1]?.put('u1', user('put', 2))
  await old[2]?.update('u2', () => user('updated', 3))
  await old[3]?.del('u3')
  await db.transact(async (tx) => old[4]?.in(tx).put('u4', user('in', 4)))
  await assert.rejects(async () => old[5]?.put('u5', user('u0')), TAKEN)
  await withoutIndexes(db).build()
  assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['new', 'u1', 'u2', 'u4', 'u0', 'u5'])
  assert.deepEqual(await withoutIndexes(db).check(), { records: 6, entries: 12, ...NO_FINDINGS })
})

collectionTest('a transaction is retried if an index is built before it commits', async ({ users, spawn }) => {
  const writer = spawn()
  const old = withoutIndexes(writer.db)
  await old.put('a', user('a'))
  await writer.interleave(
    'txn',
    () => users.build(),
    () => writer.db.transact((tx) => old.in(tx).put('b', user('b'))),
  )
  assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['a', 'b'])
})

collectionTest(
  'declaring a stored name with other fields is an error that says how to migrate',
  async ({ db, users }) => {
    await users.create('a', user('a'))
    const before = await dump(db)
    const error = { ...INVALID, message: /another name.*dropIndex\('team'\)/ }
    for (const team of [{ fields: ['team'] }, { fields: ['age', 'team'] }, { ...TEAM.team, unique: true }]) {
      const changed = new Collection(db, 'users', { indexes: { team } })
      await assert.rejects(changed.put('b', user('b')), error)
      await assert.rejects(
        db.transact((tx) => changed.in(tx).put('b', user('b'))),
        error,
      )
      await assert.rejects(changed.list({ index: 'team' }), error)
      await assert.rejects(changed.build(), error)
    }
    assert.deepEqual(await dump(db), before)
  },
)

collectionTest('a definition that is malformed or newer stops writes', async ({ db, users }) => {
  await users.create('a', user('a'))
  for (const definition of [
    '{',
    '{"format":1,"indexes":[{}],"dropped":[]}',
    '{"format":4,"indexes":[],"dropped":[]}',
  ]) {
    await db.put('users/_ix/definition', definition)
    await assert.rejects(users.put('a', user('b')), { code: 'INVALID_VALUE' })
    await assert.rejects(users.list({ index: 'team' }), { code: 'INVALID_VALUE' })
  }
  assert.deepEqual(await users.get('a'), user('a'))
})

collectionTest(
  'a build reports its progress, and another process resumes it after an interruption',
  async ({ db, spawn }) => {
    await importUsers(db, MANY)
    const first: Progress[] = []
    const stop = new AbortController()
    const onProgress = (progress: Progress): void => {
      first.push(progress)
      stop.abort()
    }
    await assert.rejects(withTeam(db).build({ signal: stop.signal, onProgress }), { code: 'ABORTED' })
    const done = first[0]?.done ?? 0
    assert.deepEqual(first, [{ phase: 'records', index: 'team', done, total: MANY.length }])
    const written = await dump(db, 'users/_ix/e/')
    assert(done > 0 && done < MANY.length && written.length === done)
    await assert.rejects(withTeam(db).list({ index: 'team' }), NOT_READY)
    const second: number[] = []
    await withTeam(spawn().db).build({ onProgress: (progress) => second.push(progress.done) })
    assert(
      second.every((each, i) => each > (second[i - 1] ?? done)),
      String(second),
    )
    assert.equal(second.at(-1), MANY.length)
    assert.deepEqual((await dump(db, 'users/_ix/e/')).slice(0, done), written)
    assert.deepEqual(await dump(db, 'users/_ix/build/'), [])
    await assertClean(withTeam(db))
  },
)

collectionTest(
  'several processes build at once beside old writers, and one of them dies',
  async ({ db, users, spawn }) => {
    await importUsers(db, MANY)
    const old = withoutIndexes(db)
    let isBuilt = false
    const writing = (async () => {
      for (let i = 0; !isBuilt; i++) {
        const id = String(MANY[(i * 371) % MANY.length])
        await (i % 3 === 0 ? old.del(id) : old.put(id, user(`${id}-${i}`, i)))
        await sleep(i)
      }
    })()
    const doomed = spawn()
    await new Promise((died) => {
      doomed
        .interleave(
          'txn',
          () => new Promise(() => died(undefined)),
          () => doomed.users.build(),
          2,
        )
        .catch(died)
    })
    await Promise.all(
      [spawn(), spawn()].map(async (builder) => {
        await builder.users.build()
        await builder.users.list({ index: 'team', limit: 1 })
      }),
    )
    isBuilt = true
    await writing
    await assertClean(users)
  },
)

collectionTest('a build continues after a transient error', async ({ db, spawn }) => {
  await importUsers(db, ['a', 'b'])
  const builder = spawn()
  const error = new FlotillaError({ code: 'TIMEOUT', message: 'no answer', outcome: 'unknown', retryable: false })
  await builder.interleave(
    'txn',
    () => Promise.reject(error),
    () => builder.users.build(),
    1,
  )
  await assertClean(builder.users)
})

collectionTest('a build does not index a version that is replaced before its batch commits', async ({ db, spawn }) => {
  await importUsers(db, ['a', 'b'])
  const builder = spawn()
  const team = withTeam(builder.db)
  await team.put('c', user('c'))
  await builder.interleave(
    'txn',
    () => withoutIndexes(db).put('a', user('a', 1)),
    () => team.build(),
  )
  await assertClean(team)
})

collectionTest('a build does not overwrite a value that is claimed before its batch commits', async ({ db, spawn }) => {
  await importUsers(db, ['a'])
  const builder = spawn()
  const email = withEmail(builder.db)
  await email.put('c', user('c'))
  const claim = () => withoutIndexes(db).create('0', user('a'))
  await assert.rejects(
    builder.interleave('txn', claim, () => email.build()),
    TAKEN,
  )
})

collectionTest(
  'duplicates stop a unique build with their ids, and leave the collection usable',
  async ({ db, users }) => {
    await importUsers(db, MANY.slice(0, 400))
    await putRaw(db, [
      ['u0001', user('u0000')],
      ['z', user('u0002')],
    ])
    for (const builder of [users, usersOf(db)]) {
      const error = await builder.build().then(
        () => assert.fail('the build must fail'),
        (reason) => reason,
      )
      assert.deepEqual([error.code, error.reason], [TAKEN.code, TAKEN.reason])
      assert.deepEqual([error.details.index, error.details.ids], ['email', ['u0000', 'u0001', 'u0002', 'z']])
      assert.match(error.message, /"u0000","u0001","u0002","z"/)
    }
    await assert.rejects(users.find('email', { email: 'u0003@x' }), NOT_READY)
    assert.deepEqual(idsOf(await users.list({ index: 'team', reverse: true, limit: 1 })), ['z'])
    assert.deepEqual((await users.rebuild()).unbuilt, ['email'])
    for (const id of ['u0000', 'u0001']) await users.update(id, (old) => ({ ...old, age: 1 }))
    await assert.rejects(users.create('new', user('u0003')), TAKEN)
    // The holder of one entry goes, and the other pair's second record changes.
    await users.del('u0000')
    await users.put('z', user('z'))
    await users.build()
    assert.equal((await users.find('email', { email: 'u0000@x' }))?.id, 'u0001')
    await assertClean(users)
  },
)

collectionTest('a record that cannot be indexed stops the build with its id', async ({ db, users }) => {
  await putRaw(db, [
    ['a', user('a')],
    ['b', { team: ['red'], age: 1 }],
  ])
  const error = await users.build().then(
    () => assert.fail('the build must fail'),
    (reason) => reason,
  )
  assert.deepEqual([error.code, error.reason, error.details.ids], ['PRECONDITION_FAILED', 'invalid-record', ['b']])
  assert.deepEqual(
    (await users.check()).invalid.map(({ index, id }) => [index, id]),
    [['team', 'b']],
  )
  await users.put('b', user('b'))
  await users.build()
  await assertClean(users)
})

collectionTest(
  "build and rebuild give entries their record's remaining TTL plus a minute, or none",
  async ({ db, users }) => {
    const minutes = async () => (await entriesOf(db)).map(({ id, ttl }) => [id, ttl && Math.round(ttl / 60)])
    await withoutIndexes(db).put('a', user('a'), { ttl: 600 })
    await withoutIndexes(db).put('b', user('b'))
    await users.build()
    assert.deepEqual(await minutes(), [
      ['a', 11],
      ['b', undefined],
      ['a', 11],
      ['b', undefined],
    ])
    await importUsers(db, ['a'])
    await db.touch('users/id/b', { ttl: 6_000 })
    await users.rebuild()
    assert.deepEqual(await minutes(), [
      ['a', undefined],
      ['b', 101],
      ['a', undefined],
      ['b', 101],
    ])
  },
)

collectionTest(
  'check counts what raw writes broke, and rebuild repairs it from the stored definition',
  async ({ db, users }) => {
    for (const id of ['a', 'b', 'c', 'd']) await users.create(id, user(id))
    await db.del('users/id/a')
    // The records b and c exchange their values, e is new, and f duplicates d.
    await putRaw(db, [
      ['b', user('c')],
      ['c', user('b')],
      ['e', user('e')],
      ['f', user('d')],
    ])
    const broken = await dump(db)
    const operator = withoutIndexes(db)
    const phases = new Map<string, number[]>()
    const result = await operator.check({ onProgress: ({ phase, done, total }) => phases.set(phase, [done, total]) })
    const duplicates = [{ index: 'email', ids: ['d', 'f'] }]
    assert.deepEqual(result, { ...NO_FINDINGS, records: 5, entries: 8, missing: 5, extra: 4, duplicates })
    assert.deepEqual(
      [...phases],
      [
        ['records', [5, 5]],
        ['entries', [8, 8]],
      ],
    )
    assert.deepEqual(await dump(db), broken)
    assert.equal((await operator.rebuild()).missing, 5)
    assert.deepEqual(findingsOf(await users.check()), { ...NO_FINDINGS, duplicates })
    assert.deepEqual(idsOf(await users.list({ index: 'email' })), ['c', 'b', 'd', 'e'])
    assert.deepEqual(
      await dump(db, 'users/id/'),
      broken.filter(([key]) => key.startsWith('users/id/')),
    )
  },
)

collectionTest('check finds duplicates of which none has an entry', async ({ db, users }) => {
  await users.build()
  await importUsers(db, MANY.slice(0, 300))
  await putRaw(db, [['z', user('u0000')]])
  assert.deepEqual((await users.check()).duplicates, [{ index: 'email', ids: ['u0000', 'z'] }])
})

collectionTest('check reports nothing for a record that changes between its reads', async ({ users, spawn }) => {
  const operator = spawn()
  await operator.interleaveEverywhere(
    () => users.put('a', user('changed', 1)),
    async () => {
      await users.put('a', user('a'))
      await assertClean(operator.users)
    },
  )
})

for (const call of ['check', 'rebuild'] as const)
  collectionTest(
    `${call} finds the missing entries of a record that is updated meanwhile`,
    async ({ db, users, spawn }) => {
      const operator = spawn()
      await users.build()
      for (const ids of [['a'], ['a', 'b']]) {
        await users.clear()
        await importUsers(db, ids)
        const update = () => users.update('a', (old) => ({ ...old, note: 'new' }))
        const { missing } = await operator.interleave('txn', update, () => withoutIndexes(operator.db)[call]())
        assert.equal(missing, 2 * ids.length)
        assert.deepEqual(idsOf(await users.list({ index: 'team' })), call === 'rebuild' ? ids : [])
      }
    },
  )

collectionTest('rebuild writes no entry that a record has given up meanwhile', async ({ db, users, spawn }) => {
  const operator = spawn()
  await users.build()
  await importUsers(db, ['a'])
  const update = () => users.update('a', (old) => ({ ...old, age: 1 }))
  const result = await operator.interleave('txn', update, () => withoutIndexes(operator.db).rebuild())
  assert.deepEqual(result, { ...NO_FINDINGS, records: 1, entries: 2, missing: 1 })
})

collectionTest('rebuild gives a missing entry no TTL that its record has lost meanwhile', async ({ db, spawn }) => {
  const operator = spawn()
  const team = withTeam(db)
  await team.build()
  await db.json().put('users/id/a', user('a'), { ttl: 10 })
  const put = () => team.put('a', user('a'))
  assert.equal((await operator.interleave('txn', put, () => withoutIndexes(operator.db).rebuild())).missing, 0)
  assert.deepEqual(
    (await entriesOf(db)).map(({ ttl }) => ttl),
    [undefined],
  )
})

collectionTest('rebuild writes no entry of an index that is dropped meanwhile', async ({ db, users, spawn }) => {
  const operator = spawn()
  await withTeam(db).build()
  await importUsers(db, ['a'])
  const drop = () => users.dropIndex('team')
  const result = await operator.interleave('txn', drop, () => withoutIndexes(operator.db).rebuild())
  assert.deepEqual(result, { ...NO_FINDINGS, records: 1, entries: 0 })
})

collectionTest('rebuild keeps an extra entry that a writer takes over meanwhile', async ({ db, users, spawn }) => {
  const operator = spawn()
  await operator.interleaveEverywhere(
    () => users.create('a', user('a')),
    async () => {
      await users.put('a', user('a'))
      await db.del('users/id/a')
      await operator.users.rebuild()
      await assertClean(users)
    },
  )
})

collectionTest(
  'rebuild corrects the TTL of entries whose record is updated meanwhile',
  async ({ db, users, spawn }) => {
    const operator = spawn()
    await operator.interleaveEverywhere(
      () => users.update('a', (old) => ({ ...old, note: 'new' })),
      async () => {
        await users.put('a', user('a'), { ttl: 600 })
        await importUsers(db, ['a'])
        await operator.users.rebuild()
        assert.deepEqual(
          (await entriesOf(db)).map(({ ttl }) => ttl),
          [undefined, undefined],
        )
      },
    )
  },
)

collectionTest('rebuild does not shorten a TTL that a writer extends meanwhile', async ({ db, users, spawn }) => {
  const operator = spawn()
  await operator.interleaveEverywhere(
    () => users.put('a', user('a')),
    async () => {
      await users.put('a', user('a'), { ttl: 100 })
      await db.touch('users/id/a', { ttl: 1_000 })
      await operator.users.rebuild()
      await assertClean(users)
    },
  )
})

collectionTest('no record lacks an entry, wherever an old writer interrupts a build', async ({ db, users, spawn }) => {
  const builder = spawn()
  let old = withoutIndexes(db)
  const write = () => Promise.all([old.put('0', user('a')), old.del('b'), old.put('c', user('d', 1))])
  const move = () => old.put('a', user('moved')).then(write)
  await builder.interleaveEverywhere(move, async () => {
    await db.deleteRange({ prefix: 'users/' })
    old = withoutIndexes(db)
    for (const id of ['a', 'b', 'c']) await old.put(id, user(id))
    await usersOf(builder.db).build()
    await assertClean(users)
  })
})

collectionTest(
  'a dropped index stays dropped, and comes back only through build, under new keys',
  async ({ db, users }) => {
    await users.create('a', user('a'))
    const [old] = await entriesOf(db, 'email')
    const operator = withoutIndexes(db)
    assert.deepEqual([await operator.dropIndex('email'), await operator.dropIndex('email')], [true, false])
    await users.create('b', user('a'))
    await usersOf(db).put('b', user('b'))
    assert.deepEqual(
      (await entriesOf(db)).map(({ key }) => key.split('/')[3]),
      ['team', 'team'],
    )
    await assert.rejects(users.find('email', { email: 'a@x' }), NOT_READY)
    await users.build()
    const renewed = await entriesOf(db, 'email')
    assert.deepEqual(
      renewed.map(({ id }) => id),
      ['a', 'b'],
    )
    assert.notEqual(renewed[0]?.key, old?.key)
  },
)

collectionTest(
  'dropIndex changes the definition before it deletes, and can be repeated',
  async ({ db, users, spawn }) => {
    await users.create('a', user('a'))
    const operator = spawn()
    const crash = () => Promise.reject(new Error('crashed'))
    await assert.rejects(
      operator.interleave('txn', crash, () => operator.users.dropIndex('team')),
      /crashed/,
    )
    assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['a'])
    await assert.rejects(
      operator.interleave('scan', crash, () => operator.users.dropIndex('team')),
      /crashed/,
    )
    await assert.rejects(users.list({ index: 'team' }), NOT_READY)
    // Another process adds the name again before the old entries are deleted.
    const [old] = await entriesOf(db, 'team')
    await users.build()
    await users.put('a', user('a', 1))
    assert.equal((await users.check()).extra, 0)
    await db.put(String(old?.key), 'a')
    await operator.interleave(
      'scan',
      () => users.build(),
      () => operator.users.dropIndex('team'),
    )
    assert.deepEqual(await users.check(), { records: 1, entries: 2, ...NO_FINDINGS })
    assert.equal(await db.count({ prefix: 'users/_ix/e/team/' }), 1)
  },
)

collectionTest('a reader notices that its index was dropped or replaced', async ({ users, spawn }) => {
  await users.create('a', user('a'))
  const reader = spawn()
  const list = () => reader.users.list({ index: 'team' })
  await list()
  await users.dropIndex('team')
  await users.build()
  assert.deepEqual(idsOf(await list()), ['a'])
  await assert.rejects(
    reader.interleave('scan', () => users.dropIndex('team'), list),
    NOT_READY,
  )
})

collectionTest('a build whose index is dropped fails, and leaves no key of it', async ({ db, users, spawn }) => {
  await importUsers(db, ['a'])
  const builder = spawn()
  const team = withTeam(builder.db)
  await team.put('b', user('b'))
  await assert.rejects(
    builder.interleave(
      'txn',
      () => users.dropIndex('team'),
      () => team.build(),
    ),
    INVALID,
  )
  assert.deepEqual(
    (await dump(db, 'users/_ix/')).map(([key]) => key),
    ['users/_ix/definition'],
  )
})

collectionTest(
  'clear deletes records with their entries, and keeps the definition and other keys',
  async ({ db, users, spawn }) => {
    await importUsers(db, MANY.slice(0, 400))
    await users.build()
    for (const key of ['users/other', 'users/id', 'users/id0', 'users2/id/a']) await db.put(key, '')
    const kept = (await dump(db)).filter(([key]) => !/^users\/(id\/|_ix\/e\/)/.test(key))
    const operator = spawn()
    const change = () => users.put('u0001', user('changed', 1))
    assert.equal(await operator.interleave('txn', change, () => withoutIndexes(operator.db).clear()), 400)
    assert.deepEqual(await dump(db), kept)
    await users.create('a', user('u0001'))
    assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['a'])
  },
)

collectionTest('clear deletes the entries that a record gains before its batch commits', async ({ users, spawn }) => {
  await users.put('a', user('a'))
  const operator = spawn()
  const change = () => users.put('a', user('a', 1))
  assert.equal(await operator.interleave('txn', change, () => operator.users.clear()), 1)
  await assertClean(users)
})

collectionTest(
  "clear leaves a later record's entry to it when it deletes a duplicate",
  async ({ db, users, spawn }) => {
    await users.create('z', user('one'))
    await importUsers(db, MANY.slice(0, 400))
    await putRaw(db, [['a', user('one')]])
    const operator = spawn()
    await assert.rejects(
      operator.interleave(
        'txn',
        () => Promise.reject(new Error('crashed')),
        () => operator.users.clear(),
        1,
      ),
      /crashed/,
    )
    assert.deepEqual([await users.get('a'), (await users.find('email', { email: 'one@x' }))?.id], [undefined, 'z'])
  },
)

collectionTest('maintenance rejects malformed arguments', async ({ users }) => {
  for (const name of ['build', 'check', 'rebuild', 'clear'] as const)
    for (const options of [null, { onProgress: 1 }, { timeout: -1 }, { index: 'team' }])
      await assert.rejects(users[name](options as never), INVALID, `${name} ${JSON.stringify(options)}`)
  for (const name of ['', 'a/b', undefined]) await assert.rejects(users.dropIndex(name as never), INVALID)
})

test('a build and a check keep their batches small enough for a slow schema', () =>
  TestCluster.with({ stores: 1 }, async ({ client: db }) => {
    await new Collection(db, 'slow').putMany(numbered(1_600).map((id) => [id, { email: id }]))
    const schema = z.object({ email: z.string() }).refine(() => sleep(50, true))
    const slow = new Collection(db, 'slow', { schema, indexes: { email: { fields: ['email'] } } })
    await slow.build()
    assert.equal((await slow.check()).entries, 1_600)
  }))

collectionTest(
  'a build gives entries to a record that becomes valid because another index is dropped',
  async ({ db, spawn }) => {
    const operator = spawn()
    const tags = Array.from({ length: 40 }, (_, i) => `t${i}`)
    const old = new Collection(db, 'tagged', { indexes: { a: { fields: ['a'], multiEntry: true } } })
    await old.put('big', { a: tags, b: tags })
    await old.put('small', { a: ['t0'], b: ['t0'] })
    const next = new Collection(operator.db, 'tagged', { indexes: { b: { fields: ['b'], multiEntry: true } } })
    await next.put('other', { b: ['other'] })
    await operator.interleave(
      'txn',
      () => old.dropIndex('a'),
      () => next.build(),
    )
    const { items } = await next.list({ index: 'b', where: { b: 't0' } })
    assert.deepEqual(
      items.map(({ id }) => id),
      ['big', 'small'],
    )
  },
)
