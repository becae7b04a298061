/** Schemas that drop, default and transform fields. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { Collection } from '../../../src/recipes/index.ts'
import { collectionTest, idsOf, TAKEN } from './fixture.ts'

function rejectionOf(field: string): object {
  return { code: 'INVALID_ARGUMENT', message: new RegExp(`"${field}"`) }
}

collectionTest('an update by older code keeps the fields that only a newer schema knows', async ({ db }) => {
  const line = z.object({ item: z.string() })
  const schema = z.object({ price: z.number(), note: z.string().optional(), to: line, lines: z.array(line) })
  const old = new Collection(db, 'orders', { schema })
  const newer = new Collection(db, 'orders', { indexes: { sku: { fields: ['sku'], unique: true } } })
  const lines = [1, 2, 3].map((tax) => ({ item: tax === 1 ? 'a' : 'b', tax }))
  await newer.put('1', { price: 1, note: 'x', sku: 'S', to: { item: 'a', zip: 7 }, lines })
  await old.update('1', ({ note: _, ...order }) => {
    order.to.item = 'z'
    return { ...order, price: 2 }
  })
  await old.update('1', (order) => ({ ...order, lines: order.lines.slice(1) }))
  await old.update('1', (order) => ({ ...order, lines: [...order.lines, { item: 'c' }] }))
  const expected = { price: 2, sku: 'S', to: { item: 'z', zip: 7 }, lines: [...lines.slice(1), { item: 'c' }] }
  assert.deepEqual(await newer.find('sku', { sku: 'S' }), { id: '1', value: expected })
})

collectionTest('a transformation is applied once, and an update that would repeat it is rejected', async ({ db }) => {
  const cents = z.number().transform((n) => n * 100)
  const schema = z.object({ lines: z.array(z.object({ cents })), visits: z.number().default(0) })
  const items = new Collection(db, 'items', { schema })
  await items.put('1', { lines: [{ cents: 1 }] })
  const update = items.update('1', (old) => ({ ...old, lines: [...old.lines, { cents: 2 }] }))
  await assert.rejects(update, rejectionOf('lines.0.cents'))
  assert.deepEqual(await items.get('1'), { lines: [{ cents: 100 }], visits: 0 })
  assert.deepEqual(await db.json().get('items/id/1'), { lines: [{ cents: 1 }], visits: 0 })
})

collectionTest('indexes see the defaults and normalised values that readers see', async ({ db }) => {
  const schema = z.object({ email: z.string().toLowerCase(), status: z.string().default('open'), at: z.coerce.date() })
  const indexes = { email: { fields: ['email'], unique: true }, status: { fields: ['status'] } } as const
  const users = new Collection(db, 'users', { schema, indexes })
  const input = { email: 'Ada@X', at: new Date(0), unknown: 1 }
  await users.create('1', input)
  await assert.rejects(users.create('2', { email: 'ADA@X', at: new Date(0) }), TAKEN)
  assert.deepEqual((await users.find('email', { email: 'ada@x' }))?.value.at, new Date(0))
  assert.deepEqual(idsOf(await users.list({ index: 'status', where: { status: 'open' } })), ['1'])
  const stored = { email: 'ada@x', status: 'open', at: '1970-01-01T00:00:00.000Z' }
  assert.deepEqual(await db.json().get('users/id/1'), stored)
})

collectionTest(
  'a record is stored as given if the schema rejects its own output, or that is not JSON',
  async ({ db }) => {
    for (const convert of [Number, BigInt]) {
      const items = new Collection(db, 'items', {
        schema: z.object({ n: z.string().transform((text) => convert(text)) }),
      })
      await items.put('1', { n: '7' })
      await items.update('1', ({ n }) => ({ n: `${n}0` }))
      assert.deepEqual(await db.json().get('items/id/1'), { n: '70' })
    }
  },
)

collectionTest('an update has its own result if the schema sorts, renames or switches variants', async ({ db }) => {
  const renamed = z.object({ name: z.string() }).transform(({ name }) => ({ fullName: name }))
  const staff = z.object({ kind: z.literal('staff'), admin: z.boolean().default(false) })
  const cases: readonly [schema: z.ZodType, stored: unknown, next: unknown, expected?: unknown][] = [
    [z.array(z.string()).transform((list) => list.toSorted()), ['b', 'a'], ['b']],
    [z.union([renamed, z.object({ fullName: z.string() })]), { name: 'a' }, { fullName: 'b' }],
    [z.record(z.string().toLowerCase(), z.number()), { A: 1 }, {}],
    [
      z.union([z.object({ kind: z.literal('user') }), staff]),
      { kind: 'user', admin: true },
      { kind: 'staff' },
      { kind: 'staff', admin: false },
    ],
  ]
  for (const [schema, stored, next, expected = next] of cases) {
    const items = new Collection(db, 'items', { schema })
    await new Collection(db, 'items').put('1', stored)
    await items.update('1', () => next)
    assert.deepEqual(await items.get('1'), expected)
  }
})

collectionTest('an update keeps an indexed value that its schema replaces with a fallback', async ({ db }) => {
  const schema = z.object({ status: z.enum(['open', 'paid']).catch('open'), n: z.number() })
  const orders = new Collection(db, 'orders', { schema, indexes: { status: { fields: ['status'] } } })
  await new Collection(db, 'orders').put('1', { status: 'refunded', n: 1 })
  await orders.update('1', (old) => ({ ...old, n: 2 }))
  assert.deepEqual(await db.json().get('orders/id/1'), { status: 'refunded', n: 2 })
})

collectionTest('a derived field follows an update, in the index too, and can disappear', async ({ db }) => {
  const schema = z
    .object({ name: z.string(), isOn: z.boolean() })
    .transform((user) => ({ ...user, ...(user.isOn ? { key: user.name.toLowerCase() } : {}) }))
  const users = new Collection(db, 'users', { schema, indexes: { key: { fields: ['key' as never], unique: true } } })
  await users.put('1', { name: 'Ada', isOn: true })
  await users.update('1', (old) => ({ ...old, name: 'Bo' }))
  await users.put('2', { name: 'ADA', isOn: true })
  await assert.rejects(users.put('3', { name: 'BO', isOn: true }), TAKEN)
  await users.update('1', (old) => ({ ...old, isOn: false }))
  assert.deepEqual(await db.json().get('users/id/1'), { name: 'Bo', isOn: false })
  await users.put('3', { name: 'BO', isOn: true })
})

collectionTest('generated and nested defaults are stored, also beside a converted field', async ({ db }) => {
  let serial = 0
  const id = z.number().default(() => ++serial)
  const plan = z.object({ name: z.string().default('free'), n: z.string().transform(Number).optional() }).prefault({})
  const schema = z.object({ id, plan, lines: z.array(z.object({ id })), big: z.string().transform((n) => BigInt(n)) })
  const users = new Collection(db, 'users', { schema, indexes: { plan: { fields: ['plan.name'] } } })
  await users.put('1', { big: '1', lines: [{}] })
  const value = await users.update('1', (old) => ({ id: old.id, big: '2', lines: [{}, ...old.lines, {}] }))
  assert.equal(new Set([value?.id, ...(value?.lines ?? []).map((line) => line.id)]).size, 4)
  assert.deepEqual(await db.json().get('users/id/1'), { ...value, big: '2' })
  assert.deepEqual((await users.list({ index: 'plan', where: { 'plan.name': 'free' } })).items, [{ id: '1', value }])
})

collectionTest('an update stores the defaults that an older record lacks', async ({ db }) => {
  let serial = 0
  const schema = z.object({ n: z.number(), lines: z.array(z.object({ id: z.number().default(() => ++serial) })) })
  await new Collection(db, 'items').put('1', { n: 1, lines: [{ tax: 7 }] })
  await new Collection(db, 'items', { schema }).update('1', (old) => ({ ...old, n: 2 }))
  assert.deepEqual(await db.json().get('items/id/1'), { n: 2, lines: [{ tax: 7, id: 1 }] })
})

collectionTest('a default that is no valid input stays absent, and is rejected if it would change', async ({ db }) => {
  const cents = z
    .number()
    .default(5)
    .transform((n) => n * 100)
  const nullable = z
    .string()
    .optional()
    .transform((text) => text ?? null)
  const at = z.number().default(() => Date.now())
  for (const [field, output] of [
    [z.stringbool().default(false), false],
    [nullable, null],
    [cents, 500],
  ] as const) {
    const schema = z.object({ lines: z.array(z.object({ field, at })) })
    const items = new Collection(db, 'items', { schema })
    await items.put('1', { lines: Array.from({ length: 300 }, () => ({})) })
    const line = (await items.get('1'))?.lines[299]
    assert.equal(line?.field, output)
    assert.deepEqual((await db.json(z.any()).get('items/id/1')).lines[299], { at: line?.at })
    const update = items.update('1', () => ({ lines: [] }))
    if (field === cents) await assert.rejects(update, rejectionOf('lines.0.field'))
    else assert.deepEqual(await update, { lines: [] })
  }
  let serial = 0
  const times = [z.date().default(() => new Date(0)), z.bigint().default(1_800_000_000_000n)]
  for (const field of [...times, z.bigint().default(() => BigInt(++serial))]) {
    const items = new Collection(db, 'items', { schema: z.object({ field }) })
    await assert.rejects(items.put('2', {}), rejectionOf('field'))
    assert.equal(await items.get('2'), undefined)
  }
})

collectionTest('a strict schema can derive a field', async ({ db }) => {
  const schema = z.strictObject({ n: z.number().default(2) }).transform(({ n }) => ({ n, twice: 2 * n }))
  const items = new Collection(db, 'items', { schema })
  await items.put('1', {})
  assert.deepEqual(await db.json().get('items/id/1'), { n: 2 })
  assert.deepEqual(await items.update('1', ({ n }) => ({ n: n + 1 })), { n: 3, twice: 6 })
})

collectionTest('instances get their defaults stored, and an update keeps their newer fields', async ({ db }) => {
  class User {}
  let serial = 0
  const link = z.object({ url: z.string().transform((text) => new URL(text)), at: z.coerce.date() })
  const schema = z
    .object({ id: z.number().default(() => ++serial), links: z.array(link), big: z.string().transform(BigInt) })
    .transform((fields) => Object.assign(new User(), fields))
  const users = new Collection(db, 'users', { schema })
  await users.put('1', { links: [], big: '1' })
  assert.deepEqual(await db.json().get('users/id/1'), { id: (await users.get('1'))?.id, links: [], big: '1' })
  const stored = { id: 1, links: [{ url: 'https://a.example', at: '2027-01-01', newer: 1 }], big: '1', newer: 2 }
  await new Collection(db, 'users').put('2', stored)
  await users.update('2', (old) => ({ ...old, big: '2' }) as never)
  assert.deepEqual(await db.json().get('users/id/2'), { ...stored, big: '2' })
})

collectionTest('unknown fields beside a URL are dropped', async ({ db }) => {
  const given = { url: 'https://a.example/', isAdmin: true }
  const schema = z.object({ url: z.string().transform((text) => new URL(text)) })
  await new Collection(db, 'users', { schema }).put('1', given)
  assert.deepEqual(await db.json().get('users/id/1'), { url: given.url })
})

collectionTest('the redacted form of a secret is never stored', async ({ db }) => {
  class Redacted {
    readonly kind = 'secret'
    toJSON(): string {
      return '***'
    }
  }
  const key = z
    .string()
    .default('generated')
    .transform(() => new Redacted())
  const keys = z.array(z.object({ n: z.number(), key })).transform((list) => list.toSorted((a, b) => a.n - b.n))
  const schema = z.object({ key, keys })
  const users = new Collection(db, 'users', { schema, indexes: { key: { fields: ['key'] } } })
  const given = { key: 'k', keys: [2, 1].map((n) => ({ n, key: `k${n}` })) }
  await users.put('1', given)
  assert.deepEqual(await db.json().get('users/id/1'), given)
  await assert.rejects(users.put('2', { keys: [] }), rejectionOf('key'))
})

collectionTest('a default that an instance shows through a getter is stored', async ({ db }) => {
  class Entity {
    readonly #id: number
    constructor(id: number) {
      this.#id = id
    }
    get id(): number {
      return this.#id
    }
  }
  let serial = 0
  class User extends Entity {
    get computed(): number {
      return ++serial
    }
  }
  const schema = z.object({ id: z.number().default(() => ++serial) }).transform(({ id }) => new User(id))
  const users = new Collection(db, 'users', { schema })
  await users.put('1', {})
  assert.deepEqual(await db.json().get('users/id/1'), { id: (await users.get('1'))?.id })
})

collectionTest('an update is rejected if the schema accepts a converted field and changes it', async ({ db }) => {
  const items = new Collection(db, 'items', { schema: z.object({ isOn: z.stringbool().catch(false) }) })
  await items.put('1', { isOn: 'true' })
  const update = items.update('1', (old) => old as never)
  await assert.rejects(update, rejectionOf('isOn'))
})

collectionTest('the validations of a write do not grow with the keys of a map', async ({ db }) => {
  let runs = 0
  const cents = z.number().transform((n) => n * 100)
  const schema = z.record(z.string(), cents).refine(() => ++runs)
  const given = Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`k${i}`, i]))
  await new Collection(db, 'items', { schema }).put('1', given)
  assert.deepEqual([await db.json().get('items/id/1'), runs], [given, 4])
})

collectionTest('a date that cannot be stored is rejected, also after an element that has one', async ({ db }) => {
  const at = z
    .number()
    .transform((ms) => new Date(ms))
    .default(() => new Date(0))
  const items = new Collection(db, 'items', { schema: z.array(z.object({ at })) })
  await assert.rejects(items.put('1', [{ at: 5 }, {}]), rejectionOf('1.at'))
})

collectionTest('an indexed field that the schema clears leaves the index', async ({ db }) => {
  const email = z
    .string()
    .optional()
    .transform((text) => text || undefined)
  const schema = z.object({ email, cents: z.number().transform((n) => n * 100) })
  const users = new Collection(db, 'users', { schema, indexes: { email: { fields: ['email'], unique: true } } })
  for (const id of ['1', '2']) await users.put(id, { email: '', cents: 1 })
  assert.deepEqual(await db.json().get('users/id/2'), { cents: 1 })
})

collectionTest('an indexed field is stored as readers see it, or as given if it is converted', async ({ db }) => {
  const indexes = { field: { fields: ['field' as never] } } as const
  const link = z.string().transform((text) => new URL(text))
  const cases: readonly [schema: z.ZodType, given: object, stored?: object][] = [
    [z.object({ field: z.string().toLowerCase(), link }), { field: 'A', link: 'a:b' }, { field: 'a', link: 'a:b' }],
    [z.object({ field: z.string().transform(Number) }), { field: '07' }, { field: '07' }],
    [z.object({ field: z.string() }).transform(({ field }) => ({ b: field })), { field: 'a' }, { field: 'a', b: 'a' }],
    [z.object({ field: z.number().transform((n) => n * 100) }), { field: 1 }],
    [z.object({ field: z.string().transform((text) => text || undefined) }), { field: '' }],
    [z.object({ field: z.string() }).transform(({ field }) => ({ field: field.trim(), raw: field })), { field: ' a' }],
  ]
  for (const [schema, given, stored] of cases) {
    const put = new Collection(db, 'items', { schema, indexes }).put('1', given)
    if (stored === undefined) await assert.rejects(put, rejectionOf('field'))
    else assert.deepEqual(await put.then(() => db.json().get('items/id/1')), stored)
  }
})

collectionTest('no field is dropped from a record that the schema turns into an instance', async ({ db }) => {
  class Secret {
    readonly #text: string | undefined
    constructor(text?: string) {
      this.#text = text
    }
    reveal(): string | undefined {
      return this.#text
    }
  }
  const schema = z.object({ text: z.string().optional() }).transform(({ text }) => ({ secret: new Secret(text) }))
  const items = new Collection(db, 'items', { schema })
  await items.put('1', { text: 'a' })
  assert.equal((await items.get('1'))?.secret.reveal(), 'a')
  assert.equal((await items.update('1', ({ secret }) => ({ text: `${secret.reveal()}b` })))?.secret.reveal(), 'ab')
})

collectionTest('the entries of a Map get their defaults stored, and keep their newer fields', async ({ db }) => {
  let serial = 0
  const entry = z.object({ id: z.number().default(() => ++serial) })
  const schema = z.record(z.string(), entry).transform((entries) => new Map(Object.entries(entries)))
  await new Collection(db, 'items').put('1', { a: { id: 7, newer: 1 }, b: { id: 8 } })
  const items = new Collection(db, 'items', { schema })
  const value = await items.update('1', (old) => ({ a: old.get('a') ?? {}, c: {} }))
  assert.deepEqual(await db.json().get('items/id/1'), { a: { id: 7, newer: 1 }, c: value?.get('c') })
})

collectionTest(
  'the time of a library is indexed in its normal form, and a decimal can have a default',
  async ({ db }) => {
    class Wrapped {
      readonly toJSON: () => string
      constructor(json: string) {
        this.toJSON = () => json
      }
    }
    const at = z.string().transform((text) => new Wrapped(new Date(text).toISOString()))
    const price = z
      .number()
      .default(0)
      .transform((n) => new Wrapped(String(n)))
    const indexes = { at: { fields: ['at'], unique: true } } as const
    const events = new Collection(db, 'events', { schema: z.object({ at, price }), indexes })
    await events.put('1', { at: '2027-01-02T05:00:00+02:00' })
    await assert.rejects(events.put('2', { at: '2027-01-02T03:00:00Z' }), TAKEN)
    assert.deepEqual(await db.json().get('events/id/1'), { at: '2027-01-02T03:00:00.000Z' })
  },
)
