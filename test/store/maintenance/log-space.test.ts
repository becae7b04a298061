/** The size of a store's log files, on in-memory clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorValue } from '../../../src/protocol/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const MiB = 1024 * 1024
const VALUE = Buffer.alloc(16 * 1024, 'v')
const KEYS = ['0', 'K', 'a', 'z']

function fileBytes(cluster: TestCluster): number {
  return cluster.store('s1').options.log.stats().bytes
}

/** Writes 640 KiB per second, and returns the largest size of the files. */
async function overwrite(cluster: TestCluster, bytes: number): Promise<number> {
  let largest = 0
  for (let written = 0; written < bytes; written += KEYS.length * VALUE.length) {
    await Promise.all(KEYS.map((key) => cluster.client.put(key, VALUE)))
    largest = Math.max(largest, fileBytes(cluster))
    await new Promise<void>((resolve) => cluster.store('s1').options.clock.after(100, resolve))
  }
  return largest
}

test('overwrites keep the log files within storage.logBytes, and survive a crash', async () => {
  await TestCluster.with({ stores: 1, shards: 4, logBytes: MiB }, async (cluster) => {
    const largest = await overwrite(cluster, 4 * MiB)
    assert.ok(largest <= MiB, `${largest} bytes`)
    await cluster.restart('s1')
    for (const key of KEYS) assert.ok(VALUE.equals((await cluster.client.get(key)) ?? assert.fail(key)))
  })
})

test('a store that starts on a full disk frees its log without any write', async () => {
  const space = { capacityBytes: 100 * MiB, availableBytes: 50 * MiB }
  await TestCluster.with({ stores: 1, shards: 4, diskSpace: () => space }, async (cluster) => {
    assert.ok((await overwrite(cluster, 1.5 * MiB)) > MiB)
    await cluster.stop('s1')
    space.availableBytes = MiB
    await cluster.start('s1')
    await poll('the log to shrink', WAIT_MS, () => fileBytes(cluster) < MiB / 4)
  })
})

test('a requested compaction frees the log, and reports the sizes', async () => {
  await TestCluster.with({ stores: 1, shards: 4 }, async (cluster) => {
    const compact = (starts: boolean) => cluster.router.admin.compactStore('s1', starts)
    await overwrite(cluster, 1.5 * MiB)
    assert.equal((await compact(false)).state, 'idle')
    assert.equal((await compact(true)).state, 'running')
    await poll('the compaction to end', WAIT_MS, async () => (await compact(false)).state !== 'running')
    const { state, bytesBefore = 0, bytes } = await compact(false)
    assert.deepEqual([state, bytesBefore > 1.5 * MiB, bytes < MiB / 4], ['finished', true, true])
    assert.ok(fileBytes(cluster) < MiB / 4)

    const error = errorValue('INVALID_ARGUMENT', 'unknown kind', { reason: 'upgrade-required' })
    cluster.store('s1').submit = (call) => call.respond({ kind: 'error', error })
    await assert.rejects(compact(true), { code: 'NOT_READY', reason: 'upgrade-required' })
  })
})
