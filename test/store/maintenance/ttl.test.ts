/** TTLs expire on every replica across leader changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

/** Allows for the grace period, two sweeps and a commit, with a margin. */
const OVERDUE_MS_MAX = 5_000

/** Counts the applied rows for the key on all replicas of its shard. */
async function rowsOf(cluster: TestCluster, key: string): Promise<number> {
  let rows = 0
  for (const store of cluster.runningStores()) {
    const { data } = store.options
    for (const start of [key, '\u0101']) {
      const end = start === key ? `${key}\0` : '\u0102'
      const page = await data.scan({ start, end, reverse: false, itemsMax: 100, bytesMax: 1 << 20, keysOnly: true })
      rows += page.items.filter((item) => item.key.endsWith(key)).length
    }
  }
  return rows
}

test('a key expires on every replica after its TTL and not before, despite a leader change', async () => {
  await TestCluster.with({ shards: 2, placement: { schedulers: [] } }, async (cluster) => {
    const { client } = cluster
    const sentMs = performance.now()
    await client.put('brief', 'x', { ttl: 2 })
    await client.put('touched', 'x', { ttl: 2 })
    await client.put('kept', 'x', { ttl: 2 })
    const { revision } = await client.put('kept', 'y')
    assert.equal((await client.getEntry('brief'))?.expiresIn, 2)
    const storedMs = performance.now()
    const shard = await cluster.router.locate('brief')
    const leader = await cluster.leaderStore(shard.id)
    const other = shard.replicas.find(({ store }) => store !== leader)?.store ?? assert.fail('no follower')
    await cluster.router.admin.transferLeader(shard.id, other)
    assert.equal(await client.touch('touched', { ttl: 30 }), true)
    let goneMs: number | undefined
    while (goneMs === undefined) {
      const askedMs = performance.now()
      if ((await client.get('brief')) === undefined) goneMs = performance.now()
      assert(askedMs - storedMs < 2_000 + OVERDUE_MS_MAX, 'it is still there')
      await sleep(20)
    }
    assert(goneMs - sentMs >= 2_000, `it was gone after ${goneMs - sentMs} ms`)
    assert.equal(await client.touch('brief', { ttl: 5 }), false)
    await poll('all rows of the key to be deleted', WAIT_MS, async () => (await rowsOf(cluster, 'brief')) === 0)
    const kept = await client.getEntry('kept')
    assert.deepEqual([kept?.revision, kept?.expiresIn], [revision, undefined])
    assert.notEqual((await client.getEntry('touched'))?.expiresIn, undefined)
    const left: (number | undefined)[] = []
    for await (const entry of client.scan()) left.push(entry.expiresIn)
    assert.deepEqual(
      left.map((seconds) => seconds !== undefined),
      [false, true],
    )
  })
})
