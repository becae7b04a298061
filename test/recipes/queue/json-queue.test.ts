/** Typed jobs, and stored jobs that a typed queue cannot decode. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import type { Schema } from '../../../src/client/index.ts'
import { errorValue, FlotillaError } from '../../../src/protocol/index.ts'
import { type JsonQueue, Queue } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const CLUSTER = { stores: 1 }
const EMPTY = { waiting: 0, active: 0, delayed: 0, dead: 0 }
const LEASE = { ttl: 30 }
const REFUSED = { code: 'INVALID_ARGUMENT' }

const Link = z.object({ url: z.string().transform((text) => new URL(text).host) })
type Link = Schema<{ url: string }>

/** Earlier validations take longer than later ones. */
function slow(schema: Link): Link {
  let delayMs = 100
  const validate = async (value: unknown) => {
    delayMs = Math.max(1, delayMs - 10)
    await sleep(delayMs)
    return await schema['~standard'].validate(value)
  }
  return { '~standard': { validate } }
}

const SCHEMAS = { synchronous: (): Link => Link, asynchronous: () => slow(Link) }
const linkTo = (host: string) => ({ url: `https://${host}/` })
/** Not UTF-8, empty, not JSON, of another type, and one that makes the schema throw. */
const INVALID = [Uint8Array.of(255), '', '{secret', '{"url":["secret"]}', '{"url":"secret"}'].map((value) =>
  typeof value === 'string' ? new TextEncoder().encode(value) : value,
)

async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}

/** Runs a worker for `durationMs`, and returns the handler's values and the arguments of `onError`. */
async function workFor<Value>(queue: JsonQueue<Value, never>, durationMs: number, handler = (): unknown => undefined) {
  const values: Value[] = []
  const failures: { error: FlotillaError; id: string; attempts: number; value: unknown; bytes: Uint8Array }[] = []
  const stop = new AbortController()
  setTimeout(() => stop.abort(), durationMs)
  await queue.work(({ value }) => values.push(value) && handler(), {
    signal: stop.signal,
    ttl: 2,
    onError: (error, job) => failures.push({ ...job, error: error as FlotillaError }),
  })
  return { values, failures }
}

for (const [kind, schemaOf] of Object.entries(SCHEMAS)) {
  const scenario = (
    name: string,
    run: (queue: Queue, typed: JsonQueue<{ url: string }>, cluster: TestCluster) => Promise<void>,
  ): void =>
    void test(`${kind} schema: ${name}`, () =>
      TestCluster.with(CLUSTER, async (cluster) => {
        const queue = new Queue(cluster.client, 'q', { maxAttempts: 3, backoff: 0 })
        await run(queue, queue.json(schemaOf()), cluster)
      }))

  scenario('jobs are stored as input and delivered as output, in order', async (queue, typed, { client: db }) => {
    await typed.push(linkTo('a'))
    const stored = await queue.take(LEASE)
    assert.equal(new TextDecoder().decode(stored?.value), '{"url":"https://a/"}')
    await stored?.giveBack()
    const job = await typed.take(LEASE)
    assert.deepEqual([job?.value, job?.attempts, job?.signal.aborted], [{ url: 'a' }, 2, false])
    await db.transact(async (tx) => {
      await job?.doneIn(tx)
      const reused = linkTo('')
      for (const host of 'bcd') typed.pushIn(tx.json(), Object.assign(reused, linkTo(host)))
      typed.pushIn(tx, linkTo('later'), { delay: 60_000 })
    })
    assert.deepEqual(await workFor(typed, 3_000), { values: [...'bcd'].map((url) => ({ url })), failures: [] })
    assert.deepEqual([await typed.counts(), await typed.take(LEASE)], [{ ...EMPTY, delayed: 1 }, undefined])
  })

  scenario('an invalid value is refused, and fails its transaction', async (_, typed, { client: db }) => {
    const wrong = { url: 1 } as never
    await assert.rejects(typed.push(wrong), REFUSED)
    await assert.rejects(typed.push(undefined as never), REFUSED)
    const transaction = db.transact(async (tx) => {
      tx.put('order', 'paid')
      typed.pushIn(tx, linkTo('a'))
      typed.pushIn(tx, wrong)
    })
    await assert.rejects(transaction, REFUSED)
    assert.throws(() => typed.pushIn(db, linkTo('a')), REFUSED)
    assert.deepEqual([await db.get('order'), await typed.counts()], [undefined, EMPTY])
  })

  scenario('work reports invalid jobs, and keeps them as dead letters', async (queue, typed) => {
    for (const value of INVALID) await queue.push(value)
    await typed.push(linkTo('a'))
    const { values, failures } = await workFor(typed, 15_000)
    assert.deepEqual(values, [{ url: 'a' }])
    for (const attempt of [1, 2, 3])
      assert.deepEqual(
        failures.flatMap(({ attempts, bytes }) => (attempts === attempt ? [bytes] : [])).sort(),
        INVALID.toSorted(),
      )
    for (const { error, id, value } of failures) {
      assert.deepEqual([error.code, error.details, value], ['INVALID_VALUE', { id }, undefined])
      assert.doesNotMatch(error.message, /secret/)
    }
    const letters = await listOf(typed.deadLetters())
    assert.deepEqual(letters.map(({ bytes }) => bytes).sort(), INVALID.toSorted())
    for (const { error, value } of letters) assert.deepEqual([error?.code, value], ['INVALID_VALUE', undefined])
    for (const [i, letter] of letters.entries()) assert.equal(await (i === 0 ? letter.retry() : letter.remove()), true)
    assert.deepEqual([(await queue.take(LEASE))?.value, (await typed.counts()).dead], [letters[0]?.bytes, 0])
  })

  scenario('take rejects for an invalid job, which another schema can take later', async (queue, typed) => {
    const { id } = await queue.push('{"url":1}')
    await typed.push(linkTo('a'))
    await assert.rejects(typed.take(LEASE), (error: FlotillaError) => {
      assert.deepEqual([error.code, error.details], ['INVALID_VALUE', { id }])
      assert.deepEqual((error.cause as { path: unknown }[])[0]?.path, ['url'])
      return true
    })
    assert.deepEqual(await typed.counts(), { ...EMPTY, waiting: 1, delayed: 1 })
    assert.deepEqual((await typed.take(LEASE))?.value, { url: 'a' })
    assert.deepEqual((await queue.json().take({ ...LEASE, wait: 5_000 }))?.value, { url: 1 })
  })
}

test('an invalid job backs off even without a backoff, or by a longer one, until it is cancelled', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    for (const [options, attempts] of [
      [{ backoff: 0, maxBackoff: 0, maxAttempts: 50 }, [1, 2, 3]],
      [{ backoff: 60_000 }, [1]],
    ] as const) {
      const queue = new Queue(db, 'q', options)
      await db.transact(async (tx) => queue.pushIn(tx, '{'))
      const { failures } = await workFor(queue.json(), 6_000)
      assert.deepEqual(
        failures.map((failure) => failure.attempts),
        attempts,
      )
      assert.deepEqual([await queue.json().cancel(failures[0]?.id ?? ''), await queue.counts()], [true, EMPTY])
    }
  }))

test('a job whose handler throws keeps its value in onError and as a dead letter', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db.namespace('n/'), 'q', { maxAttempts: 1 }).json()
    const values = [null, 0, '', { a: [1] }]
    for (const value of values) await queue.push(value)
    const thrown = new Error('handler')
    const { failures } = await workFor(queue, 1_000, () => Promise.reject(thrown))
    assert.deepEqual(
      failures.map(({ error, value }) => [error, value]),
      values.map((value) => [thrown, value]),
    )
    const letters = await listOf(queue.deadLetters({ reverse: true }))
    assert.deepEqual(
      letters.map(({ error, value }) => [error, value]).reverse(),
      values.map((value) => [undefined, value]),
    )
    assert.equal(await queue.purge({ state: 'dead' }), values.length)
  }))

test('without onError, an invalid job is logged', (t) =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    await queue.push('{')
    const stop = new AbortController()
    const log = t.mock.method(console, 'error', () => stop.abort())
    await queue.json().work(() => assert.fail(), { signal: stop.signal })
    assert.equal((log.mock.calls[0]?.arguments.at(-1) as FlotillaError | undefined)?.code, 'INVALID_VALUE')
  }))

test('a throttled schema costs no attempt', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q', { maxAttempts: 1 })
    await queue.push('1')
    let calls = 0
    const validate = async (value: unknown) => {
      if (calls++ === 0) throw new FlotillaError(errorValue('OVERLOADED', 'injected', { outcome: 'none' }))
      return { value }
    }
    const { values, failures } = await workFor(queue.json({ '~standard': { validate } }), 4_000)
    assert.deepEqual([values, failures.map(({ error }) => error.code)], [[1], ['OVERLOADED']])
  }))

test('the handler does not start if the lease has ended during validation', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    const { id } = await queue.push('1')
    const validate = async (value: unknown) => {
      await queue.cancel(id)
      return await sleep(3_000, { value })
    }
    const { values, failures } = await workFor(queue.json({ '~standard': { validate } }), 4_000)
    assert.deepEqual([values, failures.map((failure) => failure.id)], [[], [id]])
  }))

test('a typed queue rejects bad arguments as the queue does', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    assert.throws(() => queue.json({} as never), REFUSED)
    const typed = queue.json()
    for (const call of [
      () => typed.work(undefined as never),
      () => typed.work(() => {}, { onError: 1 as never }),
      () => typed.work(() => {}, { concurency: 2, onError() {} } as never),
      () => typed.work(() => {}, null as never),
      () => typed.push(1, { ttl: 1 } as never),
      () => Reflect.apply(typed.push, typed, [1, {}, {}]),
      () => typed.take({} as never),
    ])
      await assert.rejects(call, REFUSED)
  }))
