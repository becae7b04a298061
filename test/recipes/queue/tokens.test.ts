/** The operator's routes stay within the role and the prefixes of a token. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { connect } from '../../../src/index.ts'
import { Queue } from '../../../src/recipes/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { startStore } from '../../support/cluster/running-store.ts'

const secret = (name: string): string => `${name}-0123456789abcdef0123456789abcdef`
const entry = (name: string, role: string, prefixes?: string[]) => ({
  name,
  role,
  prefixes,
  hash: `sha256:${createHash('sha256').update(secret(name)).digest('hex')}`,
})

test('a token lists only the queues that it covers, and only a writer controls them', async (t) => {
  const prefixes = ['d/', 'b/', 'b/two/', 'c/it']
  const tokens = [entry('root', 'write'), entry('tenant', 'write', prefixes), entry('viewer', 'read', ['b/'])]
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(tokens) })
  await using root = await connect(base, { token: secret('root') })
  await using tenant = await connect(base, { token: secret('tenant') })
  for (const name of ['a', 'c', 'e']) await new Queue(root, name).push('')
  for (const name of ['b/one', 'b/two', 'd']) await new Queue(tenant, name).push('')
  const post = async (name: string, action: string, fields: object) => {
    const headers = { authorization: `Bearer ${secret(name)}` }
    const response = await fetch(`${base}/queues/${action}`, { method: 'POST', headers, body: JSON.stringify(fields) })
    return { status: response.status, ...Object(await response.json()) }
  }
  const namesOf = async (name: string, fields: { prefix?: string; cursor?: string } = {}): Promise<string[]> => {
    const { queues, next } = await post(name, 'list', { ...fields, limit: 1 })
    const names = queues.map(({ queue }: { queue: string }) => queue)
    return next === null ? names : [...names, ...(await namesOf(name, { ...fields, cursor: next }))]
  }
  assert.deepEqual(await namesOf('root'), ['a', 'b/one', 'b/two', 'c', 'd', 'e'])
  assert.deepEqual(await namesOf('tenant'), ['b/one', 'b/two', 'd'])
  assert.deepEqual(
    [await namesOf('tenant', { prefix: 'a' }), await namesOf('viewer', { prefix: 'b/t' })],
    [[], ['b/two']],
  )
  const { next } = await post('root', 'list', { limit: 3 })
  assert.deepEqual(await namesOf('tenant', { cursor: next }), ['d'])
  assert.deepEqual(await Array.fromAsync(Queue.list(tenant.namespace('b/')), ({ name }) => name), ['one', 'two'])

  await root.put('b/shop/items/4006381333931001', 'pen')
  await root.put('b/page/last', '7')
  await root.transact(async (tx) => Queue.pushIn(tx, 'b/outbox', 'job'))
  // A restore of a prefix brings no entry of the catalog.
  await root.put('b/restored/last', '0')
  await root.put('b/restored/paused', String(Date.now()))
  await post('tenant', 'retry', { queue: 'b/shop' })
  const keyCount = await root.count()
  const exists = async (queue: string) => (await post('viewer', 'describe', { queue })).exists
  assert.deepEqual(await Promise.all(['b/shop', 'b/page', 'b/outbox', 'b/one'].map(exists)), [false, false, true, true])
  assert.equal(await exists('b/restored'), true)
  assert.equal(await root.count(), keyCount)
  await root.put('b/resumed/last', '0')
  await new Queue(root, 'b/resumed').push('job')
  await poll('the restored queue is listed', 30_000, async () => (await namesOf('tenant', {})).includes('b/resumed'))

  const writes = {
    pause: {},
    resume: {},
    schedule: { schedule: 's', cron: '0 2 * * *', value: '' },
    unschedule: { schedule: 's' },
  }
  for (const [action, fields] of Object.entries({ ...writes, describe: {}, jobs: {}, schedules: {} })) {
    const status = async (name: string, queue: string) => (await post(name, action, { queue, ...fields })).status
    const statuses = [await status('tenant', 'b/one'), await status('tenant', 'c'), await status('viewer', 'b/one')]
    assert.deepEqual(statuses, [200, 403, action in writes ? 403 : 200], action)
  }
  const { jobs } = await post('tenant', 'take', { queue: 'd', ttl: 600 })
  await post('tenant', 'fail', { queue: 'd', receipt: jobs[0].receipt, error: 'x'.repeat(200_000) })
  assert.equal((await post('tenant', 'jobs', { queue: 'd' })).jobs[0].lastError, 'x'.repeat(1_024))
})
