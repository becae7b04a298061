/** Workers and candidates whose cluster is replaced by another one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { clientScopeOf } from '../../../src/client/index.ts'
import type { FlotillaError } from '../../../src/protocol/index.ts'
import { campaign, type Item, leaderOf, Queue } from '../../../src/recipes/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { Site, stop, WAIT_MS } from './site.ts'

const TTL = { ttl: 600 }

function startSite(site: Site) {
  return site.startAll(['s1'])
}

test('a worker continues in a new cluster, and ends no job there with a lease of the old one', () =>
  Site.run(async (site) => {
    const old = await startSite(site)
    const queue = new Queue(await site.client(), 'q')
    const running = new Map<string, { readonly job: Item; end(error?: Error): void }>()
    const errors: unknown[] = []
    const controller = new AbortController()
    const handler = (job: Item) =>
      new Promise<void>((resolve, reject) => {
        running.set(Buffer.from(job.value).toString(), { job, end: (error) => (error ? reject(error) : resolve()) })
      })
    const onError = (error: unknown): void => void errors.push((error as FlotillaError).reason ?? error)
    const worker = queue.work(handler, { ...TTL, concurrency: 4, signal: controller.signal, onError })
    for (const value of ['succeeds', 'fails']) await queue.push(value)
    await poll('two running jobs', WAIT_MS, () => running.size === 2)
    await stop(...old)

    await startSite(site)
    const successor = new Queue(await site.client(), 'q')
    for (const value of ['a', 'b']) await successor.push(value)
    await Promise.race([worker, poll('the jobs of the new cluster', WAIT_MS, () => running.size === 4)])
    assert.deepEqual(
      [...running.values()].map(({ job }) => job.signal.aborted),
      [true, true, false, false],
    )
    const failure = new Error('the handler failed')
    running.get('succeeds')?.end()
    running.get('fails')?.end(failure)
    await poll('both errors', WAIT_MS, () => errors.length === 2)
    assert.deepEqual(new Set(errors), new Set(['lease-lost', failure]))
    assert.deepEqual(await successor.counts(), { waiting: 0, active: 2, delayed: 0, dead: 0 })

    for (const { end } of running.values()) end()
    controller.abort()
    await worker
    assert.deepEqual(await successor.counts(), { waiting: 0, active: 0, delayed: 0, dead: 0 })
    assert.equal(errors.length, 2)
  }))

test('a job is not returned to a cluster that has replaced its own', () =>
  Site.run(async (site) => {
    await startSite(site)
    const db = await site.client()
    const queue = new Queue(db, 'q')
    await queue.push('a')
    const job = (await queue.take(TTL)) ?? assert.fail()
    // The same store stands in for a cluster in which the job's revisions recur.
    clientScopeOf(db)?.locks.clusterReplaced()
    await job.giveBack()
    assert.deepEqual(await queue.counts(), { waiting: 0, active: 1, delayed: 0, dead: 0 })
  }))

test('a late job is not held if the cluster is replaced during its renewal', (t) =>
  Site.run(async (site) => {
    await startSite(site)
    const db = await site.client()
    const queue = new Queue(db, 'q')
    await queue.push('a')
    const locks = clientScopeOf(db)?.locks ?? assert.fail()
    const { leader } = locks
    const wait = leader.wait.bind(leader)
    t.mock.method(leader, 'wait', async (...call: Parameters<typeof wait>) => {
      const grant = await wait(...call)
      await sleep(3_000)
      return grant
    })
    // The same store stands in for the new cluster.
    t.mock.method(leader, 'call', async () => locks.clusterReplaced())
    await assert.rejects(queue.take({ ttl: 4 }), { reason: 'cluster-replaced' })
  }))

test('a waiting candidate is elected in a new cluster, and a limited wait still ends on time', () =>
  Site.run(async (site) => {
    const old = await startSite(site)
    const [holder, db] = [await site.client(), await site.client()]
    for (const key of ['free', 'held']) await holder.lock(key, TTL)
    const elected = campaign(db, 'free', { ...TTL, holder: 'candidate' }, () => leaderOf(db, 'free'))
    const limited = campaign(db, 'held', { ...TTL, wait: 60_000 }, async () => {}).catch(({ code }) => code)
    const deadline = sleep(62_000)
    await sleep(30_000)
    await stop(...old)
    const [next] = await startSite(site)
    await next.db.put('held', '')
    assert.equal(await elected, 'candidate')
    assert.equal(await Promise.race([limited, deadline]), 'PRECONDITION_FAILED')
  }))
