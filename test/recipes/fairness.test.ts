/** Locks, semaphores and elections serve their waiters in arrival order, at a constant cost per handoff. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WaitList } from '../../src/executor/coordination/wait-list.ts'
import type { Client, Lock, LockOptions } from '../../src/index.ts'
import { campaign, leaderOf, Semaphore } from '../../src/recipes/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'
import { scaled } from '../support/scale.ts'
import { type Counted, countRequests } from './count-requests.ts'

const FOREVER = { ttl: 60, wait: Number.POSITIVE_INFINITY }
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const WAITERS = 10 + scaled(4)
/** A poll, a second poll by which a waiter for a long TTL proves that it is alive, and the release. */
const LEADER_REQUESTS = 3

interface Fixture {
  readonly cluster: TestCluster
  readonly db: Client
  newClient(): Counted
  /** Waits until `count` callers are in the leader's wait list. */
  queued(count: number): Promise<unknown>
}

interface Line extends Fixture {
  readonly isLock: boolean
  acquire(client: Client, options?: Partial<LockOptions>): Promise<Lock>
}

const tickets = (db: Client, count: number) =>
  poll(`${count} tickets`, 30_000, async () => (await db.count({ prefix: 'key/\0waiting/' })) === count)
const ticket = (number: number): string => `key/\0waiting/${String(number).padStart(15, '0')}`

/** Runs in virtual time, so that the number of polls does not depend on the machine's speed. */
function testWith(name: string, body: (fixture: Fixture) => Promise<void>): void {
  test(name, async (t) => {
    const arrivals = t.mock.method(WaitList.prototype, 'add').mock
    const waiting = () => (arrivals.calls.at(-1)?.this as WaitList | undefined)?.size
    await TestCluster.with({ stores: 1 }, (cluster) =>
      body({
        cluster,
        db: cluster.client,
        newClient: () => countRequests(cluster.client),
        queued: (count) => poll(`${count} waiters`, 30_000, () => waiting() === count),
      }),
    )
  })
}

/** The leader orders the waiters of a lock. Those of a semaphore order themselves by tickets. */
function testLines(name: string, body: (line: Line) => Promise<void>): void {
  testWith(`lock: ${name}`, (fixture) =>
    body({ ...fixture, isLock: true, acquire: (client, options) => client.lock('key', { ...FOREVER, ...options }) }),
  )
  testWith(`semaphore: ${name}`, (fixture) =>
    body({
      ...fixture,
      isLock: false,
      acquire: (client, options) => new Semaphore(client, 'key', { permits: 1, ttl: 60 }).acquire(options),
      queued: (count) => tickets(fixture.db, count),
    }),
  )
}

testLines('the callers of one client are served in call order', async ({ isLock, acquire, newClient, queued }) => {
  const counted = newClient()
  const order: number[] = []
  await Promise.all(
    range(WAITERS).map(async (i) => {
      await using _lock = await acquire(counted.client)
      order.push(i)
    }),
  )
  assert.deepEqual(order, range(WAITERS))
  await queued(0)
  assert(counted.requests <= WAITERS * (isLock ? LEADER_REQUESTS : 14), `${counted.requests} requests`)
})

testLines('a release wakes only the next of many clients, even after a split', async (line) => {
  const { isLock, cluster, acquire, newClient, queued } = line
  const first = await acquire(newClient().client)
  const clients = range(WAITERS).map(() => newClient())
  const order: number[] = []
  const waiters: Promise<void>[] = []
  for (const [i, { client }] of clients.entries()) {
    waiters.push(
      acquire(client).then((lock) => {
        order.push(i)
        return lock.release()
      }),
    )
    await queued(i + 1)
  }
  const [shard] = cluster.store('s1').map.map.shards
  await cluster.split(shard?.id ?? assert.fail(), ticket(WAITERS / 2))
  // The waiters of a semaphore have been polling meanwhile.
  if (!isLock) for (const counted of clients) counted.requests = 0
  await first.release()
  await Promise.all(waiters)
  assert.deepEqual(order, range(WAITERS))
  for (const { requests } of clients) assert(requests <= (isLock ? LEADER_REQUESTS : 12), `${requests} requests`)
})

testLines('a holder that acquires again queues behind the waiter', async ({ acquire, newClient, queued }) => {
  const [one, other] = [newClient().client, newClient().client]
  const held = await acquire(one)
  const waiter = acquire(other)
  await queued(1)
  const again = held.release().then(() => acquire(one))
  const next = await Promise.race([again, waiter])
  await next.release()
  assert.equal(next, await waiter)
  await (await again).release()
})

testLines('dead and cancelled waiters do not block the rest', async ({ acquire, newClient, queued }) => {
  const held = await acquire(newClient().client)
  const dead = newClient()
  const stop = new AbortController()
  const cancelled = assert.rejects(acquire(newClient().client, { signal: stop.signal }), { code: 'ABORTED' })
  await queued(1)
  void acquire(dead.client).catch(() => undefined)
  await queued(2)
  const last = acquire(newClient().client)
  await queued(3)
  dead.isDead = true
  stop.abort()
  await cancelled
  const releasedMs = performance.now()
  await held.release()
  await (await last).release()
  assert(performance.now() - releasedMs < (FOREVER.ttl * 1_000) / 2, 'the handoff must not wait for the TTL')
  await queued(0)
})

testWith(
  'a free permit is granted at the end of the wait despite a stalled waiter, whom views hide',
  async ({ db }) => {
    await db.put(`${ticket(1)}/other`, '')
    await using permit = await new Semaphore(db, 'key', { permits: 1, ttl: 60 }).acquire({ wait: 50 })
    const keys: string[] = []
    for await (const { key } of db.json().scan()) keys.push(key)
    assert.deepEqual([permit.isHeld, keys], [true, ['key/0']])
  },
)

testWith('the longest keys are handed over, although they leave no room for tickets', async ({ newClient }) => {
  for (const acquire of [
    (client: Client) => client.lock('k'.repeat(4096), FOREVER),
    (client: Client) => new Semaphore(client, 'k'.repeat(4094), { permits: 1, ttl: 60 }).acquire(),
  ]) {
    const held = await acquire(newClient().client)
    const counted = newClient()
    const waiter = acquire(counted.client)
    await poll('a second attempt', 30_000, () => counted.requests >= 2)
    await held.release()
    await using lock = await waiter
    assert(lock.token > held.token, 'the token must increase')
  }
})

testWith('a semaphore with several permits admits its waiters in arrival order', async ({ db, newClient }) => {
  const acquire = (): Promise<Lock> => new Semaphore(newClient().client, 'key', { permits: 2, ttl: 60 }).acquire()
  const held = [await acquire(), await acquire()]
  const order: number[] = []
  const waiters: Promise<void>[] = []
  for (const i of range(2 + scaled(3))) {
    waiters.push(
      acquire().then((permit) => {
        order.push(i)
        return permit.release()
      }),
    )
    await tickets(db, i + 1)
  }
  await Promise.all([...held.map((permit) => permit.release()), ...waiters])
  assert.deepEqual(order, range(2 + scaled(3)))
})

testWith('aborting a campaign resigns in favour of the next candidate', async ({ db, newClient, queued }) => {
  const stop = new AbortController()
  const leader = campaign(
    newClient().client,
    'chair',
    { ttl: 60, holder: 'first', signal: stop.signal },
    async (term) => {
      await new Promise((resolve) => term.signal.addEventListener('abort', resolve))
      return 'resigned'
    },
  )
  await poll('an election', 30_000, () => leaderOf(db, 'chair'))
  const next = campaign(newClient().client, 'chair', { ttl: 60, holder: 'second' }, () => leaderOf(db, 'chair'))
  await queued(1)
  stop.abort()
  assert.deepEqual(await Promise.all([leader, next]), ['resigned', 'second'])
})
