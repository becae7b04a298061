/** Locks and recipes on a real cluster, with contention and lost locks. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { after, before, test } from 'node:test'
import { type Client, type Cluster, connect, createCluster, FlotillaError, type Lock } from '../../src/index.ts'
import { Collection, Counter, campaign, leaderOf, Queue, Semaphore } from '../../src/recipes/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { runScenario, SCENARIO_RESULT } from '../support/collection-scenario.ts'

const WAIT_MS = 20_000
/** A holder rightly gives up its lock if it stalls for two thirds of the TTL, which a busy machine must not cause. */
const TTL = 12
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString()

let db: Cluster

before(async () => {
  db = await createCluster({ stores: 3, shards: 4 })
})

after(() => db.close())

test('a lock excludes others until it is released, and is renewed natively and over HTTP', async (t) => {
  const { base } = await startStore(t)
  await using http = await connect(base)
  const hold = async (client: Client): Promise<void> => {
    const lock = await client.lock('report', { ttl: TTL, holder: 'worker 1' })
    await assert.rejects(client.lock('report', { ttl: TTL, wait: 0 }), {
      code: 'PRECONDITION_FAILED',
      message: 'the lock "report" is held by worker 1',
    })
    await sleep(1000 * (TTL + 3))
    assert.ifError(lock.signal.reason)
    assert.deepEqual([lock.isHeld, (await client.getEntry('report'))?.revision], [true, lock.token])
    const next = client.lock('report', { ttl: TTL })
    await lock.release()
    await using last = await next
    assert(last.token > lock.token)
    assert.equal(last.isHeld, true)
  }
  await Promise.all([db, http].map(hold))
})

test('invalid options are rejected before anything is sent', async () => {
  const refused = [
    {},
    { ttl: 0 },
    { ttl: 1.5 },
    { ttl: 5, wait: -1 },
    { ttl: 5, holder: 7 },
    { ttl: 5, ifAbsent: true },
  ]
  for (const options of refused) {
    await assert.rejects(db.lock('nonsense', options as never), { code: 'INVALID_ARGUMENT' }, JSON.stringify(options))
  }
  assert.equal(await db.get('nonsense'), undefined)
})

test('an election has one leader, and a new one after it loses its lock', async () => {
  const terms: { readonly who: string; readonly term: Lock }[] = []
  const stop = new AbortController()
  const run = (who: string): Promise<string> =>
    campaign(db, 'leader', { ttl: TTL, holder: who, signal: stop.signal }, async (term) => {
      assert(terms.every((earlier) => earlier.term.token < term.token))
      terms.push({ who, term })
      await new Promise((resolve) => term.signal.addEventListener('abort', resolve))
      return who
    })
  const campaigns = [run('one'), run('two')]
  const ended = Promise.allSettled(campaigns)
  for (let count = 1; count <= 3; count++) {
    const last = await poll(`term ${count}`, WAIT_MS, () => terms[count - 1])
    assert.equal(await leaderOf(db, 'leader'), last.who)
    // Revoke the lock. Its holder notices at the next renewal.
    if (count < 3) await db.del('leader')
  }
  await poll('the second term ends', WAIT_MS, () => terms[1]?.term.isHeld === false)
  stop.abort()
  assert.equal(terms[2]?.term.isHeld, false)
  const results = (await ended).map((end) => (end.status === 'rejected' ? end.reason.code : end.value))
  assert.deepEqual(results.sort(), ['ABORTED', terms[2]?.who])
  assert.equal(await campaign(db, 'leader', { ttl: TTL }, async () => 'done'), 'done')
  await assert.rejects(
    campaign(db, 'leader', { ttl: TTL }, async () => {
      throw new Error('broken')
    }),
    /broken/,
  )
  assert.equal(await leaderOf(db, 'leader'), undefined)
})

test('a semaphore limits its holders and eventually admits all', async () => {
  const semaphore = new Semaphore(db, 'downloads', { permits: 3, ttl: 10 })
  let now = 0
  let most = 0
  const work = async (): Promise<void> => {
    await using _permit = await semaphore.acquire()
    most = Math.max(most, ++now)
    // Acquiring a permit can take longer than any fixed holding time.
    await poll('three concurrent holders', WAIT_MS, () => most >= 3)
    await sleep(50)
    now--
  }
  await Promise.all(Array.from({ length: 10 }, work))
  assert.equal(most, 3)
  const held = await Promise.all([1, 2, 3].map(() => semaphore.acquire()))
  assert.equal(await semaphore.tryAcquire(), undefined)
  await Promise.all(held.map((permit) => permit.release()))
  assert.throws(() => new Semaphore(db, 'x', { permits: 0, ttl: 10 }), RangeError)
})

test('a counter loses no concurrent updates', async () => {
  const counter = new Counter(db, 'visits')
  assert.equal(await counter.value(), 0)
  const sums = await Promise.all(Array.from({ length: 20 }, () => counter.add()))
  assert.deepEqual(
    sums.sort((a, b) => a - b),
    sums.map((_, i) => i + 1),
  )
  assert.equal(await counter.add(-5), 15)
  await db.put('visits', 'many')
  await assert.rejects(counter.add(), TypeError)
  await assert.rejects(counter.add(0.5), RangeError)
})

test('each queue item goes to one worker, and is redelivered if that worker dies', async () => {
  const queue = new Queue(db, 'mails')
  const items = Array.from({ length: 12 }, (_, i) => `mail ${i}`)
  for (const item of items) await queue.push(item)
  const dead = (await queue.take({ ttl: 1 })) ?? assert.fail()
  assert.equal(text(dead.value), 'mail 0')
  // The worker loses its lock without noticing.
  await db.deleteRange({ prefix: 'mails/taken/' })
  const done: string[] = []
  const work = async (): Promise<void> => {
    for (let item = await queue.take({ ttl: 10 }); item !== undefined; item = await queue.take({ ttl: 10 })) {
      done.push(text(item.value))
      assert.equal(await item.done(), true)
    }
  }
  await Promise.all([work(), work(), work()])
  // A worker stops when it finds no item, even if others are still busy.
  await work()
  assert.deepEqual(done.sort(), items.sort())
  assert.equal(await dead.done(), false)
  const given = await queue.push('again').then(() => queue.take({ ttl: 10 }))
  await given?.giveBack()
  assert.equal(text((await queue.take({ ttl: 10 }))?.value), 'again')
})

test('waiting for a lock on an unreachable cluster reports the cause', async () => {
  const small = await createCluster({ stores: 3, shards: 1 })
  try {
    await (await small.lock('first', { ttl: 5 })).release()
    await small.stopStore('s1')
    await small.stopStore('s2')
    const error = await small.lock('key', { ttl: 5, wait: 500, timeout: 1_000 }).catch((reason: unknown) => reason)
    assert(error instanceof FlotillaError && error.code !== 'PRECONDITION_FAILED', String(error))
    await assert.rejects(new Semaphore(small, 'pool', { permits: 1, ttl: 5 }).acquire({ timeout: 500 }), FlotillaError)
  } finally {
    await small.close()
  }
})

test('a collection works over HTTP with a token for its own prefix alone', async (t) => {
  const hash = `sha256:${createHash('sha256').update('secret').digest('hex')}`
  const tokens = [{ name: 'shop', hash, role: 'write', prefixes: ['shop/orders/'] }]
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(tokens) })
  await using http = await connect(base, { token: 'secret' })
  const shop = http.namespace('shop/')
  assert.deepEqual(await runScenario(shop, Collection), SCENARIO_RESULT)
  await assert.rejects(new Collection(shop, 'others').put('a', {}), { code: 'PERMISSION_DENIED' })
})
