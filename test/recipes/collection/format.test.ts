/** The stored format of a collection, which is public, and the order of its entries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Layout, type Scalar } from '../../../src/recipes/collection/layout.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { codePoint } from '../../support/code-point.ts'
import { scaled } from '../../support/scale.ts'
import { assertClean, collectionTest, dump, idsOf } from './fixture.ts'
import { compareTuples } from './model.ts'

const INDEXES = { kind: { fields: ['a.b', 'n', 'ok'] }, code: { fields: ['code'], unique: true } }
const RECORDS = {
  'x/1 !': { a: { b: 'é 😀!#~\n' }, n: 1.5, ok: true, code: '\ud800' },
  y: { a: { b: '' }, n: -2, ok: false, code: 0 },
  z: { a: null, n: 1, ok: true },
}

/** Data in this form must keep opening. Never edit these rows. */
const GOLDEN = [
  [
    'shop/things/_ix/definition',
    '{"format":1,"indexes":[{"name":"kind","fields":["a.b","n","ok"],"unique":false,"generation":"kindkind","ready":true},' +
      '{"name":"code","fields":["code"],"unique":true,"generation":"codecode","ready":true}],"dropped":[]}',
  ],
  ['shop/things/_ix/e/code/codecode/n8000000000000000!', 'y'],
  ['shop/things/_ix/e/code/codecode/s\ud7ffd800!', 'x/1 !'],
  ['shop/things/_ix/e/kind/kindkind/s!n3fffffffffffffff!b0!y', 'y'],
  ['shop/things/_ix/e/kind/kindkind/sé#20😀#21#23~7e#0a!nbff8000000000000!b1!x/1#20#21', 'x/1 !'],
  ['shop/things/id/x/1 !', '{"a":{"b":"é 😀!#~\\n"},"n":1.5,"ok":true,"code":"\\ud800"}'],
  ['shop/things/id/y', '{"a":{"b":""},"n":-2,"ok":false,"code":0}'],
  ['shop/things/id/z', '{"a":null,"n":1,"ok":true}'],
] as const

collectionTest('a collection stores exactly the golden keys and values', async ({ db }) => {
  const things = new Collection(db.namespace('shop/'), 'things', { indexes: INDEXES })
  for (const [id, value] of Object.entries(RECORDS)) await things.create(id, value)
  let rows = JSON.stringify((await dump(db)).map(([key, value]) => [key, value]))
  const definition = await db.json<{ indexes: { name: string; generation: string }[] }>().get(GOLDEN[0][0])
  for (const { name, generation } of definition?.indexes ?? []) {
    assert.match(generation, /^[0-9a-z]{8}$/)
    rows = rows.replaceAll(generation, name + name)
  }
  assert.deepEqual(JSON.parse(rows), GOLDEN)
})

collectionTest('the golden keys and values open', async ({ db }) => {
  for (const [key, value] of GOLDEN) await db.put(key, value)
  const things = new Collection(db.namespace('shop/'), 'things', { indexes: INDEXES })
  assert.deepEqual(idsOf(await things.list({ index: 'kind' })), ['y', 'x/1 !'])
  assert.deepEqual(await things.find('code', { code: -0 }), { id: 'y', value: RECORDS.y })
  await assertClean(things)
})

collectionTest('a build resumes after the id in its stored progress', async ({ db }) => {
  const index = '{"name":"n","fields":["n"],"unique":false,"generation":"g","ready":false}'
  await db.put('things/_ix/definition', `{"format":1,"indexes":[${index}],"dropped":["old"]}`)
  await db.put('things/_ix/build/n/g', '{"after":"a","done":1}')
  for (const id of ['a', 'b']) await db.put(`things/id/${id}`, '{"n":0}')
  await new Collection(db, 'things', { indexes: { n: { fields: ['n'] } } }).build()
  assert.deepEqual(
    (await dump(db, 'things/_ix/')).map(([key, value]) => [key, value]),
    [
      ['things/_ix/definition', `{"format":1,"indexes":[${index.replace('false}', 'true}')}],"dropped":["old"]}`],
      ['things/_ix/e/n/g/n8000000000000000!b', 'b'],
    ],
  )
})

/** The characters on both sides of each edge of an escaped range. */
const edge = fc.constantFrom(...'\0\x1f !"#$/09af}~\x7f\x9f\xa0\ud7fe\ud7ff\ue000\uffff\u{10000}')
const surrogate = fc.constantFrom('\ud800', '\udbff', '\udc00', '\udfff')
const id = fc.string({ unit: fc.oneof(edge, codePoint), minLength: 1, maxLength: 2 })
const scalar: fc.Arbitrary<Scalar> = fc.oneof(
  fc.boolean(),
  fc.double({ noNaN: true }),
  fc.constantFrom(0, -0, 1, -1, 9, 10, Number.MIN_VALUE, -Number.MIN_VALUE, 1 + Number.EPSILON, -1 - Number.EPSILON),
  fc.string({ unit: fc.oneof(edge, surrogate), maxLength: 2 }),
  fc.string({ unit: fc.oneof(edge, codePoint), maxLength: 4 }),
)

test('entries are printable text that sorts by the fields, and then by id', async () => {
  const layout = new Layout('things', 0)
  const index = { name: 'i', fields: ['a', 'b'], unique: false, generation: 'g', ready: true }
  const lists = [
    fc.array(scalar, { minLength: 8 }),
    fc.array(scalar, { minLength: 2, maxLength: 3 }),
    fc.tuple(id, id),
  ] as const
  const property = fc.property(...lists, (firsts, seconds, ids) => {
    // Each string also occurs as the prefix of a longer one.
    const longer = firsts.flatMap((a) => (typeof a === 'string' ? [a + ids[0]] : []))
    const rows = [...firsts, ...longer].flatMap((a) => seconds.flatMap((b) => ids.map((each) => [a, b, each] as const)))
    const keys = rows.sort(compareTuples).map(([a, b, each]) => layout.keysOf(index, each, { a, b })[0] as string)
    for (const [i, key] of keys.entries()) {
      assert.doesNotMatch(key, /[\p{Cc}\p{Cs} ]/u)
      if (i === 0) continue
      const order = Buffer.compare(Buffer.from(keys[i - 1] ?? ''), Buffer.from(key))
      assert.equal(order, compareTuples(rows[i - 1] ?? [], rows[i] ?? []))
    }
  })
  await fc.assert(property, { numRuns: scaled(300) })
})
