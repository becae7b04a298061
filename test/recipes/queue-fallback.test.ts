/** The client-side queue protocol, which a wrapped client uses as it would in an older cluster. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Cluster, createCluster, FlotillaError } from '../../src/index.ts'
import { world } from '../../src/recipes/coordination.ts'
import { type DeadLetter, type Item, Queue } from '../../src/recipes/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { countRequests } from './count-requests.ts'

const TAKE = { ttl: 600 }
const HOUR_MS = 3_600_000
const text = (item?: { value: Uint8Array }): string | undefined => item && Buffer.from(item.value).toString()
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const id = (number: number): string => String(number).padStart(16, '0')
const take = async (queue: Queue): Promise<Item> => (await queue.take(TAKE)) ?? assert.fail('the queue is empty')
let db: Cluster

before(async () => {
  db = await createCluster({ stores: 3, shards: 1 })
})
after(() => db.close())

async function drain(queue: Queue): Promise<unknown[]> {
  const values: unknown[] = []
  for (let item = await queue.take(TAKE); item !== undefined; item = await queue.take(TAKE)) {
    values.push(text(item))
    assert.equal(await item.done(), true)
  }
  return values
}

test('200 concurrent pushes make 400 requests, and all 200 items can be in progress', async () => {
  const counted = countRequests(db)
  const queue = new Queue(counted.client, 'wide')
  await Promise.all(range(200).map((i) => queue.push(String(i))))
  assert.equal(counted.requests, 400)
  const items = await Promise.all(range(200).map(() => take(queue)))
  assert.equal(new Set(items.map(text)).size, 200)
  assert.equal(await queue.take(TAKE), undefined)
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 200, delayed: 0, dead: 0 })
  await Promise.all(items.map((item) => item.done()))
  assert.equal(await db.count({ prefix: 'wide/' }), 2, 'only the two counters remain')
})

test('a returned item goes to the end, unchanged and only once, across shards', async () => {
  const shard = (await db.admin.shards()).find(({ kind }) => kind === 'data')
  await db.admin.split(shard?.id ?? assert.fail(), { key: `back/items/${id(2)}` })
  const queue = new Queue(countRequests(db).client, 'back')
  for (const value of ['a', 'b', 'c']) await queue.push(value)
  const item = await take(queue)
  item.value.fill(0)
  await Promise.all([item.giveBack(), item.giveBack()])
  assert.deepEqual(await drain(queue), ['b', 'c', 'a'])
})

test('a worker that has lost its item cannot give it back', async () => {
  const queue = new Queue(countRequests(db).client, 'lost')
  await queue.push('a')
  const stale = await take(queue)
  await db.del(`lost/taken/${id(1)}`)
  const current = await take(queue)
  await stale.giveBack()
  assert.deepEqual([current.attempts, await queue.take(TAKE), await current.done()], [2, undefined, true])
})

test('an abandoned item is redelivered ahead of the backlog', async () => {
  const queue = new Queue(countRequests(db).client, 'abandoned')
  for (const value of ['a', 'b', 'c']) await queue.push(value)
  await take(queue)
  await db.del(`abandoned/taken/${id(1)}`)
  assert.deepEqual(await drain(new Queue(countRequests(db).client, 'abandoned')), ['a', 'b', 'c'])
})

test('backoff doubles up to its limit, and the last attempt makes a dead letter', async (t) => {
  let nowMs = HOUR_MS
  t.mock.method(world.clock, 'wallMs', () => nowMs)
  const queue = new Queue(countRequests(db).client, 'retry', { maxAttempts: 4, backoff: 1_000, maxBackoff: 3_000 })
  await queue.push('a', { delay: 500 })
  for (const [i, delayMs] of [500, 1_000, 2_000, 3_000].entries()) {
    nowMs += delayMs - 1
    assert.equal(await queue.take(TAKE), undefined)
    assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 1, dead: 0 })
    nowMs++
    const item = await take(queue)
    assert.equal(item.attempts, i + 1)
    await item.giveBack()
  }
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
  const letter: DeadLetter = (await queue.deadLetters().next()).value
  assert.deepEqual([text(letter), letter.attempts, await letter.retry(), await letter.retry()], ['a', 4, true, false])
  assert.equal((await take(queue)).attempts, 1)
  assert.equal(await queue.take(TAKE), undefined)
})

test('an item whose workers keep dying becomes a dead letter', async () => {
  const queue = new Queue(countRequests(db).client, 'poison', { maxAttempts: 2 })
  await queue.push('a')
  for (const attempts of [1, 2]) {
    assert.equal((await take(queue)).attempts, attempts)
    await db.del(`poison/taken/${id(1)}`)
  }
  assert.equal(await queue.take(TAKE), undefined)
  const letter: DeadLetter = (await queue.deadLetters().next()).value
  assert.deepEqual([text(letter), letter.attempts, await letter.remove()], ['a', 2, true])
})

test('50 transactions enqueue without conflicts, and an aborted one enqueues nothing', async () => {
  const queue = new Queue(countRequests(db).client, 'outbox')
  const aborted = db.transact(async (tx) => {
    queue.pushIn(tx, 'aborted')
    throw new RangeError('rolled back')
  })
  await assert.rejects(aborted, RangeError)
  await Promise.all(range(50).map((i) => db.transact(async (tx) => queue.pushIn(tx, id(i)), { attempts: 1 })))
  const items = await Promise.all(range(50).map(() => take(new Queue(countRequests(db).client, 'outbox'))))
  assert.deepEqual(items.map(text).sort(), range(50).map(id))
  assert.equal(await queue.take(TAKE), undefined)
})

test('scheduled items of the maximum size are delivered in order', async () => {
  const queue = new Queue(countRequests(db).client, 'large')
  for (const i of range(5)) await db.transact(async (tx) => queue.pushIn(tx, new Uint8Array(1 << 20).fill(i)))
  for (const i of range(5)) assert.equal((await take(queue)).value.at(-1), i)
})

test('a blocking take receives later and delayed items, and can time out or be aborted', async () => {
  const queue = new Queue(countRequests(db).client, 'idle')
  assert.equal(await queue.take({ ...TAKE, wait: 20 }), undefined)
  const stop = new AbortController()
  const takes: Promise<Item | undefined>[] = []
  for (const i of range(3)) {
    await poll('the earlier workers wait', 30_000, async () => (await db.count({ prefix: 'idle/\0' })) === i)
    takes.push(new Queue(countRequests(db).client, 'idle').take({ ...TAKE, wait: HOUR_MS, signal: stop.signal }))
  }
  await poll('all workers wait', 30_000, async () => (await db.count({ prefix: 'idle/\0' })) === 3)
  await queue.push('now')
  await queue.push('later', { delay: 200 })
  assert.deepEqual([text(await takes[0]), text(await takes[1])], ['now', 'later'])
  stop.abort()
  await assert.rejects(Promise.all(takes), { code: 'ABORTED' })
})

test('the cursor skips a million completed numbers, and an item written behind it is found', async () => {
  await db.put('gap/last', '1000000')
  const counted = countRequests(db)
  const queue = new Queue(counted.client, 'gap')
  await queue.push('new')
  assert.equal(text(await take(queue)), 'new')
  assert(counted.requests <= 20, `${counted.requests} requests`)
  await db.put(`gap/items/${id(7)}`, 'slow')
  await db.put('gap/items/nested/last', '1')
  assert.deepEqual(await drain(queue), ['slow'])
})

test('the queue works in a cluster without increments', async () => {
  const { client } = countRequests(db)
  client.increment = async () => {
    throw new FlotillaError({
      code: 'INVALID_ARGUMENT',
      message: 'unknown operation',
      outcome: 'none',
      retryable: false,
    })
  }
  const queue = new Queue(client, 'old')
  for (const value of ['a', 'b', 'c']) await queue.push(value)
  assert.deepEqual(await drain(queue), ['a', 'b', 'c'])
})

test('a stale delivery and a counter that was set back lose no job', async () => {
  const queue = new Queue(countRequests(db).client, 'reset')
  await queue.push('a')
  const stale = await take(queue)
  await db.deleteRange({ prefix: 'reset/' })
  await queue.push('b')
  await db.del('reset/last')
  await queue.push('c')
  assert.equal(await stale.done(), false)
  assert.deepEqual(await drain(queue), ['b', 'c'])
})
