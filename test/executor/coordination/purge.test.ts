/** A purge whose round runs beside a delivery by another leader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../../src/base/index.ts'
import { Draft } from '../../../src/executor/coordination/draft.ts'
import { purge } from '../../../src/executor/coordination/queue/bulk.ts'
import { JobTable } from '../../../src/executor/coordination/queue/job-table.ts'
import { QueueLayout } from '../../../src/protocol/coordination/index.ts'
import { errorValue, FlotillaError } from '../../../src/protocol/index.ts'
import { Queue } from '../../../src/recipes/index.ts'
import type { Router } from '../../../src/router/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const SOURCES = { random: new SeededRandom(1), enter: async () => {} }

/** Evaluates a purge of the waiting jobs, with `action` before its scan of this number. Returns whether that came. */
async function purgeBeside(router: Router, name: string, scans: number, action: () => Promise<void>): Promise<boolean> {
  let left = scans
  const scan: Router['scan'] = async (...call) => {
    if (left-- === 0) await action()
    return await router.scan(...call)
  }
  const draft = new Draft({ scan, getMany: router.getMany.bind(router) } as Router, {})
  const jobs = new JobTable(draft, new QueueLayout(name), Date.now(), SOURCES, { highest: 0 }, false)
  await purge(jobs, { name: 'queues/purge', state: 'waiting' })
  const wasInterrupted = left < 0
  if (!wasInterrupted) await action()
  await router.commit(draft.request, {}).catch((error) => assert.equal(error.code, 'TRANSACTION_CONFLICT'))
  return wasInterrupted
}

test('a purge of the waiting jobs spares one that is delivered at any point before its commit', () =>
  TestCluster.with({ stores: 1 }, async ({ client, router }) => {
    for (let scans = 0, isLast = false; !isLast; scans++) {
      const queue = new Queue(client, `q${scans}`)
      await queue.push('job')
      const take = async (): Promise<void> => assert(await queue.take({ ttl: 600, wait: 0 }))
      isLast = !(await purgeBeside(router, `q${scans}`, scans, take))
      assert.equal(await client.count({ prefix: `q${scans}/items/` }), 1, `before scan ${scans}`)
    }
  }))

test('a purge finds the state and the lock of a job behind keys that have no job', () =>
  TestCluster.with({ stores: 1 }, async ({ client }) => {
    const queue = new Queue(client, 'q')
    for (const id of ['a', 'b']) await queue.push('', { id })
    for (let i = 0; i < 2; i++) assert(await queue.take({ ttl: 600, wait: 0 }))
    for (const prefix of ['q/attempts/', 'q/taken/']) {
      const [first] = await Array.fromAsync(client.text().keys({ prefix }))
      for (const suffix of ['x', 'y']) await client.put(first + suffix, '')
    }
    assert.deepEqual([await queue.purge({ state: 'waiting' }), await queue.purge({ state: 'active' })], [0, 2])
    assert.equal(await client.count({ prefix: 'q/ids/' }), 0)
  }))

test('a purge of the waiting jobs spares one that is delivered before its state is read alone', () =>
  TestCluster.with({ stores: 1 }, async ({ client, router }) => {
    const queue = new Queue(client, 'q')
    await queue.push('job')
    // The state behaves like one that follows many large ones.
    const scan: Router['scan'] = async (range, options) =>
      range.start.startsWith('q/attempts/')
        ? { ...(await router.scan(range, options)), items: [], next: range.start }
        : await router.scan(range, options)
    const getMany: Router['getMany'] = async (keys, options) => {
      if (options.onlyIfSmall) throw new FlotillaError(errorValue('BATCH_TOO_LARGE', 'the values are too large'))
      assert(await queue.take({ ttl: 600, wait: 0 }))
      return await router.getMany(keys, options)
    }
    const draft = new Draft({ scan, getMany } as Router, {})
    const jobs = new JobTable(draft, new QueueLayout('q'), Date.now(), SOURCES, { highest: 0 }, false)
    assert.equal((await purge(jobs, { name: 'queues/purge', state: 'waiting' })).count, 0)
  }))
