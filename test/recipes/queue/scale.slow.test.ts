/** The cost of a job depends on neither the number of workers nor the backlog. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Draft } from '../../../src/executor/coordination/draft.ts'
import { padded } from '../../../src/protocol/coordination/index.ts'
import { Queue } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { countRequests } from '../count-requests.ts'

const JOBS_PER_WORKER = 10
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)

test('the cost per job stays constant from 1 to 200 workers, with 100,000 jobs waiting', async (t) => {
  const fetches = t.mock.method(Draft.prototype, 'fetch').mock
  const scans = [t.mock.method(Draft.prototype, 'scan').mock, t.mock.method(Draft.prototype, 'list').mock]
  const keysReadByLeader = async (): Promise<number> => {
    const pages = await Promise.all(scans.flatMap(({ calls }) => calls.map(({ result }) => result)))
    const fetched = fetches.calls.map(({ arguments: [keys] }) => keys.length)
    return sum(fetched) + sum(pages.map((page) => page?.items.length ?? 0))
  }
  await TestCluster.with({ stores: 1 }, async ({ client: db }) => {
    for (const page of range(100)) {
      const ids = range(1_000).map((i) => padded(page * 1_000 + i + 1))
      await db.batch(ids.map((id) => ({ op: 'put', key: `jobs/items/${id}`, value: id })))
    }
    const seen = new Set<string>()
    for (const count of [1, 10, 200]) {
      for (const spy of [fetches, ...scans]) spy.resetCalls()
      const workers = range(count).map(() => countRequests(db))
      await Promise.all(
        workers.map(async ({ client }) => {
          const queue = new Queue(client, 'jobs')
          for (const _ of range(JOBS_PER_WORKER)) {
            const item = (await queue.take({ ttl: 600 })) ?? assert.fail('no job, although many are waiting')
            seen.add(Buffer.from(item.value).toString())
            assert.equal(await item.done(), true)
          }
        }),
      )
      const jobs = JOBS_PER_WORKER * count
      const requests = sum(workers.map((worker) => worker.requests)) / jobs
      const keys = (await keysReadByLeader()) / jobs
      const cost = `${count} workers: ${requests} requests and ${keys} keys read by the leader's queue per job`
      t.diagnostic(cost)
      assert(requests === 2 && keys >= 1 && keys <= 12, cost)
    }
    assert.equal(seen.size, 2_110)
  })
})
