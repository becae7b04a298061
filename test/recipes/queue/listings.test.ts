/** Listings and counts beside workers and producers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { countJobs } from '../../../src/executor/coordination/queue/counts.ts'
import type { ExecutorContext } from '../../../src/executor/group.ts'
import { QueueLayout, type Results } from '../../../src/protocol/coordination/index.ts'
import { PermanentError, Queue } from '../../../src/recipes/index.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { workFor } from './workers.ts'

const CLUSTER = { stores: 1 }

async function pushJobs(queue: Queue, count: number, delayOf = (_: number) => 0): Promise<string[]> {
  const pushes = Array.from({ length: count }, (_, i) => queue.push('v', { delay: delayOf(i) }))
  return (await Promise.all(pushes)).map(({ id }) => id)
}

/** Lists the jobs of the queue `q` in pages of two, and calls `between` after each. */
async function listInPages({ router }: TestCluster, state: string | undefined, between: () => Promise<unknown>) {
  const ids: string[] = []
  for (let cursor: string | null | undefined; cursor !== null && ids.length < 50;) {
    const page = (await router.coordinate(
      'queues/jobs',
      'q',
      { state, cursor, limit: 2 },
      {},
    )) as Results['queues/jobs']
    ids.push(...page.jobs.map(({ id }) => id))
    cursor = page.next
    await between()
  }
  return ids
}

test('a listing has each dead letter once, although the retried ones fail again', () =>
  TestCluster.with(CLUSTER, async ({ client: db }) => {
    const queue = new Queue(db, 'q')
    const ids = await pushJobs(queue, 1_100)
    const failAll = () => workFor(queue, 1_000, () => Promise.reject(new PermanentError('no')), { concurrency: 100 })
    await failAll()
    for (const letters of [queue.jobs({ state: 'dead' }), queue.deadLetters()]) {
      const listed: string[] = []
      for await (const { id } of letters) {
        if (listed.push(id) > 5) continue
        await queue.retry(id)
        await failAll()
      }
      assert.deepEqual(listed.sort(), ids.sort())
    }
  }))

test('a listing ends although jobs arrive faster than it reads', () =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const queue = new Queue(cluster.client, 'q')
    const ids = await pushJobs(queue, 5)
    assert.deepEqual(await listInPages(cluster, undefined, () => pushJobs(queue, 3)), ids)
  }))

test('a listing of delayed jobs continues after the next ones have become due', () =>
  TestCluster.with(CLUSTER, async (cluster) => {
    const ids = await pushJobs(new Queue(cluster.client, 'q'), 6, (i) => (i < 4 ? 1_000 : 60_000))
    assert.deepEqual(await listInPages(cluster, 'delayed', () => sleep(2_000)), ids.toSpliced(2, 2))
  }))

test('the counts have an age although a worker completes the oldest job between their reads', (t) =>
  TestCluster.with(CLUSTER, async ({ client: db, router }) => {
    const queue = new Queue(db, 'q')
    const context = { router, clock: systemClock } as unknown as ExecutorContext
    const counts = () => countJobs(context, new QueueLayout('q'), systemClock.nowMs() + 5_000)
    await pushJobs(queue, 2)
    await sleep(10_000)
    const scan = router.scan.bind(router)
    t.mock.method(router, 'scan', async (...call: Parameters<typeof scan>) => {
      const page = await scan(...call)
      if (call[0].start === 'q/items/') await (await queue.take({ ttl: 5 }))?.done()
      return page
    })
    const seconds = async () => {
      const { waiting, oldestAge } = await counts()
      return [waiting, oldestAge && Math.floor(oldestAge / 1_000)]
    }
    assert.deepEqual(
      [await seconds(), await seconds(), await seconds()],
      [
        [2, 10],
        [1, 0],
        [0, null],
      ],
    )
  }))
