/** A range delete makes a single pass, so keys written behind its cursor survive. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from '../../src/base/index.ts'
import { encodeKvCommand } from '../../src/machine/index.ts'
import { decodeReply, encodeReply, type Reply } from '../../src/protocol/index.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const SLICES = 8

async function fill({ router }: TestCluster, keys: readonly string[]): Promise<void> {
  const puts = keys.map(
    (key) => ({ kind: 'put', key, value: Buffer.from('old'), condition: { kind: 'none' } }) as const,
  )
  for (let i = 0; i < puts.length; i += LIMITS.rangeDeleteKeysMax)
    await router.batch(puts.slice(i, i + LIMITS.rangeDeleteKeysMax), { atomic: false })
}

test('a key rewritten during a range delete is not deleted again', async () => {
  await TestCluster.with({ stores: 1, placement: { schedulers: [] } }, async (cluster) => {
    const keys = Array.from(
      { length: SLICES * LIMITS.extendedRangeDeleteKeysMax },
      (_, i) => `k${String(i).padStart(5, '0')}`,
    )
    const [first = ''] = keys
    await fill(cluster, keys)
    const deleting = cluster.router.deleteRange('k', 'l', {})
    while ((await cluster.client.get(first)) !== undefined);
    await cluster.client.put(first, 'new')
    assert.deepEqual(await deleting, { deleted: keys.length })
    assert.equal(Buffer.from((await cluster.client.get(first)) ?? []).toString(), 'new')
  })
})

test('the resume key is returned only on request, because older routers cannot decode it', async () => {
  await TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    await fill(cluster, ['a', 'b', 'c', 'd', 'e'])
    const { id: shard, epoch } = await cluster.router.locate('a')
    const rangeEpoch = epoch.range
    const command = encodeKvCommand({ kind: 'delete-range', rangeEpoch, start: 'a', end: 'z', keysMax: 2 })
    const leader = await cluster.leaderStore(shard)
    const resultOf = (reply: Reply): unknown => {
      const read = decodeReply(encodeReply(reply))
      assert(read.ok && read.value.kind === 'write', JSON.stringify(read))
      return read.value.result
    }
    const bare = { kind: 'write', shard, rangeEpoch, command } as const
    assert.deepEqual(resultOf(await cluster.ask(leader, bare)), { kind: 'delete-range', deleted: 2, more: true })
    const asked = await cluster.ask(leader, { ...bare, withPlace: true })
    assert.deepEqual(resultOf(asked), { kind: 'range-deleted', deleted: 2, next: 'd\0' })
    const last = await cluster.ask(leader, { ...bare, withPlace: true })
    assert.deepEqual(resultOf(last), { kind: 'delete-range', deleted: 1, more: false })
  })
})

test('slices are enlarged except for watches with previous values', async () => {
  for (const [previous, expected] of [
    [true, LIMITS.rangeDeleteKeysMax],
    [false, 600],
  ] as const) {
    await TestCluster.with({ stores: 1 }, async (cluster) => {
      await fill(
        cluster,
        Array.from({ length: 600 }, (_, i) => `k${i}`),
      )
      const watch = cluster.client.watch({ prefix: 'k', previous })
      await watch.next()
      assert.equal((await cluster.router.deleteRange('k', 'l', { shouldContinue: () => false })).deleted, expected)
      await watch.return?.()
    })
  }
})
