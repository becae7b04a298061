/** What an operator does with queues: reading errors, listing, retrying and pausing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../src/client/index.ts'
import { padded } from '../../../src/protocol/coordination/index.ts'
import { type Item, type JobState, PermanentError, Queue } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { deadWorkerTake, workFor } from './workers.ts'

const CLUSTER = { stores: 1 }
const TAKE = { ttl: 600 }
const EMPTY = { waiting: 0, active: 0, delayed: 0, dead: 0 }
const EXPIRED = /lease expired/
const take = async (queue: Queue, wait = 0): Promise<Item> =>
  (await queue.take({ ...TAKE, wait })) ?? assert.fail('the queue is empty')
const jobsOf = (queue: Queue, state?: JobState) => Array.fromAsync(queue.jobs(state && { state }))
const namesIn = (db: Client, prefix = '') => Array.fromAsync(Queue.list(db, { prefix }), ({ name }) => name)

test('an error follows its job through every state, and leaves no key behind', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q', { maxAttempts: 3 })
    const { id } = await queue.push('a')
    const first = await take(queue)
    assert.equal('lastError' in first, false)
    const beforeMs = Date.now()
    await first.giveBack({ delay: 1_000, error: new Error('GET /a/b: ø 503') })
    const [delayed] = await jobsOf(queue, 'delayed')
    const { failedAt = 0 } = delayed ?? {}
    assert(failedAt >= beforeMs && failedAt <= Date.now())
    const history = { lastError: 'GET /a/b: ø 503', failedAt }
    const value = new TextEncoder().encode('a')
    assert.deepEqual(delayed, { id, state: 'delayed', value, attempts: 1, dueAt: failedAt + 1_000, ...history })
    await (await take(queue, 5_000)).giveBack()
    const last = await take(queue)
    assert.partialDeepStrictEqual(last, { attempts: 3, ...history })
    await last.giveBack({ error: `x${'é'.repeat(2_000)}` })
    const lastError = `x${'é'.repeat(511)}`
    assert.partialDeepStrictEqual(await Array.fromAsync(queue.deadLetters()), [{ id, lastError }])
    assert.deepEqual([await queue.retry(id), await queue.retry(id)], [true, false])
    assert.partialDeepStrictEqual(await jobsOf(queue), [{ id, state: 'waiting', attempts: 0, lastError }])
    await (await take(queue)).fail('again')
    for (const other of ['b', 'c']) {
      await queue.push(other)
      await (await take(queue)).giveBack({ delay: 60_000, error: other })
    }
    assert.deepEqual([await queue.cancel(id), await queue.purge()], [true, 2])
    assert.equal(await db.count({ prefix: 'q/' }), 1)
  }))

test('work stores whatever a handler throws, and a PermanentError ends the job at once', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q', { backoff: 60_000 })
    const thrown = [new PermanentError('550'), new Error('451'), 'text', new AggregateError([]), undefined, {}]
    thrown.push(new Error('fetch failed', { cause: new AggregateError([new Error('ECONNREFUSED')]) }))
    for (const i of thrown.keys()) await queue.push('', { id: String(i) })
    await workFor(queue, 1_000, ({ id }) => Promise.reject(thrown[Number(id)]))
    const jobs = (await jobsOf(queue)).map(({ id, state, attempts, lastError }) => [id, state, attempts, lastError])
    assert.deepEqual(jobs.sort(), [
      ['0', 'dead', 1, '550'],
      ['1', 'delayed', 1, '451'],
      ['2', 'delayed', 1, 'text'],
      ['3', 'delayed', 1, 'AggregateError'],
      ['4', 'delayed', 1, 'undefined'],
      ['5', 'delayed', 1, 'the error has no message'],
      ['6', 'delayed', 1, 'fetch failed: ECONNREFUSED'],
    ])
  }))

test('an expired lease is an error, and a delivery that was undone is none', () =>
  TestCluster.with(CLUSTER, async ({ client: db, router }) => {
    const queue = new Queue(db, 'q', { maxAttempts: 2 })
    await queue.push('a')
    await deadWorkerTake(router, 'undone')
    await router.coordinate('queues/abandon', 'q', { request: 'undone' }, {})
    assert.equal((await deadWorkerTake(router, 'first'))?.lastError, undefined)
    assert.equal((await jobsOf(queue, 'active'))[0]?.lastError, undefined)
    await sleep(5_000)
    assert.match((await jobsOf(queue, 'waiting'))[0]?.lastError ?? '', EXPIRED)
    assert.match((await deadWorkerTake(router, 'second'))?.lastError ?? '', EXPIRED)
    await sleep(5_000)
    const noticedMs = Date.now()
    assert.equal(await queue.take(TAKE), undefined)
    const [dead] = await jobsOf(queue, 'dead')
    assert.match(dead?.lastError ?? '', EXPIRED)
    assert((dead?.failedAt ?? 0) >= noticedMs)
  }))

test('each state lists exactly its jobs, over many pages and shards', () =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const db = cluster.client
    const queue = new Queue(db, 'q')
    await cluster.split(2, 'q/items/', 'q/last', 'q/taken/')
    const ids = (name: string, length: number) => Array.from({ length }, (_, i) => `${name}/${i}`)
    const expected = { dead: ids('x', 3), active: ids('a', 1_050), waiting: ids('w', 260), delayed: ids('d', 2) }
    await Promise.all([...expected.dead, ...expected.active, ...expected.waiting].map((id) => queue.push(id, { id })))
    for (const id of expected.delayed) await queue.push(id, { id, delay: 600_000 })
    for (const _ of expected.dead) await (await take(queue)).fail()
    await Promise.all(expected.active.map(() => take(queue, 5_000)))
    await db.transact(async (tx) => queue.pushIn(tx, 'due'))
    const values = async (state?: JobState) =>
      (await jobsOf(queue, state)).map(({ value }) => Buffer.from(value).toString())
    const { dead, active, delayed } = expected
    const waiting = [...expected.waiting, 'due']
    for (const [state, list] of Object.entries({ dead, active, waiting, delayed }))
      assert.deepEqual(await values(state as JobState), list, state)
    assert.deepEqual(await values(), [...active, ...waiting, ...delayed, ...dead])
    assert.equal((await Array.fromAsync(queue.jobs({ limit: 7 }))).length, 7)
    assert.equal(await queue.cancel((await jobsOf(queue, 'waiting')).at(-1)?.id ?? ''), true)
    await assert.rejects(jobsOf(queue, 'failed' as JobState), { code: 'INVALID_ARGUMENT' })
  }))

test('a pause holds at a new leader, lets running jobs finish, and uses no attempt', () =>
  TestCluster.with({ stores: 3 }, async (cluster) => {
    const queue = new Queue(cluster.client, 'q', { maxAttempts: 1 })
    await queue.push('running')
    const running = await take(queue)
    const worker = workFor(queue, 30_000)
    assert.deepEqual([await queue.pause(), await queue.pause()], [true, false])
    await queue.push('held', { id: 'held' })
    assert.equal(await running.done(), true)
    await cluster.split(2, 'q/paused')
    cluster.crash(await cluster.leaderStore(2))
    await sleep(20_000)
    assert.equal(await queue.take(TAKE), undefined)
    assert.deepEqual(await queue.counts(), { ...EMPTY, waiting: 1, paused: true })
    assert.deepEqual(await Array.fromAsync(Queue.list(cluster.client)), [{ name: 'q', paused: true }])
    assert.deepEqual([await queue.resume(), await queue.resume()], [true, false])
    await sleep(500)
    assert.deepEqual(await queue.counts(), EMPTY)
    assert.partialDeepStrictEqual(await worker, [{ id: 'held', attempts: 1 }])
  }))

test('a pause that another leader or a restore has written stops a busy queue', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    for (const value of ['a', 'b']) await queue.push(value)
    await take(queue)
    await db.put('q/paused', '1')
    assert.equal(await queue.take(TAKE), undefined)
    await db.del('q/paused')
    await take(queue)
  }))

test('a restore of missing keys does not pause a resumed queue', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    await queue.push('a')
    await queue.pause()
    const backup = await Array.fromAsync(db.scan({ prefix: 'q/' }))
    await queue.resume()
    await db.batch(backup.map(({ key, value }) => ({ op: 'put', key, value, ifAbsent: true })))
    assert.deepEqual(await queue.counts(), { ...EMPTY, waiting: 1 })
    assert.deepEqual(await Array.fromAsync(Queue.list(db)), [{ name: 'q', paused: false }])
    await take(queue)
  }))

test('the job of a transaction keeps the id under which it was listed', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    await db.transact(async (tx) => {
      for (const value of ['a', 'b']) queue.pushIn(tx, value)
    })
    const [first, second] = await jobsOf(queue)
    const job = await take(queue)
    assert.deepEqual([job.id, await queue.cancel(second?.id ?? '')], [first?.id, true])
    await db.transact(async (tx) => await job.doneIn(tx))
    assert.equal(await db.count({ prefix: 'q/' }), 1)
  }))

test('a list has the queues of a namespace from their first use until they are deleted', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const tenant = db.namespace('t/')
    await new Queue(db, 't').push('')
    await new Queue(tenant, 'delayed').push('', { delay: 60_000 })
    await new Queue(tenant, 'høst').schedule('s', { cron: '0 0 * * *' }, '')
    await new Queue(db, 'never').take(TAKE)
    await db.put('user/last', 'Lovelace')
    await new Queue(db, 'user').counts()
    const many = Array.from({ length: 130 }, (_, i) => `m/${100 + i}`)
    await Promise.all(many.map((name) => new Queue(db, name).push('')))
    assert.deepEqual(await namesIn(db), [...many, 't', 't/delayed', 't/høst'])
    assert.deepEqual([await namesIn(tenant), await namesIn(tenant, 'h')], [['delayed', 'høst'], ['høst']])

    await db.deleteRange({ prefix: 'm/' })
    assert.deepEqual(await namesIn(db, 'm/'), [])
    await sleep(400_000)
    assert.equal(await db.count({ prefix: 'flotilla/queues/' }), 3)
    await new Queue(db, 'm/100').push('')
    assert.deepEqual(await namesIn(db, 'm'), ['m/100'])
  }))

test('a queue that was stored without a leader is listed after its next take, and a count writes nothing', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    await db.put('restored/last', '17')
    await db.transact(async (tx) => Queue.pushIn(tx, 'outbox', ''))
    for (const name of ['restored', 'outbox']) await new Queue(db, name).counts()
    await sleep(100)
    assert.deepEqual(await namesIn(db), [])
    for (const name of ['restored', 'outbox']) await new Queue(db, name).take(TAKE)
    await sleep(100)
    assert.deepEqual(await namesIn(db), ['outbox', 'restored'])
  }))

test('polling the counts of a backlog is exact, and adds little load to its shard', () =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const db = cluster.client
    const queue = new Queue(db, 'q')
    await db.batch(
      Array.from({ length: 3_500 }, (_, i) => ({ op: 'put', key: `q/items/${padded(i + 1)}`, value: '' })),
      { atomic: true },
    )
    await sleep(60_000)
    for (let second = 0; second < 10; second++) {
      assert.equal((await queue.counts()).waiting, 3_500 - second)
      await db.del(`q/items/${padded(350 * second + 1)}`)
      await sleep(1_000)
    }
    const { readsPerSecond } = (await cluster.leader(2)).load.rates
    assert(readsPerSecond > 1 && readsPerSecond < 30, `${readsPerSecond} reads per second`)
  }))
