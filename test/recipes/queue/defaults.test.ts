/** Every attempt of a typed job sees the same generated defaults. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { z } from 'zod'
import { type JsonQueue, Queue } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { countRequests } from '../count-requests.ts'

const CLUSTER = { stores: 1 }
const key = z.string().default(randomUUID)
const take = async <Value>(queue: JsonQueue<Value, never>) =>
  (await queue.take({ ttl: 30, wait: 5_000 })) ?? assert.fail('the queue is empty')

/** Returns the values of a delivery, a redelivery, the dead letter in both lists, and its retry. */
async function valuesOfOneJob<Value>(queue: JsonQueue<Value, never>): Promise<unknown[]> {
  const first = await take(queue)
  await first.giveBack({ delay: 1_000 })
  const second = await take(queue)
  await second.fail()
  const listed = [...(await Array.fromAsync(queue.jobs())), ...(await Array.fromAsync(queue.deadLetters()))]
  await queue.retry(first.id)
  const last = await take(queue)
  await last.done()
  return [first, second, ...listed, last].map(({ value }) => value)
}

test('nested, timed and transformed defaults stay the same, and the stored value does not change', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const schema = z
      .strictObject({
        key,
        at: z.coerce.date().default(() => new Date()),
        cents: z.number().transform((euros) => 100 * euros),
        lines: z.array(z.object({ key })),
      })
      .transform((order) => ({ ...order, url: `/orders/${order.key}` }))
    const raw = new Queue(db, 'q')
    const text = '{"cents": 19.50, "lines": [{}, {"key": "given"}]}'
    await raw.push(text)
    await (await take(raw.json(schema))).giveBack()
    assert.equal(Buffer.from((await Array.fromAsync(raw.jobs()))[0]?.value ?? []).toString(), text)
    const values = await valuesOfOneJob(raw.json(schema))
    assert.deepEqual(values, Array(5).fill(values[0]))
    assert.partialDeepStrictEqual(values[0], { cents: 1_950, lines: [{ key: 'given' }] })
  }))

test('dates, big integers, replacements and random choices stay the same, also if the schema rejects them as input', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    let validations = 0
    const fields = {
      key,
      at: z.date().default(() => new Date()),
      day: z.string().default(() => new Date().toISOString().slice(0, 19)),
      serial: z.coerce.bigint().default(() => BigInt(Date.now())),
      caught: z.string().catch(() => randomUUID()),
      choice: z.number().default(() => Math.floor(++validations / 5)),
    }
    const rejecting = z.strictObject(fields).transform(({ key, ...others }) => ({ ...others, renamed: key }))
    for (const schema of [z.object(fields), rejecting] as z.ZodType<{ at: Date }>[]) {
      const queue = new Queue(db, 'q').json(schema)
      await queue.push({ caught: null })
      const values = await valuesOfOneJob(queue)
      assert.deepEqual(values, Array(5).fill(values[0]))
      assert(Object(values[0]).at instanceof Date)
    }
  }))

test('a deep job is valid, and a large one keeps the defaults nearest to its top', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    const queue = raw.json(z.object({ rows: z.array(z.object({ key })), doc: z.unknown(), key }))
    await raw.push(`{"rows":[${Array(3_000).fill('{}')}],"doc":${'['.repeat(3_000)}${']'.repeat(3_000)}}`)
    const first = await take(queue)
    await first.giveBack()
    const { value } = await take(queue)
    assert.deepEqual([value.key, value.rows[0]], [first.value.key, first.value.rows[0]])
  }))

test('a worker that dies has stored the defaults, and an earlier schema still accepts the job', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    const queue = raw.json(z.object({ key, padding: z.string().default('x'.repeat(40_000)) }))
    await db.transact(async (tx) => queue.pushIn(tx, {}))
    const { value } = await take(queue)
    await db.deleteRange({ prefix: 'q/taken/' })
    const earlier = await take(raw.json(z.strictObject({})))
    assert.deepEqual(earlier.value, {})
    await earlier.giveBack()
    assert.deepEqual((await take(queue)).value, value)
  }))

test('the jobs of a schedule have different defaults, and constants and conversions cost no request', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q').json(z.object({ key }))
    await queue.schedule('tick', { cron: '* * * * * *' }, {})
    assert.notEqual((await take(queue)).value.key, (await take(queue)).value.key)
    await queue.unschedule('tick')
    await new Queue(db, 'q').push('{"key":"given","at":"2027-01-01"}')
    const counted = countRequests(db)
    const schema = z.object({
      key,
      priority: z.number().default(3),
      tags: z.array(key).default([]),
      at: z.coerce.date(),
    })
    await take(new Queue(counted.client, 'q').json(schema))
    assert.equal(counted.requests, 1)
  }))

test('an array that the schema reorders at random is kept whole or not at all', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const rows = z
      .array(z.object({ n: z.number(), key }))
      .transform((all) => all.toSorted((a, b) => (a.key < b.key ? -1 : 1)))
    for (const length of [8, 1_000]) {
      const queue = new Queue(db, `q${length}`).json(z.object({ rows }))
      await queue.push({ rows: Array.from({ length }, (_, n) => ({ n })) })
      const values = (await valuesOfOneJob(queue)) as { rows: { n: number }[] }[]
      for (const value of values) assert.equal(new Set(value.rows.map(({ n }) => n)).size, length)
      if (length === 8) assert.deepEqual(values, Array(5).fill(values[0]))
    }
  }))

const byKey = <Row extends { key: string }>(rows: Row[]): Row[] => rows.toSorted((a, b) => (a.key < b.key ? -1 : 1))
const filled = z.string().transform((id) => id || randomUUID())
const keyed = z.array(z.object({ n: z.number(), key }))
const timed = z.array(z.object({ n: z.number(), at: z.number().default(() => Math.floor(Date.now() / 1_000)) }))
const rowsOf = (rows: z.ZodType) => z.object({ rows })
const keyedById = (fields: z.ZodRawShape) =>
  z.array(z.object({ ...fields, key })).transform((all) => Object.fromEntries(all.map((row) => [row.key, row])))
const TWO = [{ n: 0 }, { n: 1 }]
const url = z.url().transform((text) => new URL(text))
const LINKS = TWO.map((row) => ({ ...row, url: `https://example.com/${row.n}` }))
const renamed = <Row extends { key: unknown }>({ key: id, ...others }: Row) => ({ ...others, id })
const seconds = z.number().default(() => Math.floor(Date.now() / 1_000))

const withPath = () => ({
  id: randomUUID(),
  get path(): string {
    return `/${this.id}`
  },
})

class Order {
  readonly key: string
  constructor(fields: { key: string }) {
    this.key = fields.key
  }
  toJSON(): never {
    throw new Error('an order cannot be serialised')
  }
}

for (const [name, schema, job] of [
  ['a job that is an array', z.array(z.object({ id: filled, key })), [{ id: '' }]],
  [
    'an object with generated names',
    rowsOf(z.array(z.string()).transform((all) => Object.fromEntries(all.map((each) => [randomUUID(), each])))),
    { rows: ['a'] },
  ],
  [
    'a generated object',
    z.object({ meta: z.object({ key, at: z.number().default(() => Math.floor(Date.now() / 1_000)) }).prefault({}) }),
    {},
  ],
  [
    'an object that is not JSON',
    z.object({ meta: z.any().default(() => ({ id: randomUUID(), tags: new Map() })) }),
    {},
  ],
  [
    'an object with a conversion',
    z
      .object({
        meta: z
          .object({
            key,
            cents: z
              .number()
              .default(5)
              .transform((euros) => 100 * euros),
          })
          .prefault({}),
      })
      .transform((job) => ({ ...job, total: job.meta.cents })),
    {},
  ],
  [
    'a job with a flag for a missing id',
    z
      .object({ id: z.string().optional() })
      .transform(({ id }) => ({ id: id ?? randomUUID(), isNew: id === undefined })),
    {},
  ],
  ['nested objects of records by id', rowsOf(keyedById({ lines: keyedById({}) })), { rows: [{ lines: [{}] }] }],
  ['a job that is sorted at random', keyed.transform(byKey), TWO],
  ['a job that is filtered', keyed.transform((all) => all.slice(1)), TWO],
  [
    'an array that is too long to store',
    rowsOf(z.array(z.object({ id: filled, body: z.string() }))),
    { rows: [{ id: '', body: 'x'.repeat(33_000) }] },
  ],
  [
    'an array that is not JSON',
    rowsOf(z.array(z.object({ id: filled, url: z.string().transform((url) => new URL(url)) }))),
    { rows: [{ id: '', url: 'https://example.com/' }] },
  ],
  [
    'a filtered array with URLs',
    z.array(z.object({ n: z.number(), url, key })).transform((all) => all.slice(1)),
    LINKS,
  ],
  [
    'a filtered array with URLs and renamed keys',
    z.array(z.object({ url, key })).transform((all) => all.slice(1).map(renamed)),
    LINKS,
  ],
  ['a renamed time', z.object({ key: seconds }).transform(renamed), {}],
  ['a frozen object with a renamed key', z.object({ key }).transform(renamed).readonly(), {}],
  ['an instance of a class', z.object({ key }).transform((fields) => new Order(fields)), {}],
  [
    'a time that replaces a given value',
    z.object({ due: z.number().transform((s) => Math.floor(Date.now() / 1_000) + s) }),
    { due: 60 },
  ],
  [
    'a time that equals a given one',
    z.object({ sent: z.number(), at: seconds }),
    { sent: () => Math.floor(Date.now() / 1_000) },
  ],
  [
    'a map by names',
    z.record(z.string(), z.object({ key })).transform((all) => new Map(Object.entries(all))),
    { a: {} },
  ],
  [
    'an instance whose JSON omits them',
    z.object({ key }).transform((fields) => Object.assign(Object.create({ toJSON: () => ({}) }), fields)),
    {},
  ],
  ['an object with a getter', z.object({}).transform(withPath), {}],
  [
    'a graph of steps',
    z.array(z.object({})).transform((all) => {
      const steps: object[] = []
      for (const _ of all) steps.push({ id: randomUUID(), after: steps.slice(-2) })
      return steps
    }),
    Array(20).fill({}),
  ],
  [
    'a time that equals one which the schema removes',
    z.object({ at: seconds }),
    { sent: () => Math.floor(Date.now() / 1_000) },
  ],
  [
    'an object that decides the type of another field',
    z
      .object({ meta: z.object({ key, share: z.number().default(Math.random) }).prefault({}) })
      .transform((job) => ({ ...job, trace: job.meta.share < 0.5 ? job.meta.key : null })),
    {},
  ],
  [
    'a renamed time that equals one which the schema removes',
    z.object({ key: seconds }).transform(renamed),
    { sent: () => Date.now() },
  ],
  [
    'rows that also form a map',
    rowsOf(z.array(z.object({ key, tags: z.array(key).default([]) }))).transform(({ rows }) => ({
      byKey: new Map((rows as { key: string }[]).map((row) => [row.key, row])),
      rows,
    })),
    { rows: [{}] },
  ],
  [
    'a time that replaces a zero and equals a given one',
    z.object({ sent: z.number(), at: z.number().transform((at) => at || Math.floor(Date.now() / 1_000)) }),
    { sent: () => Math.floor(Date.now() / 1_000), at: 0 },
  ],
  [
    'a time that replaces an older one and equals a given one',
    z.object({ sent: z.number(), at: z.number().transform(() => Math.floor(Date.now() / 1_000)) }),
    { sent: () => Math.floor(Date.now() / 1_000), at: () => Math.floor(Date.now() / 1_000) - 999 },
  ],
  [
    'an instance with many of them',
    z
      .object(Object.fromEntries(Array.from({ length: 40 }, (_, n) => [`key${n}`, key])))
      .transform((fields) => Object.assign(Object.create({}), fields)),
    {},
  ],
  ['a map', keyed.transform((all) => new Map(all.map((row) => [row.key, row]))), TWO],
  ['an array that is sorted asynchronously', rowsOf(keyed.transform(async (all) => byKey(all))), { rows: TWO }],
  ['a filtered array with times', rowsOf(timed.transform((all) => all.slice(1))), { rows: TWO }],
  [
    'a reversed array with times',
    rowsOf(timed.transform((all) => all.toReversed())),
    { rows: [{ n: 0, at: 5 }, { n: 1 }] },
  ],
] as const)
  test(`the defaults in ${name} stay the same`, () =>
    TestCluster.with(CLUSTER, async ({ client: db }) => {
      // A random order can repeat by chance.
      for (let round = 0; round < 12; round++) {
        const raw = new Queue(db, `q${round}`)
        await raw.push(JSON.stringify(job, (_, field) => (typeof field === 'function' ? field() : field)))
        const values = await valuesOfOneJob(raw.json(schema as z.ZodType))
        assert.deepEqual(values, Array(5).fill(values[0]))
      }
    }))

test('times that a schema converts in an array cost no request', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const schema = rowsOf(z.array(z.object({ at: z.coerce.date() })).transform((all) => all.toReversed()))
    await new Queue(db, 'q').push('{"rows":[{"at":"2027-01-01T00:00:00Z"},{"at":"2027-01-02T00:00:00Z"}]}')
    const counted = countRequests(db)
    await take(new Queue(counted.client, 'q').json(schema))
    assert.equal(counted.requests, 1)
  }))

test('a later version of the schema gets its new field, and the kept defaults', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const row = z.object({ tag: z.string().toLowerCase(), name: z.string(), key })
    const job = {
      rows: [
        { tag: 'A', name: 'one', quantity: 2 },
        { tag: 'a', name: 'two', quantity: 3 },
      ],
    }
    for (const isReversed of [false, true]) {
      const raw = new Queue(db, `q${isReversed}`)
      const takeRows = async (element: z.ZodType<{ key: string; quantity?: number }>) => {
        const rows = z.array(element).transform((all) => (isReversed ? all.toReversed() : all))
        const taken = await take(raw.json(z.object({ rows })))
        await taken.giveBack()
        return taken.value.rows
      }
      await raw.push(JSON.stringify(job))
      const [before, after] = [await takeRows(row), await takeRows(row.extend({ quantity: z.number() }))]
      assert.deepEqual(
        after.map(({ quantity }) => quantity),
        isReversed ? [3, 2] : [2, 3],
      )
      assert.partialDeepStrictEqual(after, before)
      assert.deepEqual(await takeRows(row.extend({ quantity: z.number() })), after)
    }
  }))

test('workers whose schemas give a default different types each keep their own', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    await raw.push('{}')
    const schemas: z.ZodType[] = [
      z.object({ key, at: z.date().default(() => new Date()) }),
      z.object({
        key: z.number().default(Math.random),
        at: z.string().catch(() => new Date().toISOString().slice(0, 19)),
      }),
    ]
    const values: unknown[] = []
    for (const schema of [...schemas, ...schemas]) {
      const job = await take(raw.json(schema))
      values.push(job.value)
      await job.giveBack({ delay: 1_000 })
    }
    assert.deepEqual(values.slice(2), values.slice(0, 2))
  }))

const literal = (text: string) => z.literal(text).default(text)
const meta = (fields: z.ZodRawShape) => z.object({ key, ...fields }).prefault({})

for (const [name, before, after, expected] of [
  ['null', key, z.number().nullable().default(null), null],
  ['an element', z.array(z.string()).default(() => [randomUUID()]), z.array(z.number()).default([1]), [1]],
  ['a literal date', literal('2025-01-01'), literal('2026-01-01'), '2026-01-01'],
  ['a constant', meta({ mode: z.enum(['x']).default('x') }), meta({ mode: z.enum(['p']).default('p') }), { mode: 'p' }],
] as const)
  test(`a kept default does not replace ${name} that a later schema requires`, () =>
    TestCluster.with(CLUSTER, async ({ client: db }) => {
      const raw = new Queue(db, 'q')
      await raw.push('{}')
      await (await take(raw.json(z.object({ field: before })))).giveBack()
      assert.partialDeepStrictEqual((await take(raw.json(z.object({ field: after })))).value, { field: expected })
    }))

test('a later version of the schema gets the types and fields of its own default object', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    await raw.push('{}')
    const takeMeta = async (fields: z.ZodRawShape): Promise<Record<string, unknown>> => {
      const job = await take(raw.json(z.object({ meta: z.object(fields).prefault({}) })))
      await job.giveBack()
      return job.value.meta
    }
    const first = await takeMeta({ key })
    assert.deepEqual(await takeMeta({ key, priority: z.number().default(2) }), { ...first, priority: 2 })
    const numbered = { key: z.number().default(Math.random) }
    const changed = await takeMeta(numbered)
    assert.deepEqual([typeof changed.key, await takeMeta(numbered)], ['number', changed])
  }))

test('a kept object survives a later schema that gives it a constant, or requires it', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    await raw.push('{}')
    const takeMeta = async (schema: z.ZodType): Promise<unknown> => {
      const job = await take(raw.json(z.object({ meta: schema })))
      await job.giveBack()
      return job.value.meta
    }
    const generate = () => ({ id: randomUUID() })
    const first = await takeMeta(z.object({ id: z.string() }).default(generate))
    const extended = z.object({ id: z.string(), n: z.number().default(1) })
    assert.deepEqual(await takeMeta(extended.default(generate as never)), { ...Object(first), n: 1 })
    assert.deepEqual(await takeMeta(z.object({ id: z.string() })), first)
  }))

test('a redelivery stores nothing more', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const schema = z.object({ key, meta: meta({ at: z.number().default(Date.now) }) })
    await new Queue(db, 'q').push('{}')
    await (await take(new Queue(db, 'q').json(schema))).giveBack()
    const counted = countRequests(db)
    await take(new Queue(counted.client, 'q').json(schema))
    assert.equal(counted.requests, 1)
  }))

test('a later schema derives its fields from the kept ones of a generated object', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const before = z.object({ meta: z.object({ key }).prefault({}) })
    const after = before.transform((job) => ({ ...job, path: `/${job.meta.key}` }))
    const raw = new Queue(db, 'q')
    await raw.push('{}')
    const first = await take(raw.json(before))
    await first.giveBack()
    assert.deepEqual((await take(raw.json(after))).value, { ...first.value, path: `/${first.value.meta.key}` })
  }))

test('an object with generated names gets the new fields of a later schema', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const byId = (fields: z.ZodRawShape) => z.object({ rows: keyedById(fields) })
    const raw = new Queue(db, 'q')
    await raw.push('{"rows":[{}]}')
    await (await take(raw.json(byId({})))).giveBack()
    const { rows } = (await take(raw.json(byId({ currency: z.string().default('EUR') })))).value
    assert.partialDeepStrictEqual(Object.values(rows), [{ currency: 'EUR' }])
  }))

for (const isRenamed of [false, true])
  test(`a variant in a filtered array gets a new field that another one had, with ${isRenamed ? 'renamed' : 'plain'} keys`, () =>
    TestCluster.with(CLUSTER, async ({ client: db }) => {
      const raw = new Queue(db, 'q')
      const size = z.number().default(1)
      const takeRows = async (fields: z.ZodRawShape) => {
        const variants = [
          z.object({ type: z.literal('a'), key, ...fields }),
          z.object({ type: z.literal('b'), n: z.number(), key, size }),
        ] as const
        const rows = z.array(z.discriminatedUnion('type', variants)).transform((all) => all.slice(1))
        const job = await take(raw.json(rows.transform((all): object[] => (isRenamed ? all.map(renamed) : all))))
        await job.giveBack()
        return job.value
      }
      await raw.push('[{"type":"b","n":0},{"type":"a"},{"type":"b","n":1}]')
      const [before, after] = [await takeRows({}), await takeRows({ size })]
      assert.partialDeepStrictEqual(after, [
        { type: 'a', size: 1 },
        { type: 'b', size: 1 },
      ])
      if (!isRenamed) assert.partialDeepStrictEqual(after, before)
      assert.deepEqual([await takeRows({}), await takeRows({ size })], [before, after])
    }))

test('a renamed key never moves to another row when a later schema changes their order', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    await raw.push(JSON.stringify(TWO))
    const rows = keyed.transform((all) => all.map(renamed))
    const first = await take(raw.json(rows))
    await first.giveBack()
    const { value } = await take(raw.json(rows.transform((all) => all.toReversed())))
    assert.deepEqual(
      value.map(({ n }) => n),
      [1, 0],
    )
    assert.notEqual(value[0]?.id, first.value[0]?.id)
  }))

test('a later schema that rejects one default keeps the others', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    await raw.push('{}')
    const first = await take(raw.json(z.object({ dropped: key, key })))
    await first.giveBack()
    assert.deepEqual((await take(raw.json(z.strictObject({ key })))).value, { key: first.value.key })
  }))

test('a kept field does not change an object that the application shares', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const plan = { changed: '2026-01-01' }
    const queue = new Queue(db, 'q').json(z.object({}).transform(() => ({ plan })))
    await queue.push({})
    await (await take(queue)).giveBack()
    plan.changed = '2026-02-02'
    assert.deepEqual(
      [(await take(queue)).value, plan],
      [{ plan: { changed: '2026-01-01' } }, { changed: '2026-02-02' }],
    )
  }))

test('a random choice among shared objects is kept, and changes none of them', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const create = () => Array.from({ length: 7 }, (_, n) => ({ n, limits: { n } }))
    const variants = create()
    let next = 0
    const queue = new Queue(db, 'q').json(z.object({}).transform(() => ({ variant: variants[next++ % 7] })))
    await queue.push({})
    const values = await valuesOfOneJob(queue)
    assert.deepEqual([values, variants], [Array(5).fill(values[0]), create()])
  }))

test('a given time with a fraction costs no request when it is converted and renamed', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    await new Queue(db, 'q').push(JSON.stringify({ t: Math.floor(Date.now() / 1_000) + 0.25 }))
    const counted = countRequests(db)
    const schema = z.object({ t: z.number() }).transform(({ t }) => ({ at: new Date(1_000 * t) }))
    await take(new Queue(counted.client, 'q').json(schema))
    assert.equal(counted.requests, 1)
  }))

test('a corrected schema computes its numbers again', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    await raw.push('{"phone":"5551234567"}')
    for (const n of [1, 2]) {
      const computed = { third: (10 * n) / 3, bytes: n * 1e9, cents: n * new Date().getFullYear() }
      const schema = z.object({ phone: z.string() }).transform(({ phone }) => ({ phone: `+${n}${phone}`, ...computed }))
      const job = await take(raw.json(schema))
      assert.deepEqual(job.value, { phone: `+${n}5551234567`, ...computed })
      await job.giveBack()
    }
  }))

const channel = z.object({ by: z.string().default('email') })

for (const [name, earlier, expected] of [
  ['none', channel.optional(), {}],
  ['another one', channel.default({ by: 'post' }), { notify: { by: 'post' } }],
] as const)
  test(`the default object of a later schema does not reach an earlier one that has ${name}`, () =>
    TestCluster.with(CLUSTER, async ({ client: db }) => {
      const raw = new Queue(db, 'q')
      await raw.push('{}')
      await (await take(raw.json(z.object({ notify: meta({}) })))).giveBack()
      assert.deepEqual((await take(raw.json(z.object({ notify: earlier })))).value, expected)
    }))

test('a time that cannot be stored leaves the renamed keys of its rows', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const at = seconds.transform((time) => new URL(`https://example.com/?at=${time}`))
    const raw = new Queue(db, 'q')
    await raw.push('[{},{}]')
    const values = await valuesOfOneJob(raw.json(z.array(z.object({ key, at }).transform(renamed))))
    const ids = (values as { id: string }[][]).map((rows) => rows.map(({ id }) => id))
    assert.deepEqual(ids, Array(5).fill(ids[0]))
  }))

test('a retry receives the shared objects and the references that the first attempt did', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const plan = { since: new Date(0) }
    const schema = z.object({}).transform(() => {
      const order = { id: randomUUID(), plan, lines: [] as { order: object }[] }
      order.lines.push({ order })
      return order
    })
    const queue = new Queue(db, 'q').json(schema)
    await queue.push({})
    const first = await take(queue)
    await first.giveBack()
    const { value } = await take(queue)
    assert.equal(value.id, first.value.id)
    assert.equal(value.plan, plan)
    assert.equal(value.lines[0]?.order, value)
  }))
