/** Locks on the leader, through the HTTP client and as plain HTTP requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fetchWire } from '../../src/client/http/transport/index.ts'
import { openHttpClient } from '../../src/client/index.ts'
import { connect } from '../../src/index.ts'
import { encodeLock } from '../../src/protocol/coordination/index.ts'
import { Queue } from '../../src/recipes/index.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { scaled } from '../support/scale.ts'

const LONG = { ttl: 3600, wait: 120_000 }

async function post(url: string, body: object, signal: AbortSignal | null = null): Promise<Record<string, unknown>> {
  return Object(await (await fetch(url, { method: 'POST', body: JSON.stringify(body), signal })).json())
}

test('waiters are served in arrival order with ascending tokens, and store nothing', async (t) => {
  await using db = await connect((await startStore(t)).base)
  // Requests that have to wait for the first shard map can overtake each other.
  await (await db.lock('lock', LONG)).release()
  for (const ttl of [30, 3600]) {
    const turns: number[] = []
    let token = 0
    const run = async (_: unknown, i: number): Promise<void> => {
      await using lock = await db.lock('lock', { ...LONG, ttl })
      assert(lock.token > token)
      token = lock.token
      turns.push(i)
      assert.deepEqual([await db.count(), token], [1, lock.token])
    }
    await Promise.all(Array.from({ length: scaled(5) }, run))
    assert.deepEqual(turns, [...turns.keys()])
  }
})

test('plain HTTP callers acquire, renew and release, and one that has gone keeps no grant', async (t) => {
  const { base } = await startStore(t)
  const call = (name: string, body: object, signal?: AbortSignal) =>
    post(`${base}/locks/${name}`, { key: 'k', ...body }, signal)
  const { token } = await call('acquire', LONG)
  const { code, revision } = await call('acquire', { ttl: 5, wait: 20 })
  assert.deepEqual([code, revision, await call('renew', { token })], ['PRECONDITION_FAILED', token, { held: true }])
  await assert.rejects(call('acquire', LONG, AbortSignal.timeout(100)))
  // This caller never sends its second poll.
  assert.deepEqual(await call('acquire', { ...LONG, wait: 20, request: 'gone' }), { retry: true })
  const next = call('acquire', LONG)
  assert.deepEqual(await call('release', { token }), { released: true })
  assert(Number((await next).token) > Number(token))
  assert.deepEqual(
    [await call('release', { token }), await call('renew', { token })],
    [{ released: false }, { held: false }],
  )
  for (const body of [{}, { ttl: 1.5 }, { ttl: 5, wait: '1' }, { ttl: 5, grant: 'x' }, { ttl: 5, request: 'a/b' }])
    assert.equal((await call('acquire', body)).code, 'INVALID_ARGUMENT')
})

test('a delayed poll neither displaces its successor nor takes over the grant of another copy', async (t) => {
  const { base } = await startStore(t)
  await using db = await connect(base)
  const acquire = (key: string, sequence: number, wait: number) =>
    post(`${base}/locks/acquire`, { key, ttl: 3600, request: key, sequence, wait })
  // The grant of a previous leader, which this one has no record of.
  const { revision } = await db.put('granted', encodeLock({ holder: undefined, id: 'granted/1', ttl: 3600 }))
  assert.deepEqual(await acquire('granted', 1, 0), { retry: true })
  assert.equal((await db.getEntry('granted'))?.revision, revision)
  // The next poll renounces that grant.
  const { token } = await acquire('granted', 2, 0)
  assert(Number(token) > revision)
  assert.deepEqual(await acquire('granted', 1, 0), { retry: true })
  assert.equal((await db.getEntry('granted'))?.revision, token)
})

test('lost and repeated requests leave no lock behind, and repeat no job', async (t) => {
  const { base } = await startStore(t)
  const send = fetch
  let fault: 'response' | 'request' | 'repeat' | undefined
  t.mock.method(globalThis, 'fetch', async (url: string, init: RequestInit) => {
    const current = fault
    fault = undefined
    if (current === 'response' || current === 'repeat') await (await send(url, init)).arrayBuffer()
    if (current === 'response' || current === 'request') throw new TypeError('the connection was reset')
    return await send(url, init)
  })
  await using db = openHttpClient([base], {}, fetchWire())
  // Otherwise the first fault would hit the client's route probe.
  await db.get('k')
  for (const each of ['response', 'request', 'repeat'] as const) {
    fault = each
    const lock = await db.lock('k', { ...LONG, wait: 0 })
    assert.equal((await db.getEntry('k'))?.revision, lock.token)
    fault = each
    await lock.release()
    assert.equal(await db.get('k'), undefined)
  }
  const queue = new Queue(db, 'jobs')
  for (const value of ['a', 'b']) await queue.push(value)
  const [first, second] = [await queue.take(LONG), await queue.take(LONG)]
  fault = 'request'
  assert.equal(await first?.done(), true)
  fault = 'request'
  await second?.giveBack({ delay: 600_000 })
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 1, dead: 0 })
})

test('ifHolding rejects the writes of a revoked holder', async (t) => {
  await using db = await connect((await startStore(t)).base)
  const ifHolding = await db.namespace('locks/').lock('k', LONG)
  const data = db.namespace('\u{10ffff}').json()
  const writes = [
    () => data.del('n', { ifHolding }),
    () => data.put('n', 1, { ifHolding }),
    () => data.increment('n', 1, { ifHolding }),
    () => data.batch([{ op: 'increment', key: 'n' }], { atomic: true, ifHolding }),
    () => data.transact(async (tx) => tx.increment('n'), { ifHolding }),
  ]
  for (const write of writes) await write()
  await assert.rejects(data.batch([], { ifHolding }), { code: 'INVALID_ARGUMENT' })
  const lost = { code: 'PRECONDITION_FAILED', reason: 'lease-lost', outcome: 'none' }
  const revokedMeanwhile = data.transact(
    async (tx) => {
      await db.del('locks/k')
      tx.del('n')
    },
    { ifHolding },
  )
  await assert.rejects(revokedMeanwhile, lost)
  await db.lock('locks/k', LONG)
  for (const write of writes) await assert.rejects(write(), lost)
  assert.equal(await data.get('n'), 4)
})

test('idle workers leave connections for other calls, and closing the client ends them', async (t) => {
  const db = await connect((await startStore(t)).base, { maxConnections: 2 })
  const queues = Array.from({ length: 8 }, (_, i) => new Queue(db, `q${i}`, { maxAttempts: 1 }))
  const takes: Promise<unknown>[] = []
  for (const queue of queues) {
    takes.push(queue.take(LONG).then((job) => job?.id))
    await sleep(50)
  }
  for (const [i, queue] of queues.slice(0, -1).entries()) assert.equal((await queue.push('')).id, await takes[i])
  await Promise.all([assert.rejects(Promise.all(takes), { code: 'CLOSED' }), db.close()])
})
