/** The requests that `Queue.work` sends, and its behaviour under throttling and failures. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../src/client/index.ts'
import { RateLimit } from '../../../src/gateway/middleware/token-usage.ts'
import { errorValue, FlotillaError } from '../../../src/protocol/index.ts'
import { type Item, Queue } from '../../../src/recipes/index.ts'
import { startStore } from '../../support/cluster/running-store.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { countRequests } from '../count-requests.ts'
import { workFor as deliveriesIn } from './workers.ts'

const CLUSTER = { stores: 1 }
const ONCE = { maxAttempts: 1 }
const EMPTY = { waiting: 0, active: 0, delayed: 0, dead: 0 }
const failure = (code: 'OVERLOADED' | 'NOT_READY' | 'INVALID_ARGUMENT'): Promise<never> =>
  Promise.reject(new FlotillaError(errorValue(code, 'injected', { outcome: 'none' })))

/** Returns the attempt of each delivery. */
async function workFor(...call: Parameters<typeof deliveriesIn>): Promise<number[]> {
  return (await deliveriesIn(...call)).map(({ attempts }) => attempts)
}

/** Runs `before` ahead of each lock or queue operation. */
function intercept(t: TestContext, { router }: TestCluster, before: (name: string, fields: object) => unknown): void {
  const coordinate = router.coordinate.bind(router)
  t.mock.method(router, 'coordinate', async (...call: Parameters<typeof coordinate>) => {
    await before(call[0], call[2])
    return await coordinate(...call)
  })
}

async function queueOfOne(client: Client): Promise<Queue> {
  const queue = new Queue(client, 'q', ONCE)
  await queue.push('a')
  return queue
}

test('a worker fills all its slots, and afterwards polls like a single slot', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const idleRequests = async (concurrency: number): Promise<number> => {
      const counted = countRequests(db)
      const name = `q${concurrency}`
      await Promise.all(Array.from({ length: concurrency + 1 }, () => new Queue(db, name).push('a')))
      // The first slot frees alone, so its take is full, and further takes start on the empty queue.
      const handler = (_: Item, delivery: number) => sleep(1_000 + 100 * Math.min(delivery, 4))
      const working = workFor(new Queue(counted.client, name), 12_000, handler, { concurrency })
      await sleep(900)
      assert.deepEqual(await new Queue(db, name).counts(), { ...EMPTY, active: concurrency, waiting: 1 })
      await sleep(2_600)
      const before = counted.requests
      assert.equal((await working).length, concurrency + 1)
      return counted.requests - before
    }
    const [one, many] = [await idleRequests(1), await idleRequests(120)]
    assert(many <= 1.5 * one, `${many} requests instead of ${one}`)
  }))

test('a throttled handler or renewal costs no attempt', (t) =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = await queueOfOne(countRequests(db).client)
    t.mock.method(db, 'touch', () => failure('OVERLOADED'))
    const handler = async ({ signal }: Item, delivery: number): Promise<void> => {
      if (delivery === 1) await failure('OVERLOADED')
      if (delivery === 2) await sleep(60_000, undefined, { signal })
    }
    assert.deepEqual([await workFor(queue, 10_000, handler, { ttl: 2 }), await queue.counts()], [[1, 1, 1], EMPTY])
  }))

test('a job that always throws backs off, unless the backoff is 0', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const [usual, eager] = [new Queue(db, 'usual'), new Queue(db, 'eager', { backoff: 0, maxAttempts: 4 })]
    for (const queue of [usual, eager]) await queue.push('a')
    assert.deepEqual(await workFor(usual, 5_000, () => assert.fail()), [1, 2, 3])
    assert.deepEqual(await workFor(eager, 500, () => assert.fail()), [1, 2, 3, 4])
  }))

test('a take that is throttled beyond the TTL, and a completion that is for a minute, cost no attempt', (t) =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const queue = await queueOfOne(cluster.client)
    const untilMs = Date.now() + 70_000
    intercept(t, cluster, async (name) => {
      // The HTTP client retries a 429 within one call.
      if (name === 'queues/take') await sleep(6_000)
      if (name === 'queues/done' && Date.now() < untilMs) await failure('OVERLOADED')
    })
    assert.deepEqual([await workFor(queue, 8_000, undefined, { ttl: 5 }), await queue.counts()], [[1], EMPTY])
  }))

test('a busy worker outlasts an outage, and closing its namespace ends it and releases all its jobs', (t) =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const tenant = cluster.client.namespace('t/')
    const queue = new Queue(tenant, 'q')
    for (const value of 'abcdef') await queue.push(value)
    let takes = 0
    intercept(t, cluster, (name) => name === 'queues/take' && ++takes > 1 && takes < 12 && failure('NOT_READY'))
    assert.equal((await workFor(queue, 3_000, (_, delivery) => sleep(20 * delivery), { concurrency: 3 })).length, 6)
    for (const value of 'abc') await queue.push(value)
    const working = workFor(queue, 60_000, () => sleep(1_000), { concurrency: 4 })
    await sleep(500)
    await tenant.close()
    assert.deepEqual(await new Queue(cluster.client, 't/q').counts(), { ...EMPTY, waiting: 3 })
    await assert.rejects(working, { code: 'CLOSED' })
  }))

test("each job of a take counts towards the token's rate", async (t) => {
  const secret = (name: string): string => `${name}-token-0123456789abcdef`
  const entry = (name: string, rate: number): string =>
    `{ name: ${name}, role: admin, rate: ${rate}, hash: "sha256:${createHash('sha256').update(secret(name)).digest('hex')}" }`
  const { base } = await startStore(t, { 'gateway.tokens': `[${entry('producer', 100)}, ${entry('worker', 3)}]` })
  const post = (name: string, action: string, fields: object): Promise<Response> =>
    fetch(`${base}/queues/${action}`, {
      method: 'POST',
      headers: { authorization: `Bearer ${secret(name)}` },
      body: JSON.stringify({ queue: 'q', ...fields }),
    })
  // The buckets are never refilled.
  const { take } = RateLimit.prototype
  t.mock.method(RateLimit.prototype, 'take', function (this: RateLimit, operations: number) {
    return take.call(this, operations, 0)
  })
  for (const value of 'abcde') await post('producer', 'push', { value })
  const { jobs } = Object(await (await post('worker', 'take', { ttl: 600, limit: 100 })).json())
  assert.deepEqual([jobs.length, (await post('worker', 'take', { ttl: 600 })).status], [3, 429])
})

test('a throttled worker halves its slots, and regains them as jobs complete', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q', ONCE)
    await Promise.all(Array.from({ length: 30 }, () => queue.push('a')))
    const handler = (_: Item, delivery: number) => sleep(1_000).then(() => delivery <= 4 && failure('OVERLOADED'))
    const working = workFor(queue, 6_000, handler, { concurrency: 4 })
    await sleep(1_500)
    assert.equal((await queue.counts()).active, 2)
    await sleep(4_000)
    assert.equal((await queue.counts()).active, 4)
    await working
  }))
