/** Every attempt of a typed job sees the same defaults, or the job is invalid. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { z } from 'zod'
import { LIMITS } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { type JsonQueue, Queue } from '../../../src/recipes/index.ts'
import { stabilize } from '../../../src/recipes/queue/defaults.ts'
import { defaultsOf } from '../../../src/recipes/queue/item.ts'
import { parseKept } from '../../../src/recipes/queue/kept-defaults.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { ROOT } from '../../support/places.ts'
import { countRequests } from '../count-requests.ts'
import { key, LARGE, manyRows, renamed, rows, STORABLE, textOf, UNSTORABLE } from './fixtures/typed-jobs.ts'

const INVALID = { code: 'INVALID_VALUE' }
const WRITTEN_BY_0_8_0: Record<string, { defaults: string; value: string }> = JSON.parse(
  readFileSync(path.join(ROOT, 'test/recipes/queue/fixtures/defaults-0.8.0.json'), 'utf8'),
)

const take = async <Value>(queue: Pick<JsonQueue<Value, never>, 'take'>) =>
  (await queue.take({ ttl: 30, wait: 5_000 })) ?? assert.fail('the queue is empty')

/** Runs a test on the queue `q`, which has one job. */
function withJob(name: string, job: unknown, run: (queue: Queue, db: Client) => Promise<void>): void {
  test(name, () =>
    TestCluster.with({ stores: 1 }, async ({ client: db }) => {
      const queue = new Queue(db, 'q')
      await queue.json().push(job)
      await run(queue, db)
    }),
  )
}

/** Returns the value of one attempt, after which the clock advances. */
async function attempt<Value>(queue: Queue, schema: z.ZodType<Value>): Promise<Value> {
  const job = await take(queue.json(schema))
  await job.giveBack({ delay: 1_000 })
  return job.value
}

async function keptFor(queue: Queue): Promise<string | undefined> {
  const [job = assert.fail()] = await Array.fromAsync(queue.jobs())
  return defaultsOf(job)?.kept
}

async function keepFrom080(queue: Queue, name: string): Promise<void> {
  const job = await take(queue)
  await defaultsOf(job)?.keep?.(WRITTEN_BY_0_8_0[name]?.defaults ?? assert.fail(name))
  await job.giveBack()
}

for (const [name, [schema, job]] of Object.entries({ ...STORABLE, ...LARGE }))
  withJob(`all attempts and lists have the same value: ${name}`, job, async (raw) => {
    const queue = raw.json(schema)
    const [value, kept] = [await attempt(raw, schema), await keptFor(raw)]
    const second = await take(queue)
    await second.fail()
    const listed = [...(await Array.fromAsync(queue.jobs())), ...(await Array.fromAsync(queue.deadLetters()))]
    await queue.retry(second.id)
    const later = [second, ...listed, await take(queue)]
    assert.deepEqual(
      later.map((each) => each.value),
      Array(4).fill(value),
    )
    assert.equal(await keptFor(raw), kept)
    assert.deepEqual((await Array.fromAsync(raw.json().jobs()))[0]?.value, job)
  })

const withCycle = (fields: object) => {
  const order = { ...fields, lines: [] as object[] }
  order.lines.push({ order })
  return order
}
/** Its JSON would have billions of objects. */
const graph = (fields: object) => {
  const steps: object[] = []
  for (let i = 0; i < 50; i++) steps.push({ ...fields, after: steps.slice(-2) })
  return steps
}

for (const [name, [schema, job]] of Object.entries({
  ...UNSTORABLE,
  'keys in 20,000 rows': [rows, manyRows(20_000)],
  'text that is too large once it is escaped': [
    z.object({ path: z.string().default(() => randomUUID() + '/'.repeat(200_000)) }),
    {},
  ],
  'a time that a transform adds': [z.object({}).transform(() => ({ at: new Date(systemClock.wallMs()) })), {}],
  'a cycle': [z.object({ key }).transform(withCycle), {}],
  'a flag for a missing id': [
    z.object({ id: z.string().optional() }).transform(({ id }) => ({ id: id ?? randomUUID(), isNew: !id })),
    {},
  ],
  'a key that a removed field renews': [
    z.object({ renew: z.boolean().optional(), key }).transform((job) => ({ key: job.renew ? randomUUID() : job.key })),
    { renew: true },
  ],
  'an instance that would come back as a plain object': [
    z.object({ meta: z.any().default(() => Object.assign(Object.create({ method() {} }), { id: randomUUID() })) }),
    {},
  ],
} as const))
  withJob(`a value that varies and cannot be stored is invalid: ${name}`, job, async (raw) => {
    await assert.rejects(take(raw.json(schema as z.ZodType)), INVALID)
    assert.equal(await keptFor(raw), undefined)
  })

for (const [name, schema, job] of [
  ['removed fields', z.object({ key }), { key: 'given', unknown: 1 }],
  ['a date', z.object({ at: z.coerce.date() }), { at: '2027-01-01T00:00:00.000Z' }],
  ['a renamed field', z.object({ key }).transform(renamed), { key: 'given' }],
  ['a conversion', z.number().transform((n) => 100 * n), 19.5],
  ['a closure', z.object({}).transform(() => ({ run: () => {} })), {}],
  ['a cycle', z.object({}).transform(withCycle), {}],
  ['a graph', z.object({}).transform(graph), {}],
  ['a large constant', z.object({ padding: z.string().default('x'.repeat(2 ** 20)) }), {}],
] as [string, z.ZodType, unknown][])
  withJob(`a value that does not vary is delivered without a further request: ${name}`, job, async (_, db) => {
    const counted = countRequests(db)
    const { value } = await take(new Queue(counted.client, 'q').json(schema))
    assert.equal(counted.requests, 1)
    if (name !== 'a graph') assert.equal(textOf(value), textOf(schema.parse(job)))
  })

for (const [name, [schema, job]] of Object.entries({ ...STORABLE, ...UNSTORABLE }))
  withJob(`the defaults that 0.8.0 has stored give its value: ${name}`, job, async (raw) => {
    await keepFrom080(raw, name)
    for (let i = 0; i < 2; i++) assert.equal(textOf(await attempt(raw, schema)), WRITTEN_BY_0_8_0[name]?.value)
  })

withJob('a patch of 0.8.0 does not move a key to another row', { rows: manyRows(2) }, async (raw) => {
  await keepFrom080(raw, 'renamed keys in rows')
  const reversed = z.object({ rows: rows.transform((all) => all.map(renamed).reverse()) })
  await assert.rejects(take(raw.json(reversed)), INVALID)
})

withJob('a patch of 0.8.0 does not change an object that the application shares', {}, async (raw) => {
  await keepFrom080(raw, 'a renamed key')
  const shared = { id: 'shared' }
  const value = await attempt(
    raw,
    z.object({}).transform(() => shared),
  )
  assert.deepEqual([textOf(value), shared], [WRITTEN_BY_0_8_0['a renamed key']?.value, { id: 'shared' }])
})

withJob('a worker that dies has stored the defaults', {}, async (raw, db) => {
  const queue = raw.json(z.object({ key }))
  const { value } = await take(queue)
  await db.deleteRange({ prefix: 'q/taken/' })
  assert.deepEqual((await take(queue)).value, value)
})

withJob('the jobs of a schedule have different defaults', {}, async (_, db) => {
  const queue = new Queue(db, 'ticks').json(z.object({ key }))
  await queue.schedule('tick', { cron: '* * * * * *' }, {})
  assert.notEqual((await take(queue)).value.key, (await take(queue)).value.key)
})

withJob('constants in many rows do not displace a key', { rows: manyRows(2_000) }, async (raw) => {
  const schema = z.object({
    rows: z.array(z.object({ n: z.number(), note: z.string().default('x'.repeat(600)) })),
    key,
  })
  assert.deepEqual(await attempt(raw, schema), await attempt(raw, schema))
})

test('a deep job keeps its defaults', () =>
  TestCluster.with({ stores: 1 }, async ({ client: db }) => {
    const raw = new Queue(db, 'q')
    await raw.push(`{"doc":${'['.repeat(20_000)}${']'.repeat(20_000)}}`)
    const schema = z.object({ doc: z.unknown(), key })
    assert.equal((await attempt(raw, schema)).key, (await attempt(raw, schema)).key)
  }))

withJob('a later schema receives the stored constants, and adds its own fields once', {}, async (raw) => {
  const before = z.object({ priority: z.number().default(1), meta: z.object({ key }).prefault({}) })
  const after = z.object({ priority: z.number().default(2), meta: z.object({ key, trace: key }).prefault({}) })
  const [first, second] = [await attempt(raw, before), await attempt(raw, after)]
  assert.partialDeepStrictEqual(second, first)
  assert.deepEqual([await attempt(raw, before), await attempt(raw, after)], [first, second])
})

for (const [name, lossy, given] of [
  ['a fallback', z.enum(['mail', 'sms']).catch('mail'), 'push'],
  ['rounding', z.number().transform(Math.round), 19.99],
  ['lower case', z.string().toLowerCase(), '/A/b.TXT'],
  ['a filter', z.array(z.string()).transform((all) => all.filter(Boolean)), ['', 'a']],
  ['splitting', z.string().transform((text) => text.split(',')), 'a,b'],
  ['a day', z.iso.date().transform((text) => new Date(text)), '2027-01-01'],
] as [string, z.ZodType, unknown][])
  withJob(`a corrected schema receives the pushed field, and the stored key: ${name}`, { given }, async (raw) => {
    await attempt(raw, z.object({ given: lossy }))
    assert.equal(await keptFor(raw), undefined)
    const first = await attempt(raw, z.object({ given: lossy, key }))
    assert.deepEqual(await attempt(raw, z.object({ given: z.unknown(), key })), { given, key: first.key })
  })

/** Validates a job under a wall clock that stands still, and counts the waits. */
async function stabilized(schema: z.ZodType, job: unknown, keep = async () => {}) {
  let sleeps = 0
  const after = (_: number, run: () => void) => {
    sleeps++
    queueMicrotask(run)
    return { cancel() {} }
  }
  const typed = {
    schema,
    kept: parseKept(undefined),
    parse: () => structuredClone(job),
    decode: () => schema.parse(job),
  }
  const value = await stabilize(typed, keep, { clock: { wallMs: () => 0 }, awaited: { after } })
  return { value, sleeps }
}

test('the wait for the next millisecond ends under a stopped clock, and removed fields need none', async () => {
  const schema = z.object({ n: z.number().default(1) })
  assert.deepEqual(await stabilized(schema, {}), { value: { n: 1 }, sleeps: 3 })
  assert.deepEqual(await stabilized(schema, { n: 2, unknown: 1 }), { value: { n: 2 }, sleeps: 0 })
})

test('defaults that the store rejects must be the same in two validations', async () => {
  const failing = (code: 'INVALID_ARGUMENT' | 'UNAVAILABLE') => () =>
    Promise.reject(new FlotillaError({ code, message: 'rejected', outcome: 'none', retryable: false }))
  const constant = z.object({ currency: z.string().default('EUR') })
  assert.deepEqual((await stabilized(constant, {}, failing('INVALID_ARGUMENT'))).value, { currency: 'EUR' })
  await assert.rejects(stabilized(z.object({ key }), {}, failing('INVALID_ARGUMENT')), INVALID)
  await assert.rejects(stabilized(constant, {}, failing('UNAVAILABLE')), { code: 'UNAVAILABLE' })
})

withJob('a schema that rejects one default keeps the others', { rows: [{}, {}] }, async (raw) => {
  const schemaOf = (fields: z.ZodRawShape) => z.object({ rows: z.array(z.strictObject({ key, ...fields })) })
  const first = await attempt(raw, schemaOf({ size: z.number().default(1) }))
  assert.deepEqual(await attempt(raw, schemaOf({})), { rows: first.rows.map((row) => ({ key: row.key })) })
})

withJob('schemas that give a default different types each keep their own', {}, async (raw) => {
  const [text, number] = [z.object({ key }), z.object({ key: z.number().default(Math.random) })]
  const both = async () => [await attempt(raw, text), await attempt(raw, number)]
  assert.deepEqual(await both(), await both())
})

const row = z.object({ tag: z.string().toLowerCase() })
const counted = z.array(row.extend({ quantity: z.number(), key }))
const ORDER = [
  { tag: 'B', quantity: 2 },
  { tag: 'A', quantity: 3 },
]

withJob('a later schema receives the fields of rows that the first one has removed', ORDER, async (raw) => {
  const [b, a] = await attempt(raw, z.array(row.extend({ key })))
  assert.deepEqual(await attempt(raw, counted), [
    { tag: 'b', quantity: 2, key: b?.key },
    { tag: 'a', quantity: 3, key: a?.key },
  ])
})

for (const [name, transform] of [
  ['sorted', (all) => all.toSorted((a, b) => a.tag.localeCompare(b.tag))],
  ['filtered', (all) => all.filter(({ tag }) => tag === 'a')],
] as [string, (all: { tag: string }[]) => unknown][])
  withJob(`the removed fields stay in their rows after a schema has ${name} them`, ORDER, async (raw) => {
    await attempt(raw, z.array(row).transform(transform))
    assert.partialDeepStrictEqual(await attempt(raw, counted), [
      { tag: 'b', quantity: 2 },
      { tag: 'a', quantity: 3 },
    ])
  })

withJob('a key is not stored for a row that the schema has moved away from its removed fields', ORDER, async (raw) => {
  const sorted = z.array(row.extend({ key })).transform((all) => all.toSorted((a, b) => a.tag.localeCompare(b.tag)))
  await assert.rejects(take(raw.json(sorted)), INVALID)
})

test('the largest defaults fit beside the longest id and error, and one more byte is rejected', () =>
  TestCluster.with({ stores: 1 }, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    await queue.push('', { id: '€'.repeat(LIMITS.jobIdCharsMax) })
    const defaults = '/"€'.repeat(1_000) + 'x'.repeat(LIMITS.jobDefaultsBytesMax - 11_000)
    const lastError = '/'.repeat(LIMITS.jobErrorBytesMax)
    const job = await take(queue)
    const keep = defaultsOf(job)?.keep ?? assert.fail()
    await assert.rejects(keep(`${defaults}x`), { code: 'INVALID_ARGUMENT' })
    await keep(defaults)
    await job.giveBack({ error: lastError })
    const again = await take(queue)
    assert.deepEqual([defaultsOf(again)?.kept === defaults, again.lastError], [true, lastError])
  }))
