/** Queues on the leader: delivery, receipts, ids, transactions and workers. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { clientScopeOf } from '../../../src/client/index.ts'
import { type Cluster, createCluster, defineMachine } from '../../../src/index.ts'
import { padded } from '../../../src/protocol/coordination/index.ts'
import { Counter, campaign, type DeadLetter, type Item, Queue, Semaphore } from '../../../src/recipes/index.ts'
import { scaled } from '../../support/scale.ts'

const TAKE = { ttl: 600 }
const HOUR_MS = 3_600_000
/** A counter that is ahead of the clock, so that the next numbers are known. */
const AHEAD = 4e15
const EMPTY = { waiting: 0, active: 0, delayed: 0, dead: 0 }
const INVALID = { code: 'INVALID_ARGUMENT' }
const text = (item?: { value: Uint8Array }): string | undefined => item && Buffer.from(item.value).toString()
const range = (length: number): string[] => Array.from({ length }, (_, i) => padded(i))
const take = async (queue: Queue, wait = 0): Promise<Item> =>
  (await queue.take({ ...TAKE, wait })) ?? assert.fail('the queue is empty')
const order = defineMachine({ name: 'order', apply: (tx, key) => Queue.pushIn(tx.json(), 'orders', key) })
/** The gate uses one store, so that machine load cannot cause an election. */
const STORES = Math.min(3, scaled(1))
let db: Cluster

before(async () => {
  db = await createCluster({ stores: STORES, shards: 1, machines: [order] })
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

test('many jobs are each delivered once, can all be in progress, and leave one key', async () => {
  // More than the leader handles in one round, or scans in one page.
  const jobs = 220 + scaled(100)
  const queue = new Queue(db, 'wide')
  await queue.take(TAKE)
  await Promise.all(range(jobs).map((value) => queue.push(value)))
  // A former leader's last round can lock jobs for callers that have left it. They are unavailable until it undoes that.
  const items = await Promise.all(range(jobs).map(() => take(queue, STORES === 1 ? 0 : 10_000)))
  assert.deepEqual(items.map(text).sort(), range(jobs))
  assert.equal(await queue.take(TAKE), undefined)
  assert.deepEqual(await queue.counts(), { ...EMPTY, active: jobs })
  await Promise.all(items.map((item) => item.done()))
  assert.equal(await db.count({ prefix: 'wide/' }), 1)
})

test('a job whose lock this leader did not grant is delivered only after that lock has ended', async () => {
  const queue = new Queue(db, 'inherited')
  await db.put('inherited/last', String(AHEAD))
  for (const value of ['taken', 'free']) await queue.push(value)
  const lock = await db.lock(`inherited/taken/${AHEAD + 1}`, TAKE)
  assert.deepEqual(await drain(queue), ['free'])
  await lock.release()
  assert.deepEqual(await drain(queue), ['taken'])
})

test('a returned job goes to the end, unchanged and only once, across shards', async () => {
  const shard = (await db.admin.shards()).find(({ kind }) => kind === 'data')
  await db.admin.split(shard?.id ?? assert.fail(), { key: `back/items/${AHEAD + 2}` })
  await db.put('back/last', String(AHEAD))
  const queue = new Queue(db, 'back')
  for (const value of ['a', 'b', 'c']) await queue.push(value)
  const item = await take(queue)
  await Promise.all([item.giveBack(), item.giveBack()])
  assert.deepEqual(await drain(queue), ['b', 'c', 'a'])
})

test('a stale delivery changes nothing, whichever of its keys were replaced', async () => {
  for (const [i, end] of ['0', '/m'].entries()) {
    const queue = new Queue(db, `stale${i}`)
    await queue.push('a')
    const stale = await take(queue)
    await db.deleteRange({ start: `stale${i}/`, end: `stale${i}${end}` })
    // A restore can write the same key again.
    await db.put(`stale${i}/items/${Number.parseInt(stale.id, 10)}`, 'b')
    assert.equal(await stale.done(), false)
    assert.deepEqual(await drain(queue), ['b'])
  }
  const queue = new Queue(db, 'lost')
  await queue.push('a')
  const stale = await take(queue)
  await db.deleteRange({ prefix: 'lost/taken/' })
  const current = await take(queue)
  assert.deepEqual([await stale.done(), current.attempts, await current.done()], [false, 2, true])
})

test('a push replaces no job after the counter was set back', async () => {
  const queue = new Queue(db, 'restored')
  await db.put('restored/last', String(AHEAD))
  for (const [i, value] of range(11).entries())
    await (i < 6 ? db.put(`restored/items/${AHEAD + 1 + i}`, value) : queue.push(value))
  assert.deepEqual(await drain(queue), range(11))
})

test('an id deduplicates and cancels a job in every state', async () => {
  const queue = new Queue(db, 'ids', { maxAttempts: 2 })
  const states = [
    async () => {},
    () => take(queue),
    async () => (await take(queue)).giveBack({ delay: HOUR_MS }),
    async () => {
      for (const _ of range(2)) await (await take(queue)).giveBack()
    },
  ]
  for (const options of [{}, { id: 'a/é %' }, { id: '3-x' }])
    for (const reach of states) {
      const { id, added } = await queue.push('first', options)
      await reach()
      assert.deepEqual([added, await queue.push('second', { id })], [true, { id, added: false }])
      assert.deepEqual([await queue.cancel(id), await queue.cancel(id)], [true, false])
      assert.equal(await db.count({ prefix: 'ids/' }), 1)
    }
  const pushes = await Promise.all(range(scaled(5)).map((value) => queue.push(value, { id: 'one' })))
  assert.equal(pushes.filter(({ added }) => added).length, 1)
  assert.equal((await drain(queue)).length, 1)
  assert.equal((await queue.push('again', { id: 'one' })).added, true)
})

test('a delayed push with an idempotency key adds one job', async () => {
  const queue = new Queue(db, 'once')
  const options = { delay: HOUR_MS, idempotencyKey: 'k' }
  const [first, second] = await Promise.all([queue.push('a', options), queue.push('a', options)])
  assert.deepEqual([second, await queue.push('a', options)], [first, first])
  await assert.rejects(queue.push('b', options), { code: 'IDEMPOTENCY_KEY_REUSED' })
  assert.deepEqual([await queue.counts(), await queue.take(TAKE)], [{ ...EMPTY, delayed: 1 }, undefined])
})

test('backoff doubles up to its limit, and the last attempt makes a dead letter', async () => {
  const queue = new Queue(db, 'retry', { maxAttempts: 4, backoff: 20, maxBackoff: 50 })
  const { id } = await queue.push('a', { delay: 10 })
  for (const [i, delayMs] of [10, 20, 40, 50].entries()) {
    const key: string = (await db.text().keys({ prefix: 'retry/scheduled/' }).next()).value
    const [dueMs, storedMs] = key.match(/\d{16}/g) ?? []
    const item = await take(queue, HOUR_MS)
    assert.deepEqual([item.attempts, Number(dueMs) - Number(storedMs)], [i + 1, delayMs])
    await item.giveBack()
  }
  const letter: DeadLetter = (await queue.deadLetters().next()).value
  assert.deepEqual([letter.id, letter.attempts, await letter.retry(), await letter.remove()], [id, 4, true, false])
  assert.equal((await take(queue)).attempts, 1)
})

test('a job whose worker dies on its last attempt becomes a dead letter', async () => {
  const queue = new Queue(db, 'poison', { maxAttempts: 1 })
  await queue.push('a')
  await take(queue)
  await db.deleteRange({ prefix: 'poison/taken/' })
  assert.deepEqual([await queue.take(TAKE), await queue.counts()], [undefined, { ...EMPTY, dead: 1 }])
})

test('a take that is abandoned or repeated returns its job and its attempt', async () => {
  const leader = clientScopeOf(db)?.locks.leader ?? assert.fail()
  const poll = (request: string, sequence: number) =>
    leader.call('queues/take', 'undo', { ...TAKE, request, sequence }, {})
  const queue = new Queue(db, 'undo', { maxAttempts: 1 })
  await queue.push('a')
  const [lost] = (await poll('r', 0)).jobs
  assert.deepEqual(await poll('r', 0), { retry: true })
  assert.equal((await poll('r', 1)).jobs[0]?.attempts, 1)
  assert.deepEqual(await leader.call('queues/done', 'undo', { receipt: lost?.receipt ?? '' }, {}), { ok: false })
  for (const request of ['r', 'early']) await leader.call('queues/abandon', 'undo', { request }, {})
  assert.deepEqual(await poll('early', 0), { retry: true })
  for (let i = 0; i < scaled(4); i++) {
    const stop = new AbortController()
    const taking = queue.take({ ...TAKE, signal: stop.signal })
    stop.abort()
    await assert.rejects(taking, { code: 'ABORTED', outcome: 'none' })
  }
  assert.equal((await take(queue, 60_000)).attempts, 1)
})

test('idle workers are served in arrival order, also by transactions, until their namespace closes', async () => {
  const tenant = db.namespace('tenant/')
  const queue = new Queue(tenant, 'idle')
  assert.equal(await queue.take({ ...TAKE, wait: 20 }), undefined)
  const takes = range(3).map(() => take(queue, HOUR_MS))
  await queue.push('now')
  assert.equal(text(await takes[0]), 'now')
  await sleep(700)
  await tenant.transact(async (tx) => queue.pushIn(tx, 'later', { delay: 100 }))
  assert.equal(text(await takes[1]), 'later')
  await Promise.all([assert.rejects(Promise.all(takes), { code: 'CLOSED' }), tenant.close()])
  assert.deepEqual(await drain(new Queue(db, 'tenant/idle')), ['now', 'later'])
})

test('pushIn stores the same bytes in the right queue, or fails', async () => {
  const shop = db.namespace('shop/')
  const queue = new Queue(shop, 'orders')
  await shop.json().transact(async (tx) => queue.pushIn(tx, '{"a":1}'))
  await db.transact(async (tx) => queue.pushIn(tx, 'root'))
  await shop.execute(order, 'machine', null)
  await assert.rejects(
    db.namespace('other/').transact(async (tx) => queue.pushIn(tx, 'x')),
    INVALID,
  )
  assert.deepEqual((await drain(queue)).sort(), ['machine', 'root', '{"a":1}'])
})

test('doneIn applies the effects of a job exactly once', async () => {
  const queue = new Queue(db.namespace('pay/'), 'jobs')
  await queue.push('a', { id: 'invoice' })
  const stale = await take(queue)
  await db.deleteRange({ prefix: 'pay/jobs/taken/' })
  const current = await take(queue)
  const pay = (job: Item) =>
    db.json().transact(async (tx) => {
      tx.increment('paid')
      void job.doneIn(tx)
    })
  await assert.rejects(pay(stale), { reason: 'lease-lost' })
  await Promise.allSettled([pay(current), pay(current)])
  assert.deepEqual(
    [await db.json().get('paid'), await db.count({ prefix: 'pay/' }), current.signal.aborted],
    [1, 1, true],
  )
})

test('jobs of the maximum size pass through every state', async () => {
  const queue = new Queue(db, 'large', { maxAttempts: 1 })
  // More bytes than fit in one round.
  const values = range(2 + scaled(1)).map((_, i) => new Uint8Array(1 << 20).fill(i))
  await Promise.all(values.map((value, i) => queue.push(value, { delay: i % 2 })))
  const items = await Promise.all(values.map(() => take(queue, HOUR_MS)))
  assert.equal(new Set(items.map(({ value }) => value[(1 << 20) - 1])).size, values.length)
  await Promise.all(items.map((item) => item.giveBack()))
  assert.equal(await queue.purge({ state: 'dead' }), values.length)
})

test('purge deletes the selected jobs and frees their ids', async () => {
  const queue = new Queue(db, 'purge')
  // A purge deletes at most 425 jobs per step.
  const [ready, delayed] = [425 + scaled(40), scaled(40)]
  await Promise.all(range(ready + delayed).map((id, i) => queue.push('', { id, delay: i < ready ? 0 : HOUR_MS })))
  const active = await take(queue)
  await assert.rejects(queue.purge({ state: 'failed' as never }), INVALID)
  assert.deepEqual([await queue.purge({ state: 'waiting' }), await queue.purge()], [ready - 1, delayed + 1])
  assert.deepEqual([await active.done(), await db.count({ prefix: 'purge/' })], [false, 1])
})

test('a worker limits its concurrency, returns failed jobs, and finishes running ones when stopped', async () => {
  const queue = new Queue(db, 'work', { maxAttempts: 1 })
  for (const value of ['fail', ...range(5)]) await queue.push(value)
  const stop = new AbortController()
  const stopped = new Promise((resolve) => stop.signal.addEventListener('abort', resolve))
  const failed: unknown[] = []
  let running = 0
  const handler = async (job: Item): Promise<void> => {
    assert.notEqual(text(job), 'fail')
    if (++running === 3) stop.abort()
    await stopped
  }
  await queue.work(handler, { concurrency: 3, signal: stop.signal, onError: (_, job) => failed.push(text(job)) })
  assert.deepEqual([failed, await queue.counts()], [['fail'], { ...EMPTY, waiting: 2, dead: 1 }])
})

test('every argument of a recipe is honoured or rejected', async () => {
  for (const options of [{ maxAttempts: 0 }, { backoff: -1 }, { maxBackoff: Number.NaN }, { attempts: 3 }])
    assert.throws(() => new Queue(db, 'bad', options as never), new RegExp(`: ${Object.keys(options)[0]} `))
  const queue = new Queue(db, 'bad')
  for (const delay of [-1, 1e13, '5']) await assert.rejects(queue.push('a', { delay: delay as number }), RangeError)
  for (const options of [{}, { ttl: 0 }, { ttl: 5, wait: -1 }])
    await assert.rejects(queue.take(options as never), INVALID)
  for (const options of [{ ttl: 1 }, { id: 7 }, { id: '\ud800' }, 60])
    await assert.rejects(queue.push('a', options as never), INVALID)
  assert.equal(await db.count({ prefix: 'bad/' }), 0)
  await queue.push('a')
  await assert.rejects((await take(queue)).giveBack(60_000 as never), INVALID)
  await assert.rejects(queue.purge({}, { state: 'dead' } as never), INVALID)
  await assert.rejects(
    db.transact(async (tx) => queue.pushIn(tx, 'a', {}, { delay: 1 } as never)),
    INVALID,
  )
  for (const view of [db, db.json(), db.namespace('b')])
    await assert.rejects(Reflect.apply(view.deleteRange, view, [{ prefix: 'ad/' }, { ifHolding: {} }]), INVALID)
  await assert.rejects(queue.counts({ end: 'a' } as never), INVALID)
  assert.throws(() => new Counter(db, 'bad', { ttl: 1 } as never), INVALID)
  const semaphore = new Semaphore(db, 'pool', { permits: 1, ttl: 60 })
  await semaphore.acquire()
  await assert.rejects(semaphore.acquire({ wait: 10 }), { code: 'PRECONDITION_FAILED' })
  await assert.rejects(campaign(db, 'pool/0', { ttl: 60, wait: 10 }, assert.fail as never), {
    code: 'PRECONDITION_FAILED',
  })
})

test('a job stored without an id has none that a push could duplicate, and purge removes ids without a job', async () => {
  const queue = new Queue(db, 'mixed')
  await db.put(`mixed/items/${padded(1)}`, 'old')
  await db.put('mixed/ids/done', `items/${padded(9)}`)
  assert.equal((await queue.push('new', { id: '1-0' })).added, true)
  await queue.purge()
  assert.equal(await db.count({ prefix: 'mixed/' }), 1)
})

test('a worker reports a job that it could not complete', async () => {
  const queue = new Queue(db, 'cancelled')
  await queue.push('job')
  const stop = new AbortController()
  const reasons: unknown[] = []
  const handler = ({ id }: Item) => queue.cancel(id).then(() => stop.abort())
  await queue.work(handler, {
    signal: stop.signal,
    onError: (error) => void reasons.push((error as { reason: string }).reason),
  })
  assert.deepEqual(reasons, ['lease-lost'])
})

test('a name that no leader serves, and a client that Flotilla did not create, are rejected before any write', async () => {
  const tenant = db.namespace('long/')
  const name = 'é'.repeat(797)
  const longest = new Queue(tenant, `${name}a`)
  await longest.push('a')
  assert.deepEqual(await drain(longest), ['a'])
  assert.throws(() => new Queue(tenant, `${name}ab`), INVALID)
  await assert.rejects(
    tenant.transact(async (tx) => Queue.pushIn(tx, `${name}ab`, 'a')),
    INVALID,
  )
  assert.equal(await tenant.count(), 1)
  assert.throws(() => new Queue({ lock: db.lock } as never, 'q'), INVALID)
})
