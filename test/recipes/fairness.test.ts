/** Locks, semaphores and elections serve their waiters in arrival order, at a constant cost per handoff. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WaitList } from '../../src/executor/coordination/wait-list.ts'
import { type Client, FlotillaError, type Lock } from '../../src/index.ts'
import { campaign, leaderOf, Semaphore } from '../../src/recipes/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'
import { scaled } from '../support/scale.ts'
import { type Counted, countRequests, PROTOCOLS, type Protocol } from './count-requests.ts'

const FOREVER = { ttl: 60, wait: Number.POSITIVE_INFINITY }
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const WAITERS = 10 + scaled(4)
/** A poll, a second poll by which a waiter for a long TTL proves that it is alive, and the release. */
const LEADER_REQUESTS = 3

interface Fixture {
  readonly protocol: Protocol
  readonly cluster: TestCluster
  readonly db: Client
  newClient(options?: { polls: boolean }): Counted
  /** Waits until `count` callers are in the leader's wait list or, for the client-side protocol, have a ticket. */
  queued(key: string, count: number): Promise<unknown>
}

const tickets = (db: Client, base: string, count: number) =>
  poll(`${count} tickets`, 30_000, async () => (await db.count({ prefix: `${base}\0waiting/` })) === count)

/** Runs in virtual time, so that the number of polls does not depend on the machine's speed. */
function testWith(protocols: readonly Protocol[], name: string, body: (fixture: Fixture) => Promise<void>): void {
  for (const protocol of protocols) {
    test(`${protocol}: ${name}`, async (t) => {
      const arrivals = t.mock.method(WaitList.prototype, 'add').mock
      const waiting = () => (arrivals.calls.at(-1)?.this as WaitList | undefined)?.size
      await TestCluster.with({ stores: 1 }, async (cluster) => {
        const db = cluster.client
        await body({
          protocol,
          cluster,
          db,
          newClient: (options = { polls: false }) => countRequests(db, protocol, options),
          queued: (key, count) =>
            protocol === 'leader'
              ? poll(`${count} waiters`, 30_000, () => waiting() === count)
              : tickets(db, key, count),
        })
      })
      assert.equal(arrivals.callCount() > 0 ? 'leader' : 'client-side', protocol)
    })
  }
}

testWith(
  PROTOCOLS,
  'the callers of one client acquire a lock in call order',
  async ({ protocol, newClient, queued }) => {
    const counted = newClient()
    const order: number[] = []
    await Promise.all(
      range(WAITERS).map(async (i) => {
        await using _lock = await counted.client.lock('local', FOREVER)
        order.push(i)
      }),
    )
    assert.deepEqual(order, range(WAITERS))
    await queued('local', 0)
    assert(counted.requests <= WAITERS * (protocol === 'leader' ? LEADER_REQUESTS : 14), `${counted.requests} requests`)
  },
)

testWith(
  PROTOCOLS,
  'a release wakes only the next of many clients, even after a split',
  async ({ protocol, cluster, newClient, queued }) => {
    const first = await newClient().client.lock('shared', FOREVER)
    const clients = range(WAITERS).map(() => newClient())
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
    const [shard] = cluster.store('s1').map.map.shards
    await cluster.split(shard?.id ?? assert.fail(), `shared\0waiting/${String(WAITERS / 2).padStart(15, '0')}`)
    await first.release()
    await Promise.all(waiters)
    assert.deepEqual(order, range(WAITERS))
    for (const { requests } of clients)
      assert(requests <= (protocol === 'leader' ? LEADER_REQUESTS : 20), `${requests} requests`)
  },
)

testWith(PROTOCOLS, 'a holder that acquires again queues behind the waiter', async ({ newClient, queued }) => {
  const [one, other] = [newClient().client, newClient().client]
  const held = await one.lock('loop', FOREVER)
  const waiter = other.lock('loop', FOREVER)
  await queued('loop', 1)
  const again = held.release().then(() => one.lock('loop', FOREVER))
  const next = await Promise.race([again, waiter])
  await next.release()
  assert.equal(next, await waiter)
  await (await again).release()
})

testWith(PROTOCOLS, 'dead and cancelled waiters do not block the rest', async ({ newClient, queued }) => {
  const held = await newClient().client.lock('gone', FOREVER)
  const dead = newClient()
  const stop = new AbortController()
  const cancelled = assert.rejects(newClient().client.lock('gone', { ...FOREVER, signal: stop.signal }), {
    code: 'ABORTED',
  })
  await queued('gone', 1)
  void dead.client.lock('gone', FOREVER).catch(() => undefined)
  await queued('gone', 2)
  const last = newClient().client.lock('gone', FOREVER)
  await queued('gone', 3)
  dead.isDead = true
  stop.abort()
  await cancelled
  const releasedMs = performance.now()
  await held.release()
  await (await last).release()
  assert(performance.now() - releasedMs < (FOREVER.ttl * 1_000) / 2, 'the handoff must not wait for the TTL')
  await queued('gone', 0)
})

testWith(
  ['client-side'],
  'a waiter that had to draw its ticket again does not deadlock the line',
  async ({ db, newClient, queued }) => {
    const held = await newClient().client.lock('redraw', FOREVER)
    const { client } = newClient({ polls: true })
    const { keys } = client
    const first = new AbortController()
    let isFailing = true
    client.keys = (options) => {
      if (!isFailing || options?.signal !== first.signal) return keys(options)
      throw new FlotillaError({ code: 'TIMEOUT', message: 'no response', outcome: 'none', retryable: true })
    }
    const waiters = [client.lock('redraw', { ...FOREVER, signal: first.signal }), client.lock('redraw', FOREVER)]
    await queued('redraw', 1)
    waiters.push(newClient().client.lock('redraw', FOREVER))
    await queued('redraw', 2)
    isFailing = false
    await queued('redraw', 3)
    await held.release()
    await Promise.all(waiters.map(async (waiter) => (await waiter).release()))
    assert.equal(await db.get('redraw'), undefined)
  },
)

testWith(
  PROTOCOLS,
  'a free lock is granted at the end of the wait despite a stalled waiter',
  async ({ db, newClient }) => {
    await db.put('stalled\0waiting/000000000000001/other', '')
    await using lock = await newClient({ polls: true }).client.lock('stalled', { ttl: 60, wait: 50 })
    assert.equal(lock.isHeld, true)
  },
)

testWith(
  PROTOCOLS,
  'a lock whose key leaves no room for tickets is still handed over',
  async ({ protocol, newClient, queued }) => {
    const key = 'k'.repeat(4096)
    const held = await newClient().client.lock(key, FOREVER)
    const counted = newClient()
    const waiter = counted.client.lock(key, FOREVER)
    if (protocol === 'leader') await queued(key, 1)
    else await poll('a failed attempt and a watch', 30_000, () => counted.requests >= 3)
    await held.release()
    await using lock = await waiter
    assert(lock.token > held.token)
  },
)

testWith(PROTOCOLS, 'a semaphore admits its waiters in arrival order', async ({ db, newClient }) => {
  const acquire = (): Promise<Lock> =>
    new Semaphore(newClient({ polls: true }).client, 'pool', { permits: 2, ttl: 60 }).acquire()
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
    // Both protocols order the waiters by tickets. They differ in how a permit is locked.
    await tickets(db, 'pool/', i + 1)
  }
  await Promise.all([...held.map((permit) => permit.release()), ...waiters])
  assert.deepEqual(order, range(2 + scaled(3)))
})

testWith(
  PROTOCOLS,
  'aborting a campaign resigns in favour of the next candidate',
  async ({ db, newClient, queued }) => {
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
    await queued('chair', 1)
    stop.abort()
    assert.deepEqual(await Promise.all([leader, next]), ['resigned', 'second'])
  },
)
