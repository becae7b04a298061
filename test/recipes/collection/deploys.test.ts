/** Records and indexes that other releases and other languages share. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import type { Client } from '../../../src/client/index.ts'
import { TextCollection } from '../../../src/recipes/collection/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import {
  assertClean,
  collectionTest,
  dump,
  EMAIL,
  entriesOf,
  INVALID,
  idsOf,
  NOT_READY,
  numbered,
  putRaw,
  TAKEN,
  TEAM,
  user,
} from './fixture.ts'

// biome-ignore lint/suspicious/noExplicitAny: these records have no fixed shape.
type Json = any

const storedText = (db: Client, id = '1') => db.text().get(`users/id/${id}`)

collectionTest('an update keeps the digits of every number that it does not change', async ({ db }) => {
  const post =
    '{"guild":369553424691494913,"price":19.90,"ids":[1.0,9007199254740993,{"n":1,"id":1234567890123456789}],"n":1}'
  const schema = z.object({ guild: z.number(), ids: z.array(z.any()), n: z.number() })
  for (const users of [new Collection<Json>(db, 'users'), new Collection<Json>(db, 'users', { schema })]) {
    await db.put('users/id/1', post)
    await users.update('1', (old) => ({ ...old, n: 2 }))
    assert.equal(await storedText(db), post.replace(/1}$/, '2}'))
    await db.transact((tx) =>
      users
        .in(tx)
        .update('1', (old) => ({ ...old, ids: [{ ...old.ids[2], n: 2 }, old.ids[1], old.ids[0], old.guild] })),
    )
    const ids = '[{"n":2,"id":1234567890123456789},9007199254740993,1.0,369553424691494913]'
    assert.equal(await storedText(db), `{"guild":369553424691494913,"price":19.90,"ids":${ids},"n":2}`)
  }
})

collectionTest('numbers that are equal as doubles stay apart, or the update is rejected', async ({ db }) => {
  const users = new Collection<Json>(db, 'users')
  await db.put('users/id/1', '{"ids":[9007199254740992,9007199254740993]}')
  await users.update('1', ({ ids }) => ({ ids: [0, ...ids] }))
  assert.equal(await storedText(db), '{"ids":[0,9007199254740992,9007199254740993]}')
  await assert.rejects(
    users.update('1', ({ ids }) => ({ ids: ids.toSpliced(1, 1) })),
    { ...INVALID, message: /tell apart/ },
  )
})

collectionTest('an edit that looks like a move does not swap numbers', async ({ db }) => {
  await db.put('users/id/1', '{"m":[{"id":9007199254740992,"on":false},{"id":9007199254740993,"on":true}]}')
  const flip = ({ m }: Json) => ({ m: m.map((each: Json) => ({ ...each, on: !each.on })) })
  await assert.rejects(new Collection<Json>(db, 'users').update('1', flip), /tell apart/)
})

collectionTest('a long number keeps its digits when it is converted to a string', async ({ db }) => {
  await db.put('users/id/1', '{"a":369553424691494913,"b":[1234567890123456789],"c":"369553424691494901"}')
  await new Collection(db, 'users').migrate((old) => ({
    ...old,
    a: String(old.a),
    b: old.b.map((n: number) => `${BigInt(n)}`),
  }))
  assert.equal(await storedText(db), '{"a":"369553424691494913","b":["1234567890123456789"],"c":"369553424691494901"}')
})

collectionTest('a rounded number is not stored as text, and other text stays as it is', async ({ db }) => {
  const users = new Collection<Json>(db, 'users')
  await db.put(
    'users/id/1',
    '{"a":9007199254740993,"b":2000000000000000.0,"c":1234567890123456789012,"d":0.12345678901234567891}',
  )
  for (const copy of [(old: Json) => String(old.a), (old: Json) => `g${old.a}`, (old: Json) => `${old.c}`])
    await assert.rejects(
      users.update('1', (old) => ({ ...old, e: copy(old) })),
      /has rounded it/,
    )
  await users.update('1', (old) => ({ ...old, b: String(old.b), c: String(old.c), d: String(old.d) }))
  assert.equal(
    await storedText(db),
    '{"a":9007199254740993,"b":"2000000000000000","c":"1234567890123456789012","d":"0.12345678901234567891"}',
  )
})

collectionTest('an element keeps a value that the schema replaces, and can lose one that it clears', async ({ db }) => {
  const note = z
    .string()
    .nullish()
    .transform((text) => text ?? undefined)
  const line = z.object({ n: z.number(), state: z.enum(['open']).catch('open'), note })
  const users = new Collection(db, 'users', { schema: z.object({ current: line, lines: z.array(line) }) })
  const put = (last: object) => db.json().put('users/id/1', { current: { n: 0 }, lines: [{ n: 1 }, { n: 2, ...last }] })
  const changes = [
    (old: Json) => ({ ...old, lines: old.lines.toReversed() }),
    (old: Json) => ({ ...old, lines: old.lines.with(1, { ...old.lines[1], n: 5 }) }),
    (old: Json) => ({ current: old.lines.pop(), lines: old.lines }),
  ]
  for (const change of changes) {
    for (const last of [{ state: 'archived' }, { discount: 5 }]) {
      await put(last)
      await assert.rejects(users.update('1', change), /would erase/)
    }
    await put({ note: null })
    await users.update('1', change)
  }
})

collectionTest('a replaced scalar follows its element, and converted ones are no obstacle', async ({ db }) => {
  const state = z.enum(['open', 'done']).catch('open')
  const line = z.object({ at: z.coerce.date(), isOn: z.coerce.boolean(), state })
  const tags = z
    .array(z.string())
    .transform((all) => [...new Set(all.map((tag) => tag.trim().toLowerCase()))].filter(Boolean))
  const users = new Collection(db, 'users', {
    schema: z.object({ states: z.array(state), lines: z.array(line), tags }),
  })
  const lines = Array.from({ length: 202 }, (_, i) => ({
    at: `${2000 + i}-01-01T00:00:00Z`,
    isOn: i ? true : 1,
    state: 'open',
  }))
  const record = { states: ['archived', 'done', 'open'], lines, tags: ['A', 'a', ' '] }
  const reverse = (old: Json) => ({ ...old, lines: old.lines.toReversed() })
  await db.json().put('users/id/1', { ...record, lines: [...lines, { ...lines[1], at: 0, state: 'archived' }] })
  await assert.rejects(users.update('1', reverse), /lines\.202\.state/)
  await db.json().put('users/id/1', record)
  await assert.rejects(
    users.update('1', (old) => ({ ...old, states: old.states.slice(0, 2) })),
    /states\.0/,
  )
  await users.update('1', (old) => ({ ...reverse(old), states: ['done', 'open', 'open'] }))
  assert.deepEqual((await db.json<Json>().get('users/id/1')).states, ['done', 'archived', 'open'])
  assert.deepEqual((await users.update('1', (old) => ({ ...old, tags: [...old.tags, 'c'] })))?.tags, ['a', 'c'])
})

collectionTest('an update tells converted values from those that the schema filters or replaces', async ({ db }) => {
  const known = z.array(z.string()).transform((all) => all.filter((each) => each !== 'new'))
  const line = z.object({ n: z.coerce.number(), isOn: z.boolean().nullable().catch(true) })
  const users = new Collection(db, 'users', { schema: z.object({ known, lines: z.array(line) }) })
  const lines = Array.from({ length: 300 }, (_, n) => ({ n: String(n), isOn: null }))
  const reverse = (old: Json) => ({ ...old, lines: old.lines.toReversed() })
  await db.json().put('users/id/1', { known: ['a', 'new'], lines: [...lines, { n: -1, isOn: 'maybe' }] })
  await assert.rejects(
    users.update('1', (old) => ({ ...old, known: [...old.known, 'b'] })),
    /known\.1/,
  )
  await assert.rejects(users.update('1', reverse), /lines\.300\.isOn/)
  await db.json().put('users/id/1', { known: [], lines: lines.map((each) => ({ ...each, n: `0${each.n}` })) })
  await assert.rejects(users.update('1', reverse), /more than 200 values/)
  await db.json().put('users/id/1', { known: [], lines })
  assert.equal((await users.update('1', reverse))?.lines[0]?.n, 299)
})

collectionTest('the entry that 0.7.0 gave a long integer follows its record', async ({ db }) => {
  const users = new Collection<Json>(db, 'users', { indexes: { n: { fields: ['n'] } } })
  await users.put('1', { n: 2 ** 53 }, { ttl: 100 })
  await db.put('users/id/1', '{"n":9007199254740993}', { ttl: 100 })
  await users.update('1', (old) => old, { ttl: 100_000 })
  assert.ok(Number((await entriesOf(db))[0]?.ttl) > 100_000)
  await users.del('1')
  assert.deepEqual(await entriesOf(db), [])
})

collectionTest('an index refuses an integer that it would round', async ({ db }) => {
  const indexes = { n: { fields: ['n'], unique: true } } as const
  const users = new Collection(db, 'users', { indexes })
  await db.put('users/id/1', '{"n":9007199254740993}')
  await assert.rejects(users.build(), { reason: 'invalid-record', message: /\["1"\].*more digits/ })
  await users.del('1')
  await users.build()
  const texts = new TextCollection(db, 'users')
  await texts.put('1', '{"n":9007199254740992}')
  await assert.rejects(texts.put('2', '{"n":9007199254740993}'), { ...INVALID, message: /more digits/ })
  await assert.rejects(texts.find('n', { n: 2n ** 53n + 1n }), INVALID)
  assert.equal((await texts.find('n', { n: 2n ** 53n }))?.id, '1')
  await texts.put('2', '{"n":1.0}')
  await assert.rejects(users.put('3', { n: 1 }), TAKEN)
})

collectionTest('an update that may erase an unknown field of an element is rejected', async ({ db }) => {
  const users = new Collection(db, 'users', { schema: z.object({ lines: z.array(z.object({ qty: z.number() })) }) })
  const stored = '{"lines":[{"qty":1,"discount":5},{"qty":1},{"qty":3}]}'
  await db.put('users/id/1', stored)
  const changes = [(lines: Json) => lines[0].qty++, (lines: Json) => lines.shift()]
  for (const change of changes) {
    const update = users.update('1', (old) => {
      change(old.lines)
      return old
    })
    await assert.rejects(update, { ...INVALID, message: /lines\.0\.discount/ })
  }
  await users.update('1', ({ lines }) => ({ lines: lines.with(2, { qty: 4 }) }))
  assert.equal(await storedText(db), stored.replace('3', '4'))
})

collectionTest('an unknown field is not lost to a move, or to an edit that looks like one', async ({ db }) => {
  const lines = z.array(z.object({ qty: z.number() }))
  const users = new Collection(db, 'users', { schema: z.object({ lines, saved: lines.optional() }) })
  await db.put('users/id/1', '{"lines":[{"qty":2},{"qty":1,"discount":null}]}')
  const [one, two] = [{ qty: 1 }, { qty: 2 }]
  for (const next of [{ lines: [one, one] }, { lines: [one, two] }, { lines: [two], saved: [one] }])
    await assert.rejects(
      users.update('1', () => next),
      { ...INVALID, message: /lines\.1\.discount/ },
    )
  await users.update('1', () => ({ lines: [{ qty: 3 }, two, one] }))
  await users.update('1', () => ({ lines: [one] }))
  assert.equal(await storedText(db), '{"lines":[{"qty":1,"discount":null}]}')
})

collectionTest('only migrate without a function overwrites a value that the schema replaces', async ({ db }) => {
  const known = z.enum(['a', 'b']).catch('b')
  const schema = z
    .object({ one: known, many: z.array(known), name: z.string() })
    .transform((old) => ({ ...old, key: old.name }))
  const indexes = { i: { fields: ['one', 'many', 'key' as never], multiEntry: true } } as const
  const users = new Collection(db, 'users', { schema, indexes })
  await users.build()
  await db.put('users/id/1', '{"one":"z","many":["a","z"],"name":"n","key":"n"}')
  await users.update('1', (old) => old)
  await users.migrate((old) => ({ ...old, name: 'm' }))
  assert.equal(await storedText(db), '{"one":"z","many":["a","z"],"name":"m","key":"m"}')
  await users.migrate()
  assert.equal(await storedText(db), '{"one":"b","many":["a","b"],"name":"m","key":"m"}')
})

collectionTest('an unknown field does not pass to an object that takes the place of its own', async ({ db }) => {
  const place = z.object({ city: z.string() })
  const users = new Collection(db, 'users', { schema: z.object({ a: place, b: place }) })
  await db.put('users/id/1', '{"a":{"city":"Oslo","zip":1},"b":{"city":"Rome","zip":2}}')
  await assert.rejects(
    users.update('1', ({ a, b }) => ({ a: b, b: a })),
    /"a\.zip"/,
  )
  await assert.rejects(
    users.update('1', ({ a }) => ({ a, b: a })),
    /"b\.zip"/,
  )
})

collectionTest('an update of a renamed field keeps the fields that the schema does not know', async ({ db }) => {
  const renamed = z.object({ name: z.string() }).transform(({ name }) => ({ fullName: name }))
  const users = new Collection(db, 'users', { schema: z.union([renamed, z.object({ fullName: z.string() })]) })
  await db.put('users/id/1', '{"name":"a","newer":1}')
  await users.update('1', () => ({ fullName: 'b' }))
  assert.equal(await storedText(db), '{"newer":1,"fullName":"b"}')
})

collectionTest('an update must leave an object an object', async ({ db }) => {
  const users = new Collection<Json>(db, 'users')
  await users.put('1', { status: 'open' })
  for (const result of ['paid', 1, null, [], new Date(0), JSON.rawJSON('1')])
    await assert.rejects(
      users.update('1', () => result),
      { ...INVALID, message: /whole record/ },
    )
  await users.put('1', 1)
  assert.equal(await users.update('1', (n) => n + 1), 2)
})

const NORMALISED = z.object({
  email: z.string().toLowerCase(),
  team: z.string().default('red'),
  n: z.number().optional(),
})
const BY_EMAIL_AND_TEAM = { ...EMAIL, team: { fields: ['team'] } } as const

collectionTest('build and check judge a record as the schema reads it', async ({ db }) => {
  await putRaw(db, [
    ['1', { email: 'Ada@x', team: 'red' }],
    ['2', { email: 'bo@x', newer: 1 }],
    ['3', { email: 'cy@x', team: 'blue' }],
  ])
  const users = new Collection(db, 'users', { schema: NORMALISED, indexes: BY_EMAIL_AND_TEAM })
  await assert.rejects(users.build(), { reason: 'invalid-record', message: /\["1"\].*migrate\(\)/ })
  const { invalid, unbuilt } = await users.rebuild()
  assert.deepEqual(
    [invalid.map(({ index, id }) => [index, id]), unbuilt],
    [
      [
        ['email', '1'],
        ['team', '2'],
      ],
      ['email', 'team'],
    ],
  )
  assert.equal(await users.migrate(), 2)
  await users.build()
  await assertClean(users)
  assert.deepEqual(idsOf(await users.list({ index: 'team', where: { team: 'red' } })), ['1', '2'])
  await assert.rejects(users.create('4', { email: 'ADA@x' }), TAKEN)
  assert.equal(await storedText(db, '2'), '{"email":"bo@x","newer":1,"team":"red"}')
})

for (const [change, field, stored] of [
  ['lowers its case', z.string().toLowerCase(), '2027-03-03 Ada@x'],
  ['trims it', z.string().trim(), 'ada@x '],
  ['gives it a default', z.string().default('none'), undefined],
  ['removes characters', z.string().overwrite((text) => text.replaceAll('-', '')), 'a-da@x'],
] as const)
  collectionTest(`build rereads a ready index once, when the schema ${change}`, async ({ db, spawn }) => {
    const old = new Collection<Json>(db, 'users', { indexes: EMAIL })
    await old.putMany([...numbered(20).map((id) => [id, user(id)] as const), ['z', { email: stored }]])
    const schema = z.object({ email: field })
    const phases: string[] = []
    const build = () =>
      new Collection(spawn().db, 'users', { schema, indexes: EMAIL }).build({
        onProgress: ({ phase }) => phases.push(phase),
      })
    await assert.rejects(build(), { reason: 'invalid-record', message: /\["z"\].*migrate\(\)/ })
    const users = new Collection(db, 'users', { schema, indexes: EMAIL })
    assert.equal(await users.migrate(), 1)
    await build()
    assert.equal((await users.find('email', { email: field.parse(stored) }))?.id, 'z')
    assert.ok(phases.splice(0).length > 0)
    // A rollback, whose writes only check reports.
    await old.build()
    await old.put('0', { email: stored?.replace('x', 'y') })
    await build()
    assert.deepEqual(phases, [])
    await old.rebuild()
    await assert.rejects(build(), { reason: 'invalid-record', message: /\["0"\]/ })
    await users.del('0')
    await build()
    await users.dropIndex('email')
    assert.deepEqual(
      (await dump(db, 'users/_ix/')).map(([key]) => key),
      ['users/_ix/definition'],
    )
  })

collectionTest('build rejects a misread record among its samples, whatever the schema does', async ({ db, users }) => {
  await users.put('a', { email: 'a@old' })
  const schema = z.object({ email: z.string().overwrite((text) => text.replace('@old', '@new')) })
  await assert.rejects(new Collection(db, 'users', { schema, indexes: EMAIL }).build(), { reason: 'invalid-record' })
})

collectionTest('build finds samples for an index that lacks the first records', async ({ db, users }) => {
  await users.putMany([...numbered(9).map((id) => [id, {}] as const), ['z', { email: 'Ada@x' }]])
  const schema = z.object({ email: z.string().toLowerCase().optional() })
  await assert.rejects(new Collection(db, 'users', { schema, indexes: EMAIL }).build(), { reason: 'invalid-record' })
})

collectionTest('build reads no more than samples if the schema changes no entry', async ({ db }) => {
  const indexes = { i: { fields: ['email', 'team', 'at'], ignoreCase: true, defaults: { team: 'red' } } } as const
  const schema = z.object({ email: z.string().toLowerCase(), team: z.string().default('red'), at: z.coerce.date() })
  await new Collection<Json>(db, 'users', { indexes }).put('a', { email: 'Ada@x', at: '2027-03-03T10:00:00+00:00' })
  const before = await dump(db)
  const onProgress = () => assert.fail('a pass')
  await new Collection(db, 'users', {
    schema,
    indexes,
  }).build({ onProgress })
  assert.deepEqual(await dump(db), before)
})

collectionTest('a new index is checked against its schema in the pass that fills it', async ({ db }) => {
  const schema = z.object({ email: z.string().toLowerCase() })
  await putRaw(db, [['a', { email: 'ada@x' }]])
  for (const expected of [[1], []]) {
    const reports: number[] = []
    await new Collection(db, 'users', { schema, indexes: EMAIL }).build({
      onProgress: ({ done }) => reports.push(done),
    })
    assert.deepEqual(reports, expected)
  }
})

collectionTest('a build checks the records that a process without the schema has filled in', async ({ db }) => {
  const records = numbered(600).map((id, i) => [id, { email: i === 9 ? 'Ada@x' : id }] as const)
  await putRaw(db, records)
  const stop = new AbortController()
  const options = { signal: stop.signal, onProgress: () => stop.abort() }
  await assert.rejects(new Collection(db, 'users', { indexes: EMAIL }).build(options), { code: 'ABORTED' })
  const schema = z.object({ email: z.string().toLowerCase() })
  await assert.rejects(new Collection(db, 'users', { schema, indexes: EMAIL }).build(), { reason: 'invalid-record' })
})

collectionTest('a value that only newer code knows does not fail the build of a rollback', async ({ db, users }) => {
  await users.put('a', { team: 'archived', age: 1 })
  const schema = z.object({ team: z.enum(['red']).catch('red'), age: z.number() })
  await new Collection(db, 'users', { schema, indexes: TEAM }).build()
  assert.deepEqual(await db.json().get('users/id/a'), { team: 'archived', age: 1 })
})

collectionTest('an update stores the indexed fields as they read, and no others', async ({ db }) => {
  const schema = NORMALISED.extend({ name: z.string().trim() })
  const users = new Collection(db, 'users', { schema, indexes: BY_EMAIL_AND_TEAM })
  await users.build()
  await putRaw(db, [['1', { email: 'Ada@x', name: ' A' }]])
  await users.update('1', (old) => ({ ...old, email: 'ada@x' }))
  assert.equal(await storedText(db), '{"email":"ada@x","name":" A","team":"red"}')
  assert.equal((await users.find('email', { email: 'ada@x' }))?.id, '1')
})

collectionTest('check reports an index whose default differs from that of the schema', async ({ db }) => {
  const indexes = { team: { fields: ['team'], defaults: { team: 'blue' } } } as const
  const users = new Collection(db, 'users', { schema: NORMALISED, indexes })
  await users.put('1', { email: 'a', team: 'green' })
  assert.match(String((await users.check()).invalid[0]?.message), /another default for team/)
})

for (const [problem, email] of [
  ['a duplicate', 'a@x'],
  ['an array', ['x']],
] as const)
  collectionTest(
    `an index that was never ready yields to code that writes ${problem} without declaring it`,
    async ({ db }) => {
      const old = new Collection<Json>(db, 'users', { indexes: TEAM })
      const newer = new Collection<Json>(db, 'users', { indexes: { ...TEAM, ...EMAIL } })
      await old.putMany([
        ['a', user('a')],
        ['b', { ...user('b'), email }],
      ])
      await assert.rejects(newer.build(), { code: 'PRECONDITION_FAILED' })
      await assert.rejects(newer.put('c', { email }))
      await old.build()
      await old.put('c', { ...user('c'), email })
      assert.deepEqual(idsOf(await old.list({ index: 'team' })), ['a', 'b', 'c'])
      await newer.del('b')
      await assert.rejects(newer.build(), ({ details }: Json) => details.ids.includes('c'))
      await old.del('c')
      await newer.build()
      await assertClean(newer)
      await assert.rejects(old.put('c', { email }))
    },
  )

collectionTest('a write that an index cannot take never lets a running build finish', async ({ db, spawn }) => {
  const process = spawn()
  const newer = new Collection(process.db, 'users', { indexes: EMAIL })
  let isAccepted = false
  const write = async () => {
    // With an outdated definition, the write would skip its predicted attempt.
    isAccepted = await new Collection(db, 'users').put('0', { email: [] }).then(
      () => true,
      () => false,
    )
  }
  const outcomes = new Set<boolean>()
  await process.interleaveEverywhere(write, async () => {
    await db.deleteRange({ prefix: 'users/' })
    await putRaw(db, [['a', user('a')]])
    isAccepted = false
    const isBuilt = await newer.build().then(
      () => true,
      () => false,
    )
    assert.equal(isBuilt, !isAccepted)
    if (isAccepted) await assert.rejects(newer.list({ index: 'email' }), NOT_READY)
    outcomes.add(isBuilt)
  })
  assert.equal(outcomes.size, 2)
})

collectionTest('a record that fails the schema is named, listed by check, and can be skipped', async ({ db }) => {
  const users = new Collection(db, 'users', {
    schema: z.object({ team: z.string(), age: z.number().min(18) }),
    indexes: TEAM,
  })
  await putRaw(db, [
    ['a', user('a')],
    ['b', user('b', 7)],
    ['c', user('c')],
  ])
  await users.build()
  const error = {
    code: 'INVALID_VALUE',
    reason: 'invalid-record',
    hint: /migrate/,
    details: { collection: 'users', ids: ['b'] },
  }
  const calls = [
    () => users.get('b'),
    () => users.getMany(['a', 'b']),
    () => users.update('b', (old) => old),
    () => users.list(),
    () => users.count({ index: 'team' }),
    () => Array.fromAsync(users.watch({ initial: true })),
  ]
  for (const call of calls) await assert.rejects(call(), error)
  assert.deepEqual(
    (await users.check()).invalid.map(({ index, id }) => [index, id]),
    [[undefined, 'b']],
  )
  const query = { index: 'team', onInvalid: 'skip' } as const
  const page = await users.list({ ...query, limit: 2 })
  assert.deepEqual([idsOf(page), page.invalid], [['a'], ['b']])
  assert.deepEqual(idsOf(await users.list({ ...query, cursor: page.cursor })), ['c'])
  assert.deepEqual([await users.count(query), await users.count({ onInvalid: 'skip' })], [2, 2])
  const seen: unknown[] = []
  for await (const event of users.watch({ initial: true, previous: true, onInvalid: 'skip' })) {
    if (event.type !== 'put') continue
    seen.push([event.id, event.previous])
    if (event.id === 'c') await users.migrate((stored) => (stored.age < 18 ? { ...stored, age: 18 } : undefined))
    if (event.id === 'b') break
  }
  assert.deepEqual(seen, [
    ['a', undefined],
    ['c', undefined],
    ['b', undefined],
  ])
})

collectionTest('a call that changes nothing does not bring back a deleted collection', async ({ db, users, spawn }) => {
  await users.put('a', user('a'))
  await db.deleteRange({ prefix: 'users/' })
  for (const { users: each, db: client } of [{ users, db }, spawn()]) {
    assert.deepEqual([await each.update('a', (old) => old), await each.del('a')], [undefined, false])
    assert.equal(await client.transact((tx) => each.in(tx).del('a')), false)
    assert.deepEqual([await each.migrate((old) => old), await each.putMany([]), await each.clear()], [0, 0, 0])
  }
  assert.deepEqual(await dump(db), [])
})

collectionTest('a conflict names a write that bypasses the transaction', async ({ db, users }) => {
  await users.put('a', user('a'))
  const mistake = db.transact(
    async (tx) => {
      await users.in(tx).getMany(['a', 'b'])
      await users.update('a', (old) => ({ ...old, age: Number(old.age) + 1 }))
    },
    { attempts: 3 },
  )
  await assert.rejects(mistake, { code: 'TRANSACTION_CONFLICT', message: /its own writes/, hint: /without \.in\(tx\)/ })
  assert.equal((await users.get('a'))?.age, 33)
})

collectionTest('text passes through unchanged, and a revision guards a write', async ({ db, users }) => {
  await users.put('a', user('a'))
  const texts = new TextCollection(db, 'users')
  const text = '{ "email": "b@x", "n": 19.90 }'
  await texts.put('b', text, { ifRevision: 0, ttl: 1_000 })
  const { revision = 0 } = (await texts.get('b')) ?? {}
  assert.deepEqual(await texts.find('email', { email: 'b@x' }), { id: 'b', value: text })
  const stale = { code: 'PRECONDITION_FAILED', revision }
  await assert.rejects(texts.put('b', '{}', { ifRevision: 0 }), stale)
  await assert.rejects(texts.del('b', { ifRevision: revision + 1 }), stale)
  await assert.rejects(texts.del('c', { ifRevision: 1 }), { ...stale, revision: null })
  await texts.put('b', '{}', { ifRevision: revision, keepTtl: true })
  assert.ok(Number((await texts.get('b'))?.expiresIn) > 900)
  await assertClean(users)
})

collectionTest('a revision is checked again after a conflict', async ({ db, users, spawn }) => {
  await users.put('a', user('a'))
  const process = spawn()
  const texts = new TextCollection(process.db, 'users')
  await texts.put('b', '{}')
  const { revision: ifRevision = 0 } = (await texts.get('a')) ?? {}
  const put = process.interleave(
    'txn',
    () => users.put('a', user('z')),
    () => texts.put('a', '{}', { ifRevision }),
  )
  await assert.rejects(put, { code: 'PRECONDITION_FAILED' })
  assert.deepEqual(await db.json().get('users/id/a'), user('z'))
})
