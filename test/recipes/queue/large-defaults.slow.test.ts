/** The jobs of a queue have more defaults than one read or one transaction can hold. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from '../../../src/base/index.ts'
import type { Results } from '../../../src/protocol/coordination/index.ts'
import { type Item, Queue } from '../../../src/recipes/index.ts'
import { defaultsOf } from '../../../src/recipes/queue/item.ts'
import { pages } from '../../../src/recipes/queue/listings.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const TAKE = { ttl: 3_600, wait: 5_000 }
const defaultsFor = (id: string): string => id.padEnd(LIMITS.jobDefaultsBytesMax, 'x')
const hasDefaults = (job: { readonly id: string }): boolean => defaultsOf(job)?.kept === defaultsFor(job.id)

// The defaults of 66 jobs exceed the limit of a batch, and those of 12 the limit of one response.
for (const [count, valueBytes] of [
  [66, 1],
  [12, 104_857],
  [12, LIMITS.valueBytesMax],
] as const)
  test(`jobs with the largest defaults pass through every state, with values of ${valueBytes} bytes`, () =>
    TestCluster.with({ stores: 1 }, async ({ client: db, router }) => {
      const queue = new Queue(db, 'q')
      const all = Array.from({ length: count }, (_, i) => String(i).padStart(3, '0'))
      const takeAll = (): Promise<Item[]> =>
        Promise.all(all.map(async () => (await queue.take(TAKE)) ?? assert.fail('the queue is empty')))
      const expectAll = async (jobs: Iterable<{ id: string }> | AsyncIterable<{ id: string }>): Promise<void> => {
        const ids = await Array.fromAsync(jobs, (job) => hasDefaults(job) && job.id)
        assert.deepEqual(ids.sort(), all)
      }
      const retryAll = async (): Promise<number> => {
        const retry = (cursor?: string) =>
          router.coordinate('queues/retry', 'q', { cursor }, {}) as Promise<Results['queues/retry']>
        return (await Array.fromAsync(pages(retry))).reduce((sum, page) => sum + page.count, 0)
      }
      for (const id of all) await queue.push(new Uint8Array(valueBytes).fill(65), { id })
      let jobs = await takeAll()
      for (const job of jobs) await defaultsOf(job)?.keep?.(defaultsFor(job.id))
      await expectAll(queue.jobs({ state: 'active' }))
      assert.deepEqual(await Array.fromAsync(queue.jobs({ state: 'waiting' })), [])
      assert.equal(await queue.purge({ state: 'waiting' }), 0)
      await Promise.all(all.map((id) => queue.push('again', { id })))

      await Promise.all(jobs.map((job) => job.giveBack({ delay: 1_000 })))
      jobs = await takeAll()
      await expectAll(jobs)
      assert.deepEqual(await Promise.all(jobs.map((job) => job.fail('failed'))), Array(count).fill(true))
      await expectAll(queue.jobs({ state: 'dead' }))
      await expectAll(queue.deadLetters())
      assert.equal(await retryAll(), count)

      // The leases of these deliveries end, and the next take buries their jobs.
      for (let left = count; left > 0;) {
        const poll = { ttl: 3_600, limit: 100, request: `take-${left}` }
        const taken = (await router.coordinate('queues/take', 'q', poll, {})) as { jobs: unknown[] }
        assert.notEqual(taken.jobs.length, 0)
        left -= taken.jobs.length
      }
      await db.deleteRange({ prefix: 'q/taken/' })
      assert.equal(await new Queue(db, 'q', { maxAttempts: 1 }).take({ ...TAKE, wait: 0 }), undefined)
      await expectAll(queue.jobs({ state: 'dead' }))

      if (valueBytes === 1) assert.equal(await queue.purge(), count)
      else {
        await retryAll()
        assert.deepEqual(await Promise.all((await takeAll()).map((job) => job.done())), Array(count).fill(true))
      }
      assert.deepEqual(await Array.fromAsync(db.text().keys({ prefix: 'q/' })), ['q/last'])
    }))
