/** Indexes on arrays, without case and with defaults, and format 2, which they need. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { type Client, invalid } from '../../../src/client/index.ts'
import { foldCase } from '../../../src/recipes/collection/case-folding.ts'
import { Collection } from '../../../src/recipes/index.ts'
import {
  assertClean,
  collectionTest,
  dump,
  INVALID,
  idsOf,
  NOT_READY,
  numbered,
  putRaw,
  TAKEN,
  TEAM,
} from './fixture.ts'

const TAGS = { tags: { fields: ['tags'], multiEntry: true } } as const
const NAME = { name: { fields: ['name'], ignoreCase: true, unique: true } } as const

const formatOf = async (db: Client) => (await db.json<{ format: number }>().get('users/_ix/definition'))?.format

/** Data in this form must keep opening. Never edit these rows. */
const GOLDEN = [
  [
    'users/_ix/definition',
    '{"format":2,"indexes":[{"name":"i","fields":["tags","n"],"unique":false,"multiEntry":true,"ignoreCase":true,' +
      '"defaults":{"n":1},"generation":"g","ready":true}],"dropped":[]}',
  ],
  ['users/_ix/e/i/g/b1!nbff0000000000000!A', 'A'],
  ['users/_ix/e/i/g/sσσß!nbff0000000000000!A', 'A'],
  ['users/id/A', '{"tags":["Σςẞ",null,"σσß",true]}'],
] as const

collectionTest('format 2 has the golden keys and values', async ({ db }) => {
  const i = { fields: ['tags', 'n'], multiEntry: true, ignoreCase: true, defaults: { n: 1 } }
  const users = new Collection(db, 'users', { indexes: { i } })
  await users.put('A', JSON.parse(GOLDEN[3][1]))
  const rows = JSON.stringify((await dump(db)).map(([key, value]) => [key, value]))
  assert.deepEqual(JSON.parse(rows.replaceAll(/(?<=e\/i\/|generation\\":\\")\w{8}/g, 'g')), GOLDEN)
  await db.deleteRange({ prefix: 'users/' })
  for (const [key, value] of GOLDEN) await db.put(key, value)
  assert.deepEqual(idsOf(await users.list({ index: 'i', where: { tags: 'ΣΣß', n: 1 } })), ['A'])
  await assertClean(users)
})

collectionTest(
  'only build raises a stored definition to format 2, and dropping the index lowers it',
  async ({ db }) => {
    await new Collection(db, 'users', { indexes: TEAM }).put('a', {})
    const users = new Collection(db, 'users', { indexes: { ...TEAM, ...NAME } })
    await users.put('b', { name: 'B' })
    assert.deepEqual([(await users.rebuild()).unbuilt, await formatOf(db)], [['name'], 1])
    await assert.rejects(users.find('name', { name: 'b' }), NOT_READY)
    await users.build()
    assert.equal(await formatOf(db), 2)
    await assert.rejects(new Collection(db, 'users').put('c', { name: 'b' }), TAKEN)
    const exact = new Collection(db, 'users', { indexes: { name: { fields: ['name'], unique: true } } })
    await assert.rejects(exact.build(), /stored as unique ignoreCase \(name\)/)
    await users.dropIndex('name')
    assert.equal(await formatOf(db), 1)
  },
)

collectionTest('malformed options of an index are rejected', async ({ db }) => {
  const defaults = [{ b: 1 }, { a: null }, { a: new Date(0) }, [], 1].map((each) => ({ defaults: each }))
  for (const options of [{ multiEntry: 1 }, { ignoreCase: 'yes' }, { sparse: true }, ...defaults])
    assert.throws(
      () => new Collection(db, 'users', { indexes: { i: { fields: ['a'], ...options } as never } }),
      INVALID,
    )
})

collectionTest('a multi-entry index takes one array of scalars, and 60 entries per record', async ({ db }) => {
  const users = new Collection(db, 'users', { indexes: { pair: { fields: ['a', 'b.c'], multiEntry: true }, ...TAGS } })
  const records = [{ a: [1], b: { c: [1] } }, { a: [[1]] }, { a: [{}] }, { b: [1] }, { tags: numbered(61) }]
  for (const record of records) await assert.rejects(users.put('1', record), INVALID, JSON.stringify(record))
  await users.put('1', { a: 1, b: { c: numbered(20) }, tags: numbered(40) })
  // The growth of one index must not push another out.
  await assert.rejects(
    users.update('1', (old) => ({ ...(old as object), b: { c: numbered(21) } })),
    /at most 60 entries/,
  )
  await assertClean(users)
})

collectionTest('a write whose old and new entries span too many shards leaves the old ones', async ({ spawn }) => {
  const process = spawn()
  const users = new Collection(process.db, 'users', { indexes: TAGS })
  await users.put('1', { tags: ['a', 'b'] })
  const refuse = () => Promise.reject(invalid('BATCH_TOO_LARGE', 'a transaction over 71 shards'))
  await process.interleave('txn', refuse, () => users.put('1', { tags: ['c'] }))
  const counts = await Promise.all(['a', 'c'].map((tags) => users.count({ index: 'tags', where: { tags } })))
  assert.deepEqual([counts, (await users.rebuild()).extra], [[0, 1], 2])
})

collectionTest('build, check and clear size their batches by entries', async ({ db }) => {
  await putRaw(
    db,
    numbered(40).map((id) => [id, { tags: numbered(60).map((tag) => id + tag) }]),
  )
  const users = new Collection(db, 'users', { indexes: { tags: { ...TAGS.tags, unique: true } } })
  await users.build()
  assert.deepEqual([(await users.check()).entries, await users.count({ index: 'tags' })], [2_400, 40])
  assert.equal(await users.clear(), 40)
  assert.equal((await users.check()).entries, 0)
})

collectionTest('the elements of an array are indexed as the schema reads them', async ({ db }) => {
  const schema = z.object({ tags: z.array(z.string().toLowerCase()).default(['none']) })
  await putRaw(db, [
    ['a', { tags: ['Bug'] }],
    ['b', {}],
  ])
  const users = new Collection(db, 'users', { schema, indexes: TAGS })
  await assert.rejects(users.build(), /\["a","b"\]/)
  await users.update('a', (old) => old)
  await users.migrate()
  await users.build()
  assert.deepEqual(idsOf(await users.list({ index: 'tags', where: { tags: 'bug' } })), ['a'])
  assert.deepEqual(idsOf(await users.list({ index: 'tags', startsWith: 'no' })), ['b'])
})

test('the folding agrees with case-insensitive regular expressions', () => {
  let folded = 0
  for (let code = 0; code < 0x20000; code++) {
    const char = String.fromCodePoint(code)
    const target = foldCase(char)
    if (target === char) continue
    folded++
    assert.equal(foldCase(target), target)
    assert.match(target, new RegExp(`^${char}$`, 'iu'))
  }
  assert.equal(folded, 1_512)
  assert.deepEqual(['İıI', 'ΟΔΟΣ οδος', 'K ſ ǅ', '𐐀\ud800'].map(foldCase), ['İıi', 'οδοσ οδοσ', 'k s ǆ', '𐐨\ud800'])
})
