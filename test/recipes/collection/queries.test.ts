/** Lists and finds: selection, paging, cursors, stale entries and hostile text. */
import assert from 'node:assert/strict'
import { LIMITS } from '../../../src/base/index.ts'
import { Collection, type ListQuery } from '../../../src/recipes/index.ts'
import { HOSTILE_TEXTS } from '../../support/collection-scenario.ts'
import {
  allPages,
  assertClean,
  collectionTest,
  entriesOf,
  type INDEXES,
  INVALID,
  idsOf,
  numbered,
  putRaw,
  type User,
  type Users,
  user,
  usersOf,
} from './fixture.ts'

type Query = ListQuery<User, typeof INDEXES>

const RED = { index: 'team', where: { team: 'red' } } as const

async function pagesOf(users: Pick<Users, 'list'>, query: Query): Promise<string[][]> {
  return (await allPages((cursor) => users.list({ ...query, cursor }))).map(idsOf)
}

async function addTeams(users: Users): Promise<void> {
  const members = {
    a: ['red', 30],
    b: ['red', 9],
    c: ['red', 30],
    d: ['red', 100],
    e: ['re', 1],
    f: ['reds', 1],
  } as const
  for (const [id, [team, age]] of Object.entries(members)) await users.create(id, { email: `${id}@x`, team, age })
  await users.create('g', { team: 'red' })
  await users.create('h', { team: null, age: 1 })
}

collectionTest('where fixes the first fields, and from and to bound the next one', async ({ users }) => {
  await addTeams(users)
  const cases: [Query, string][] = [
    [{}, 'abcdefgh'],
    [{ from: 'c', to: 'f' }, 'cde'],
    [{ from: '', to: 'b' }, 'a'],
    [{ to: '' }, ''],
    [{ index: 'team' }, 'ebacdf'],
    [{ index: 'team', where: {}, from: 'red' }, 'bacdf'],
    [{ index: 'team', to: 'red' }, 'e'],
    [RED, 'bacd'],
    [{ ...RED, from: 30 }, 'acd'],
    [{ ...RED, to: 30 }, 'b'],
    [{ ...RED, from: 9.5, to: Number.POSITIVE_INFINITY }, 'acd'],
    [{ ...RED, from: 30, to: 30 }, ''],
    [{ ...RED, from: 100, to: 9 }, ''],
    [{ index: 'team', where: { age: 30, team: 'red' } }, 'ac'],
    [{ index: 'team', where: { team: 'blue' } }, ''],
    [{ index: 'email', where: { email: 'c@x' } }, 'c'],
    [{ index: 'email', from: 'b', to: 'd' }, 'bc'],
  ]
  for (const [query, expected] of cases)
    for (const limit of [1, 2, 100]) {
      const shown = JSON.stringify([query, limit])
      assert.deepEqual((await pagesOf(users, { ...query, limit })).flat(), [...expected], shown)
      assert.deepEqual(
        (await pagesOf(users, { ...query, limit, reverse: true })).flat().reverse(),
        [...expected],
        shown,
      )
    }
})

collectionTest('pages are full, and the last one has no cursor', async ({ db, users }) => {
  assert.deepEqual([await users.list(), await users.list(RED)], [{ items: [] }, { items: [] }])
  assert.equal(await users.find('email', { email: 'a@x' }), undefined)
  assert.equal(await db.count(), 0)
  const ids = numbered(1_100)
  await putRaw(
    db,
    ids.map((id) => [id, { team: 'red', age: 1 }]),
  )
  await users.build()
  const sizes = async (query: Query) => (await pagesOf(users, query)).map(({ length }) => length)
  for (const query of [{}, RED]) {
    assert.equal((await users.list(query)).items.length, 100)
    assert.deepEqual(await sizes({ ...query, limit: 550 }), [550, 550])
    assert.deepEqual(await sizes({ ...query, limit: 1_099, reverse: true }), [1_099, 1])
    assert.deepEqual(await pagesOf(users, { ...query, limit: Number.MAX_SAFE_INTEGER }), [ids])
  }
})

collectionTest('a field is a dotted path, and a Date stands for its ISO string', async ({ db }) => {
  const indexes = { time: { fields: ['at.place.open', 'at.time'] } } as const
  type Visit = { at: { place: { open: boolean }; time: Date } | null }
  const visits = new Collection<Visit, typeof indexes>(db, 'visits', { indexes })
  for (const day of [3, 1, 2])
    await visits.put(`d${day}`, { at: { place: { open: true }, time: new Date(day * 864e5) } })
  await visits.put('closed', { at: { place: { open: false }, time: new Date(9 * 864e5) } })
  await visits.put('none', { at: null })
  for (const flat of [{ 'at.time': 'x' }, { at: { 'place.open': true } }])
    await assert.rejects(visits.put('flat', flat as never), { ...INVALID, message: /name with a dot/ })
  await assert.rejects(visits.put('list', { at: [{ time: 'x' }] } as never), INVALID)
  assert.deepEqual(idsOf(await visits.list({ index: 'time' })), ['closed', 'd1', 'd2', 'd3'])
  const bounds = { from: new Date(2 * 864e5), to: '1970-01-04T00:00:00.000Z' }
  assert.deepEqual(idsOf(await visits.list({ index: 'time', where: { 'at.place.open': true }, ...bounds })), ['d2'])
})

collectionTest('inherited properties are not fields, and values of different types are distinct', async ({ db }) => {
  const indexes = { own: { fields: ['constructor'], unique: true }, length: { fields: ['constructor.length'] } }
  const things = new Collection(db, 'things', { indexes })
  await things.create('none', {})
  for (const value of ['{}', 7, null, []]) await assert.rejects(things.create('other', value), /must be an object/)
  const values = [1, '1', true, 'true', '', 0, false]
  for (const [i, value] of values.entries()) await things.create(String(i), { constructor: value })
  for (const [i, value] of values.entries())
    assert.deepEqual(idsOf(await things.list({ index: 'own', where: { constructor: value } })), [String(i)])
  assert.equal((await things.list({ index: 'own' })).items.length, values.length)
  assert.deepEqual(await things.list({ index: 'length' }), { items: [] })
  await assertClean(things)
})

collectionTest('malformed queries are rejected before any request', async ({ spawn }) => {
  const process = spawn()
  const { users } = process
  await addTeams(users)
  const queries = [
    null,
    { indx: 'team' },
    { index: 7 },
    { index: 'a/b' },
    { where: { team: 'red' } },
    { from: 1 },
    { reverse: 'yes' },
    { timeout: -1 },
    ...[0, -1, 1.5, '1', null].map((limit) => ({ limit })),
    ...[null, 'red', ['red'], new Map([['team', 'red']]), { name: 'x' }, { age: 1 }].map((where) => ({
      index: 'team',
      where,
    })),
    ...[undefined, null, Number.NaN, {}, [], 2n ** 53n + 1n, new Date(Number.NaN)].map((team) => ({
      index: 'team',
      where: { team },
    })),
    { index: 'team', where: { team: 'red', age: undefined } },
    { index: 'team', where: { team: 'red', age: 1 }, from: 'a' },
    { ...RED, to: null },
    { startsWith: 1 },
    { startsWith: 'a', to: 'b' },
    { index: 'team', where: { team: 'red', age: 1 }, startsWith: '' },
    { onInvalid: 'ignore' },
  ]
  const finds = [
    ['team', { team: 'red', age: 30 }],
    ['email', {}],
    ['email', 'a@x'],
    ['email'],
    ['email', { email: undefined }],
    ['email', { email: 'a@x', age: 1 }],
  ]
  const requests = await process.roundTrips(async () => {
    for (const [i, query] of queries.entries()) await assert.rejects(users.list(query as never), INVALID, `query ${i}`)
    for (const args of finds)
      await assert.rejects(Reflect.apply(users.find, users, args), INVALID, JSON.stringify(args))
    await assert.rejects(users.getMany('a' as never), INVALID)
  })
  assert.equal(requests, 0)
  await assert.rejects(users.list({ index: 'team', where: { age: 1 } } as never), { message: /skips team/ })
  await assert.rejects(users.list({ index: 'other' } as never), { ...INVALID, message: /no index other/ })
})

collectionTest('a malformed cursor, or one from another query, is rejected', async ({ db, users }) => {
  const twins = [
    usersOf(db.namespace('other/')),
    new Collection(db, 'others', { indexes: { team: { fields: ['team', 'age'] } } }),
  ]
  await addTeams(users)
  const { cursor = assert.fail() } = await users.list({ ...RED, limit: 1 })
  assert.equal(encodeURIComponent(cursor), cursor)
  assert.deepEqual(idsOf(await usersOf(db).list({ ...RED, limit: 2, cursor })), ['a', 'c'])
  const rejected = { ...INVALID, message: /cursor/ }
  const others: Query[] = [
    {},
    { index: 'email' },
    { index: 'team' },
    { index: 'team', where: { team: 're' } },
    { ...RED, reverse: true },
    { ...RED, from: 0 },
    { ...RED, to: 200 },
  ]
  for (const query of others) await assert.rejects(users.list({ ...query, cursor }), rejected, JSON.stringify(query))
  for (const twin of twins) await assert.rejects(twin.list({ ...RED, cursor }), rejected)
  for (const bad of ['', 'A', '!', '____', 7, cursor.slice(0, -2), `${cursor}AAAA`, `AAAA${cursor}`])
    await assert.rejects(users.list({ ...RED, cursor: bad as never }), rejected, String(bad))
})

/** Computes a valid checksum, as anyone can who has read the source. */
function forge(identity: unknown[], position: string): string {
  const text = JSON.stringify(identity) + position
  let hash = 0x811c9dc5
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return Buffer.from((hash >>> 0).toString(36).padStart(7, '0') + position).toString('base64url')
}

collectionTest('a forged cursor cannot reach records outside its query', async ({ users }) => {
  await addTeams(users)
  const [thirty, hundred] = ['nc03e000000000000!', 'nc059000000000000!']
  const positions = [
    '',
    '\0',
    'a',
    'c',
    'n',
    `${thirty}a`,
    hundred,
    '../',
    'sreds!',
    '\u{10ffff}',
    'n'.repeat(9_000),
    `c${'c'.repeat(9_000)}`,
  ]
  const cases: [Query, unknown[], string][] = [
    [RED, [['team', 'team', 'age'], 'sred!', null, null], 'abcd'],
    [{ ...RED, from: 30, to: 100 }, [['team', 'team', 'age'], 'sred!', thirty, hundred], 'ac'],
    [{ from: 'c', to: 'e' }, [[], '', 'c', 'e'], 'cd'],
  ]
  for (const [query, identity, allowed] of cases) {
    const reached = new Set<string>()
    for (const reverse of [false, true])
      for (const position of positions) {
        const cursor = forge(['', 'users', ...identity, reverse], position)
        await users.list({ ...query, reverse, cursor }).then(
          (page) => idsOf(page).map((id) => reached.add(id)),
          (error) => assert.deepEqual([error.code, /cursor/.test(error.message)], ['INVALID_ARGUMENT', true]),
        )
      }
    assert(reached.size > 0, 'the forgery must pass the checksum')
    assert.deepEqual(
      [...reached].filter((id) => !allowed.includes(id)),
      [],
    )
  }
})

collectionTest('paging neither misses nor repeats a record that does not change', async ({ users }) => {
  const ids = numbered(30)
  const stable = ids.filter((_, i) => i % 3 === 0)
  for (const reverse of [false, true]) {
    for (const [i, id] of ids.entries()) await users.put(id, user(id, i))
    const seen: string[] = []
    await allPages(async (cursor) => {
      const page = await users.list({ ...RED, limit: 2, reverse, cursor })
      seen.push(...idsOf(page))
      // Also the record at which the cursor points is deleted, or moves behind it.
      for (const id of idsOf(page).filter((each) => !stable.includes(each)))
        await (seen.length % 4 === 0 ? users.del(id) : users.put(id, user(id, reverse ? 99 : -1)))
      return page
    })
    assert.deepEqual(seen, reverse ? ids.toReversed() : ids)
  }
})

collectionTest('a reader drops stale entries, and goes on until its page is full', async ({ db, users, spawn }) => {
  const ids = numbered(300)
  await putRaw(
    db,
    ids.map((id, i) => [id, user(id, i)]),
  )
  await users.build()
  const kept = ids.filter((_, i) => i % 100 === 50)
  const stale = ids.filter((id) => !kept.includes(id))
  await putRaw(
    db,
    stale.map((id, i) => [id, i % 2 === 0 ? { team: 'blue', age: i } : user('moved', -1)]),
  )
  await db.del('users/id/u0000')
  await db.put('users/id/u0001', 'not JSON')
  const [, , third, fourth] = await entriesOf(db, 'team')
  await db.put(String(third?.key), Uint8Array.of(0xff))
  await db.put(String(fourth?.key), 'x'.repeat(2 * LIMITS.keyBytesMax))
  const [a, b, c] = kept
  assert.deepEqual(await pagesOf(users, { ...RED, limit: 2 }), [[a, b], [c]])
  assert.deepEqual(await pagesOf(users, { index: 'email', limit: 1, reverse: true }), [[c], [b], [a]])
  for (const id of stale.slice(0, 4)) assert.equal(await users.find('email', { email: `${id}@x` }), undefined)
  assert.deepEqual(await db.transact((tx) => pagesOf(users.in(tx), { ...RED, limit: 3 })), [kept])
  const process = spawn()
  assert((await process.roundTrips(() => process.users.list({ ...RED, limit: 1 }))) < 25)
})

collectionTest('a page holds no record that changed after its entry was read', async ({ users, spawn }) => {
  await addTeams(users)
  const reader = spawn()
  await reader.users.build()
  const leave = () => users.put('b', { team: 'blue', age: 9 })
  assert.deepEqual(idsOf(await reader.interleave('getMany', leave, () => reader.users.list({ ...RED, limit: 2 }))), [
    'a',
    'c',
  ])
})

collectionTest('find follows a value that passes to another record between its reads', async ({ db, users, spawn }) => {
  await users.create('a', user('one'))
  const reader = spawn()
  await reader.users.build()
  const pass = () => db.transact((tx) => Promise.all([users.in(tx).del('a'), users.in(tx).put('b', user('one'))]))
  const found = await reader.interleave('getMany', pass, () => reader.users.find('email', { email: 'one@x' }))
  assert.equal(found?.id, 'b')
})

collectionTest('a list is exact in a snapshot, and in a transaction that commits', async ({ db, users }) => {
  await addTeams(users)
  await using snapshot = await db.snapshot()
  const seen: string[] = []
  await db.transact(async (tx) => {
    seen.push(idsOf(await users.in(tx).list(RED)).join(''))
    if (seen.length === 1) await users.create('phantom', user('phantom', 10))
    if (seen.length === 2) await users.del('d')
  })
  assert.deepEqual(seen, ['bacd', 'bphantomacd', 'bphantomac'])
  await users.dropIndex('team')
  const past = users.in(snapshot)
  assert.deepEqual(await pagesOf(past, { ...RED, limit: 3 }), [['b', 'a', 'c'], ['d']])
  assert.equal((await past.find('email', { email: 'd@x' }))?.id, 'd')
  assert.deepEqual([(await past.get('d'))?.age, await past.getMany(['phantom'])], [100, [undefined]])
  // The definition that the snapshot returned must not revive the index.
  await users.create('late', user('late'))
  assert.deepEqual(await entriesOf(db, 'team'), [])
})

collectionTest('ids and fields may hold any text', async ({ users }) => {
  const texts = HOSTILE_TEXTS.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
  for (const text of texts) await users.create(text, { email: text, team: text, age: 1 })
  for (const text of texts) {
    assert.deepEqual(await users.find('email', { email: text }), {
      id: text,
      value: { email: text, team: text, age: 1 },
    })
    assert.deepEqual(idsOf(await users.list({ index: 'team', where: { team: text } })), [text])
  }
  for (const query of [{}, { index: 'team' }, { index: 'email' }] as const)
    assert.deepEqual((await pagesOf(users, { ...query, limit: 1 })).flat(), texts)
  await assertClean(users)
  assert.equal(await users.clear(), texts.length)
})

collectionTest('keys of the greatest length can be paged, and longer values match nothing', async ({ db }) => {
  const users = usersOf(db.namespace('shop/'))
  const ids = ['a', 'b', 'c'].map((letter) => letter.repeat(LIMITS.keyBytesMax - 'shop/users/id/'.length))
  const emailLength = LIMITS.keyBytesMax - 'shop/users/_ix/e/email/12345678/s!'.length
  for (const id of ids) await users.create(id, { email: id.slice(0, emailLength) })
  const long = 'b'.repeat(emailLength + 1)
  await assert.rejects(users.create('d', { email: long }), { code: 'KEY_TOO_LARGE', message: /index email/ })
  for (const query of [{}, { index: 'email' }] as const) {
    assert.deepEqual((await pagesOf(users, { ...query, limit: 1 })).flat(), ids)
    assert.deepEqual((await pagesOf(users, { ...query, limit: 1, reverse: true })).flat(), ids.toReversed())
  }
  for (const email of [long, long + long]) {
    assert.equal(await users.find('email', { email }), undefined)
    assert.deepEqual(await users.list({ index: 'email', where: { email } }), { items: [] })
  }
  await assertClean(users)
  assert.equal(await users.clear(), 3)
})

collectionTest('a query keeps its getters, and a subclass of Date its spelling', async ({ db }) => {
  class Selection {
    get startsWith(): string {
      return 'a'
    }
  }
  class Seconds extends Date {
    override toISOString(): string {
      return super.toISOString().replace('.000', '')
    }
  }
  const things = new Collection(db, 'things', { indexes: { at: { fields: ['at'], unique: true } } })
  await things.putMany(['a1', 'a2', 'b1'].map((id, i) => [id, { at: new Seconds(1_000 * i) }] as const))
  assert.equal((await things.find('at', { at: new Seconds(2_000) }))?.id, 'b1')
  assert.equal(await things.count(new Selection()), 2)
  await assert.rejects(things.delWhere({ index: 'at', where: {}, to: 'z' }), INVALID)
  const where = Object.assign(new Selection(), { at: new Seconds(0) })
  await assert.rejects(things.delWhere({ index: 'at', where }), INVALID)
  assert.equal(await things.delWhere(new Selection()), 2)
  assert.deepEqual(idsOf(await things.list()), ['b1'])
})
