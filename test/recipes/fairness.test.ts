/** Locks, semaphores and elections serve their waiters in arrival order, at a constant cost per handoff. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type Client, type Cluster, createCluster, FlotillaError, type Lock } from '../../src/index.ts'
import { campaign, leaderOf, Semaphore } from '../../src/recipes/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { countRequests } from './count-requests.ts'

const FOREVER = { ttl: 60, wait: Number.POSITIVE_INFINITY }
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
let db: Cluster

before(async () => {
  db = await createCluster({ stores: 3, shards: 1 })
})
after(() => db.close())

const queued = (base: string, count: number) =>
  poll(`${count} waiters`, 30_000, async () => (await db.count({ prefix: `${base}\0waiting/` })) === count)
const withoutPolling = (): Client => countRequests(db, { polls: false }).client

test('50 callers of one client acquire a lock in call order', async () => {
  const counted = countRequests(db, { polls: false })
  const order: number[] = []
  await Promise.all(
    range(50).map(async (i) => {
      await using _lock = await counted.client.lock('local', FOREVER)
      order.push(i)
    }),
  )
  assert.deepEqual(order, range(50))
  await queued('local', 0)
  assert(counted.requests <= 50 * 14, `${counted.requests} requests`)
})

test('a release wakes only the next of 30 clients, even if a split divides the line', async () => {
  const first = await db.lock('shared', FOREVER)
  const clients = range(30).map(() => countRequests(db, { polls: false }))
  const order: number[] = []
  const waiters: Promise<void>[] = []
  for (const [i, { client }] of clients.entries()) {
    waiters.push(
      client.lock('shared', FOREVER).then((lock) => {
        order.push(i)
        return lock.release()
      }),
    )
    await queued('shared', i + 1)
  }
  const shard = (await db.admin.shards()).find(({ kind }) => kind === 'data')
  await db.admin.split(shard?.id ?? assert.fail(), { key: `shared\0waiting/${'15'.padStart(15, '0')}` })
  await first.release()
  await Promise.all(waiters)
  assert.deepEqual(order, range(30))
  for (const { requests } of clients) assert(requests <= 20, `${requests} requests`)
})

test('a holder that acquires again queues behind the waiter', async () => {
  const [one, other] = [withoutPolling(), withoutPolling()]
  const held = await one.lock('loop', FOREVER)
  const waiter = other.lock('loop', FOREVER)
  await queued('loop', 1)
  const again = held.release().then(() => one.lock('loop', FOREVER))
  const next = await Promise.race([again, waiter])
  await next.release()
  assert.equal(next, await waiter)
  await (await again).release()
})

test('dead and cancelled waiters do not block the rest', async () => {
  const held = await db.lock('gone', FOREVER)
  const dead = countRequests(db, { polls: false })
  const stop = new AbortController()
  const cancelled = assert.rejects(withoutPolling().lock('gone', { ...FOREVER, signal: stop.signal }), {
    code: 'ABORTED',
  })
  await queued('gone', 1)
  void dead.client.lock('gone', FOREVER).catch(() => undefined)
  await queued('gone', 2)
  const last = withoutPolling().lock('gone', FOREVER)
  await queued('gone', 3)
  dead.isDead = true
  stop.abort()
  await cancelled
  await held.release()
  await (await last).release()
  await queued('gone', 0)
})

test('a waiter that had to draw its ticket again does not deadlock the line', async () => {
  const held = await db.lock('redraw', FOREVER)
  const { client } = countRequests(db)
  const { keys } = client
  const first = new AbortController()
  let isFailing = true
  client.keys = (options) => {
    if (!isFailing || options?.signal !== first.signal) return keys(options)
    throw new FlotillaError({ code: 'TIMEOUT', message: 'no response', outcome: 'none', retryable: true })
  }
  const waiters = [client.lock('redraw', { ...FOREVER, signal: first.signal }), client.lock('redraw', FOREVER)]
  await queued('redraw', 1)
  waiters.push(withoutPolling().lock('redraw', FOREVER))
  await queued('redraw', 2)
  isFailing = false
  await queued('redraw', 3)
  await held.release()
  await Promise.all(waiters.map(async (waiter) => (await waiter).release()))
  assert.equal(await db.get('redraw'), undefined)
})

test('a free lock is granted at the end of the wait despite a stalled waiter', async () => {
  await db.put('stalled\0waiting/000000000000001/other', '')
  await using lock = await db.lock('stalled', { ttl: 60, wait: 50 })
  assert.equal(lock.isHeld, true)
})

test('a lock whose key leaves no room for tickets is still handed over', async () => {
  const key = 'k'.repeat(4096)
  const held = await db.lock(key, FOREVER)
  const counted = countRequests(db, { polls: false })
  const waiter = counted.client.lock(key, FOREVER)
  await poll('a failed attempt and a watch', 30_000, () => counted.requests >= 3)
  await held.release()
  await using lock = await waiter
  assert(lock.token > held.token)
})

test('a semaphore admits its waiters in arrival order', async () => {
  const acquire = (): Promise<Lock> =>
    new Semaphore(countRequests(db).client, 'pool', { permits: 2, ttl: 60 }).acquire()
  const held = [await acquire(), await acquire()]
  const order: number[] = []
  const waiters: Promise<void>[] = []
  for (const i of range(10)) {
    waiters.push(
      acquire().then((permit) => {
        order.push(i)
        return permit.release()
      }),
    )
    await queued('pool/', i + 1)
  }
  await Promise.all([...held.map((permit) => permit.release()), ...waiters])
  assert.deepEqual(order, range(10))
})

test('aborting a campaign resigns in favour of the next candidate', async () => {
  const stop = new AbortController()
  const leader = campaign(db, 'chair', { ttl: 60, holder: 'first', signal: stop.signal }, async (term) => {
    await new Promise((resolve) => term.signal.addEventListener('abort', resolve))
    return 'resigned'
  })
  await poll('an election', 30_000, () => leaderOf(db, 'chair'))
  const next = campaign(withoutPolling(), 'chair', { ttl: 60, holder: 'second' }, () => leaderOf(db, 'chair'))
  await queued('chair', 1)
  stop.abort()
  assert.deepEqual(await Promise.all([leader, next]), ['resigned', 'second'])
})
