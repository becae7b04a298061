/** The cost of a job depends on neither the number of workers nor the backlog. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { webTimers } from '../../src/client/http/transport/index.ts'
import { createCluster } from '../../src/index.ts'
import { Queue } from '../../src/recipes/index.ts'
import { countRequests } from './count-requests.ts'

const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

test('requests per job stay constant from 1 to 200 workers, with 100,000 jobs waiting', async (t) => {
  await using db = await createCluster({ stores: 1, shards: 1 })
  // Periodic maintenance would make the counts depend on the machine's speed.
  t.mock.method(webTimers, 'nowMs', () => 1)
  for (const page of range(100)) {
    const ids = range(1_000).map((i) => String(page * 1_000 + i + 1).padStart(16, '0'))
    await db.batch(ids.map((id) => ({ op: 'put', key: `jobs/items/${id}`, value: id })))
  }
  const seen = new Set<string>()
  for (const count of [1, 10, 200]) {
    const workers = range(count).map(() => countRequests(db))
    await Promise.all(
      workers.map(async ({ client }) => {
        const queue = new Queue(client, 'jobs')
        for (const _ of range(10)) {
          const item = (await queue.take({ ttl: 600 })) ?? assert.fail('no job, although many are waiting')
          seen.add(Buffer.from(item.value).toString())
          assert.equal(await item.done(), true)
        }
      }),
    )
    const perJob = workers.reduce((sum, { requests }) => sum + requests, 0) / (10 * count)
    t.diagnostic(`${count} workers: ${perJob} requests per job`)
    assert(perJob <= 8, `${count} workers: ${perJob} requests per job`)
  }
  assert.equal(seen.size, 2_110)
})
