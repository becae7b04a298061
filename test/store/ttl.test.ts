/** Lifetimes in clusters whose time is the real one: they end, on every replica, whoever leads; and no store of an older release gets to see one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { FORMAT_LIFETIMES } from '../../src/base/index.ts'
import { FlotillaError } from '../../src/protocol/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from './cluster.ts'

/** The second of grace, two looks, a commit, and a busy machine. */
const OVERDUE_MS_MAX = 5_000

/** What all replicas of the key's shard have, as far as they have applied. */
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

test('a key goes after its time and not before, on every replica, and also when its leader has changed', async () => {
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
    const other = shard.replicas.find(({ store }) => store !== leader)?.store ?? assert.fail('nobody else')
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
    await poll('no replica to have anything of it', WAIT_MS, async () => (await rowsOf(cluster, 'brief')) === 0)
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

test('while a store does not know lifetimes nobody gets one, and nothing is written', async () => {
  const formatRead = (store: string): number => (store === 's3' ? 1 : FORMAT_LIFETIMES)
  await TestCluster.with({ formatRead }, async ({ client }) => {
    const refusal = await client.put('a', 'x', { ttl: 30, timeout: 1_500 }).catch((error: unknown) => error)
    assert(refusal instanceof FlotillaError, String(refusal))
    assert.deepEqual([refusal.code, refusal.outcome], ['NOT_READY', 'none'])
    assert.match(refusal.message, /s3/)
    await client.put('a', 'y')
    assert.equal((await client.getEntry('a'))?.revision, 1)
  })
})
