/** Restoring queues while their workers are running. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Queue } from '../../../../src/recipes/index.ts'
import { BATCH_OPS_MAX } from '../../../../tools/transfer/batches.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'
import { startProxy } from '../../intercepting-proxy.ts'
import { COPY, startLog } from '../log-fixture.ts'

/** A namespace with a queue, followed in key order by more than a batch of orders and by a total. */
async function startShop(t: TestContext) {
  const log = await startLog(t)
  const shop = log.store.client.namespace('t/')
  await Promise.all(Array.from({ length: BATCH_OPS_MAX }, (_, i) => shop.put(`orders/${i}`, 'x')))
  await shop.put('total', '5000')
  return { ...log, shop, queue: new Queue(shop, 'jobs'), clear: () => log.store.client.deleteRange({ prefix: 't/' }) }
}

test('in every mode, a worker receives jobs only after the other keys are restored and verified', async (t) => {
  const { store, shop, queue, clear, flotilla, open, publish } = await startShop(t)
  for (const value of ['a', 'b']) await queue.push(value)
  await queue.push('c', { delay: 1, id: 'with/slash' })
  await shop.transact(async (tx) => queue.pushIn(tx, 'd'))
  const writer = await open()
  await writer.takeBase(COPY)
  const [point, { takenAt }] = [await publish(writer), await flotilla('backup')]
  // The fastest possible worker: it drains the queue before each request of the restore.
  const proxy = await startProxy(t, store, async () => {
    for (let job = await queue.take({ ttl: 30 }); job !== undefined; job = await queue.take({ ttl: 30 })) {
      await shop.increment('total', 1)
      await shop.increment('handled', 1)
      await job.done()
    }
  })
  for (const flags of [
    [takenAt, '--prefix', 't/', '--if-absent'],
    [point, '--prefix', 't/', '--if-absent'],
    [point, '--prefix', 't/', '--replace'],
    [takenAt, '--prefix', 't/', '--overwrite'],
    [takenAt],
  ]) {
    await clear()
    await flotilla('restore', '-e', proxy.url, '--at', ...flags)
    const contents = await store.contents()
    assert.deepEqual([contents['t/total'], contents['t/handled']], ['5004', '4'], flags.join(' '))
  }
})

test('a restore that resumes among the jobs neither repeats them nor undoes their effects', async (t) => {
  const { store, shop, queue, clear, flotilla, attempt } = await startShop(t)
  await Promise.all(Array.from({ length: BATCH_OPS_MAX + 1 }, () => queue.push('job')))
  await flotilla('backup')
  const keys = await shop.count()
  const waiting = async () => Object.keys(await store.contents()).filter((key) => key.includes('/items/')).length
  const proxy = await startProxy(t, store, async () => (await waiting()) > 0 && 'deny')
  for (const [mode, expected] of [
    ['--if-absent', [keys - 1, 1]],
    ['--replace', [undefined, undefined]],
  ] as const) {
    const flags = ['--prefix', 't/', mode]
    await clear()
    await shop.put('orders/1', 'changed')
    assertExit(await attempt('restore', [...flags, '-e', proxy.url]), 1)
    assert.equal(await (await queue.take({ ttl: 30 }))?.done(), true)
    await Promise.all([shop.increment('total', 1), shop.del('orders/0'), shop.put('handled', '1')])
    assertExit(await attempt('restore', flags), 2)
    const { created, keptDifferent } = await flotilla('restore', ...flags, '--resume')
    assert.deepEqual([created, keptDifferent], expected)
    const contents = await store.contents()
    assert.deepEqual(
      [contents['t/total'], contents['t/orders/0'], contents['t/handled'], await waiting()],
      ['5001', undefined, '1', BATCH_OPS_MAX],
    )
  }
})

test('a lost response does not repeat a completed job', async (t) => {
  const { store, queue, clear, flotilla } = await startShop(t)
  for (const value of ['a', 'b']) await queue.push(value)
  await flotilla('backup')
  for (const [mode, problem] of [
    ['--if-absent', undefined],
    ['--overwrite', { status: 503, code: 'NOT_READY', retryable: true }],
  ] as const) {
    let handled = 0
    let attempts = 0
    const proxy = await startProxy(t, store, (target, body) => {
      const hasJobs =
        target.startsWith('/batch') && ['t/jobs/items', btoa('t/jobs/items')].some((key) => body.includes(key))
      if (hasJobs && attempts++ === 0 && problem !== undefined) return { problem }
      return async () => {
        const before = handled
        while (await (await queue.take({ ttl: 30 }))?.done()) handled++
        return before === 0 && handled > 0
      }
    })
    await clear()
    const restored = flotilla('restore', '-e', proxy.url, '--prefix', 't/', mode)
    await restored
    assert.equal(handled, 2, mode)
    assert.equal(attempts, problem === undefined ? 2 : 3)
  }
})

test('a restore brings back the errors, the pause, the schedules and the list', async (t) => {
  const { store, flotilla } = await startLog(t)
  const queue = new Queue(store.client, 'mails')
  for (const value of ['dead', 'delayed']) await queue.push(value)
  await (await queue.take({ ttl: 30 }))?.fail('550')
  await (await queue.take({ ttl: 30 }))?.giveBack({ delay: 600_000, error: '451' })
  await queue.schedule('yearly', { cron: '0 0 1 1 *' }, 'report')
  await queue.pause()
  const state = async () => [
    await Array.fromAsync(Queue.list(store.client)),
    await Array.fromAsync(queue.jobs()),
    await queue.schedules(),
  ]
  const before = await state()
  assert.partialDeepStrictEqual(before, [
    [{ paused: true }],
    [{ lastError: '451' }, { lastError: '550' }],
    [{ name: 'yearly' }],
  ])
  const { takenAt } = await flotilla('backup')
  for (const prefix of ['mails/', 'flotilla/queues/']) await store.client.deleteRange({ prefix })
  await flotilla('restore', '--at', takenAt)
  assert.deepEqual(await state(), before)
})
