/** `keys`, `count`, `deleteRange` and large atomic batches through the clients, HTTP and the CLI. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { LIMITS } from '../../src/base/index.ts'
import { type BatchOperation, connect } from '../../src/index.ts'
import { text } from '../support/bytes.ts'
import { run } from '../support/cli/run.ts'
import { testBothClients, times } from '../support/cluster/both-clients.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const ATOMIC = { atomic: true, timeout: 60_000 }

/** Alternates between two shards. */
function puts(count: number, more = {}): BatchOperation[] {
  return times(count, (i) => ({ op: 'put', key: `${'0z'[i % 2]}/${String(i).padStart(30, '0')}`, value: 'v', ...more }))
}

testBothClients('ranges', {
  async 'the largest atomic batch applies completely or not at all'(db) {
    const all = puts(LIMITS.atomicBatchOpsMax)
    const failing = { op: 'delete', key: '0', ifRevision: 9 } as const
    await assert.rejects(db.batch([...all, failing], ATOMIC), { code: 'BATCH_TOO_LARGE' })
    await assert.rejects(
      db.batch(
        times(1_001, () => ({ op: 'get', key: 'k' })),
        ATOMIC,
      ),
      { code: 'BATCH_TOO_LARGE' },
    )
    await assert.rejects(db.batch([...puts(10_000), failing], ATOMIC), { code: 'PRECONDITION_FAILED', index: 10_000 })
    assert.equal(await db.count(), 0)
    for (let i = 0; i < 2; i++)
      assert.equal((await db.batch(all, { ...ATOMIC, idempotencyKey: 'all' })).length, all.length)
    assert.deepEqual([await db.count(), await db.count({ prefix: 'z' })], [all.length, all.length / 2])
  },

  async 'bounds are exact, and a delete needs one'(db) {
    for (const key of ['0', 'a', 'ab', 'b', 'z']) await db.put(key, key)
    await assert.rejects(db.deleteRange({}), { code: 'INVALID_ARGUMENT' })
    for (const empty of [{ end: '\0' }, { start: 'b', end: 'a' }, { prefix: 'a'.repeat(5_000) }])
      assert.deepEqual([await db.count(empty), await db.deleteRange(empty)], [0, 0])
    assert.equal(await db.deleteRange({ start: 'a', end: 'b' }), 2)
    const keys = []
    for await (const key of db.keys({ reverse: true, limit: 2 })) keys.push(text(key))
    assert.deepEqual([keys, await db.count()], [['z', 'b'], 3])
  },

  async 'watches see every deletion, snapshots none, and a retry spares new keys'(db) {
    await db.batch(puts(10_000, { ttl: 600 }), ATOMIC)
    await using snapshot = await db.snapshot()
    const watch = db.watch()
    await watch.next()
    const range = { start: '\0', idempotencyKey: 'clear' }
    assert.equal(await db.deleteRange(range), 10_000)
    const deleted = new Set()
    for await (const event of watch) if (event.type === 'delete' && deleted.add(text(event.key)).size === 10_000) break
    assert.equal(text(await snapshot.get(`0/${'0'.repeat(30)}`)), 'v')
    await db.put('0/new', '')
    assert.deepEqual([await db.deleteRange(range), await db.count()], [10_000, 1])
  },
})

test('a range delete resumes where it stopped', async () => {
  await TestCluster.with({ shards: 4 }, async ({ client, router }) => {
    await client.batch(puts(10_000), ATOMIC)
    const first = await router.deleteRange('0', undefined, { idempotencyKey: 'k', shouldContinue: () => false })
    assert.equal(first.deleted, LIMITS.extendedRangeDeleteKeysMax)
    assert.deepEqual(await router.deleteRange('0', undefined, { idempotencyKey: 'k', from: first.next }), {
      deleted: 10_000 - first.deleted,
    })
  })
})

test('the CLI increments, lists, counts and deletes', async (t) => {
  const { base } = await startStore(t)
  await using db = await connect(base)
  const cli = (line: string) => run(['--endpoint', base, ...line.split(' ')])
  const json = async (line: string) => JSON.parse((await cli(`-o json ${line}`)).stdout)
  assert.equal((await json('increment n/1 --ttl 600')).value, 1)
  assert.equal((await json('increment n/2 -5')).value, -5)
  assert.equal((await json('put n/1 7 --keep-ttl')).key, 'n/1')
  assert.notEqual((await db.getEntry('n/1'))?.expiresIn, undefined)
  assert.equal((await cli('increment n/1 --max 7')).exitCode, 4)
  for (const line of ['increment n 1.5', 'delete-range', 'delete-range n --end ', 'put n 1 --ttl 1 --keep-ttl'])
    assert.equal((await cli(line)).exitCode, 2, line)
  assert.deepEqual(Object.keys((await json('keys n/2')).items[0]), ['key', 'revision'])
  assert.deepEqual(
    [await json('count n/'), await json('delete-range n/'), await json('count')],
    [{ count: 2 }, { deleted: 2 }, { count: 0 }],
  )
})

test('increments and range operations respect the role and prefixes of a token', async (t) => {
  const tokens = ['read', 'write'].map((role) => ({
    name: role,
    hash: `sha256:${createHash('sha256').update(role.repeat(8)).digest('hex')}`,
    role,
    prefixes: ['a/'],
  }))
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(tokens) })
  await using reader = await connect(base, { token: 'read'.repeat(8) })
  await using writer = await connect(base, { token: 'write'.repeat(8) })
  await writer.increment('a/n')
  for (const call of [
    () => reader.increment('a/n'),
    () => reader.deleteRange({ prefix: 'a/' }),
    () => writer.increment('b'),
    () => writer.count(),
    () => writer.deleteRange({ prefix: 'a' }),
  ])
    await assert.rejects(call, { code: 'PERMISSION_DENIED' })
  assert.deepEqual([await reader.count({ prefix: 'a/' }), await writer.deleteRange({ prefix: 'a/' })], [1, 1])
})
