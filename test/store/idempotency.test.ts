/** A write with an idempotency key is applied once and returns the same result when retried after cluster changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeKvCommand, type KvOperation } from '../../src/machine/index.ts'
import { FlotillaError } from '../../src/protocol/index.ts'
import { bytes } from '../support/bytes.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const NONE = { kind: 'none' } as const
const put = (key: string, value: string): KvOperation => ({ kind: 'put', key, value: bytes(value), condition: NONE })
const DRIVER = { placement: { schedulers: [] } }

async function textOf({ client }: TestCluster, key: string): Promise<string | undefined> {
  const value = await client.get(key)
  return value && Buffer.from(value).toString()
}

async function moveLeader(cluster: TestCluster, key: string): Promise<void> {
  const shard = await cluster.router.locate(key)
  const leader = await cluster.leaderStore(shard.id)
  const other = shard.replicas.find(({ store }) => store !== leader)?.store ?? assert.fail('no follower')
  await cluster.router.admin.transferLeader(shard.id, other)
}

/** Retries after each cluster change and expects the same result. `spoil` makes writes that a retry must not undo. */
async function throughChanges(
  cluster: TestCluster,
  ask: () => Promise<unknown>,
  spoil: () => Promise<unknown>,
): Promise<void> {
  const first = await ask()
  await spoil()
  const same = async (after: string): Promise<void> => assert.deepEqual(await ask(), first, after)
  await same('at once')
  await moveLeader(cluster, 'b')
  await same('a new leader')
  const [only] = cluster.store('s1').map.map.shards
  assert(only !== undefined)
  const [left, right] = await cluster.split(only.id, 'k')
  assert(left !== undefined && right !== undefined)
  await cluster.settle(2)
  await same('a split')
  await moveLeader(cluster, 'x')
  await cluster.commitMerge(await cluster.prepareMerge(left.id, right.id))
  await same('a merge')
  for (const id of ['s1', 's2', 's3']) await cluster.restart(id)
  await same('a full restart')
}

test('a retried put or delete returns its original result', async () => {
  await TestCluster.with(DRIVER, async (cluster) => {
    const { router } = cluster
    const ask = async (): Promise<unknown> => {
      const created = await router.put('b', bytes('1'), { kind: 'absent' }, { idempotencyKey: 'create' })
      const removed = await router.delete('x', NONE, { idempotencyKey: 'remove' })
      return [created.result, removed.result]
    }
    await cluster.client.put('x', 'old')
    await throughChanges(cluster, ask, async () => {
      await cluster.client.put('b', '2')
      await cluster.client.put('x', 'new')
    })
    assert.deepEqual([await textOf(cluster, 'b'), await textOf(cluster, 'x')], ['2', 'new'])
    const reused = await router
      .put('b', bytes('3'), NONE, { idempotencyKey: 'create' })
      .catch((error: unknown) => error)
    assert(reused instanceof FlotillaError)
    assert.deepEqual([reused.code, reused.outcome, reused.retryable], ['IDEMPOTENCY_KEY_REUSED', 'none', false])
  })
})

test('atomic and non-atomic batches are deduplicated after a split', async () => {
  await TestCluster.with(DRIVER, async (cluster) => {
    const { router } = cluster
    const operations: KvOperation[] = [
      { kind: 'get', key: 'z' },
      put('b', '1'),
      put('x', '1'),
      { kind: 'get', key: 'a' },
    ]
    const ask = async (): Promise<unknown> => {
      const options = (atomic: boolean) => ({ atomic, idempotencyKey: `batch ${atomic}` })
      return [await router.batch(operations, options(true)), await router.batch(operations, options(false))]
    }
    await cluster.client.put('z', 'read')
    await throughChanges(cluster, ask, async () => {
      await cluster.client.put('b', '2')
      await cluster.client.put('x', '2')
    })
    assert.deepEqual([await textOf(cluster, 'b'), await textOf(cluster, 'x')], ['2', '2'])
    const other = router.batch([put('b', '3'), put('y', '3')], { atomic: false, idempotencyKey: 'batch false' })
    await assert.rejects(other, { code: 'IDEMPOTENCY_KEY_REUSED', outcome: 'none' })
    assert.equal(await textOf(cluster, 'y'), undefined)
  })
})

test('a retried range delete returns the original count and spares newer keys', async () => {
  await TestCluster.with(DRIVER, async (cluster) => {
    const { router, client } = cluster
    const keys = Array.from({ length: 1_200 }, (_, i) => `${i < 700 ? 'b' : 'x'}${String(i).padStart(4, '0')}`)
    for (let i = 0; i < keys.length; i += 600)
      await router.batch(
        keys.slice(i, i + 600).map((key) => put(key, 'old')),
        { atomic: false },
      )
    const ask = (): Promise<unknown> => router.deleteRange('a', 'y', { idempotencyKey: 'clear' })
    await throughChanges(cluster, ask, async () => {
      await client.put('b0001', 'new')
      await client.put('x0999', 'new')
    })
    assert.deepEqual(await ask(), { deleted: 1_200 })
    assert.deepEqual([await textOf(cluster, 'b0001'), await textOf(cluster, 'x0999')], ['new', 'new'])
    await assert.rejects(router.deleteRange('a', 'z', { idempotencyKey: 'clear' }), { code: 'IDEMPOTENCY_KEY_REUSED' })
  })
})

test('a write with an implausible start time has no effect and receives the cluster time', async () => {
  await TestCluster.with({}, async (cluster) => {
    // The first write triggers the format upgrade.
    await cluster.router.put('a', bytes('1'), NONE, { idempotencyKey: 'k' })
    const { id: shard, epoch } = await cluster.router.locate('a')
    const { range: rangeEpoch } = epoch
    const once = { key: 'l', fingerprint: 1, askedMs: 2 ** 47, positions: [0] }
    const operations = { kind: 'operations', rangeEpoch, atomic: false, operations: [put('a', '2')] } as const
    const command = encodeKvCommand({ kind: 'once', rangeEpoch, once, proposedMs: 0, command: operations })
    const reply = await cluster.ask(await cluster.leaderStore(shard), { kind: 'write', shard, rangeEpoch, command })
    assert(reply.kind === 'write' && reply.result.kind === 'late', JSON.stringify(reply))
    const { clockMs } = reply.result
    assert(clockMs > 0 && clockMs < 600_000, `${clockMs} ms`)
    assert.equal(await textOf(cluster, 'a'), '1')
  })
})
