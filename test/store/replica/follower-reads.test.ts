/** Follower reads for the local gateway are linearizable. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../../src/base/index.ts'
import { RouterClient } from '../../../src/client/router-client.ts'
import { createRouter } from '../../../src/router/index.ts'
import { RouterPort } from '../../../src/store/index.ts'
import { LoadMeter } from '../../../src/store/replica/load-meter.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { delay } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { scaled } from '../../support/scale.ts'

/** Returns a follower of the only shard, and a client that routes through its store. */
async function atFollower(cluster: TestCluster) {
  const shard = cluster.store('s1').map.map.shards[0]?.id ?? 0
  const leader = await cluster.leaderStore(shard)
  const id = ['s1', 's2', 's3'].find((each) => each !== leader) ?? ''
  const store = cluster.store(id)
  const { transport } = store.options
  const local = new RouterPort(store)
  const router = createRouter({
    clock: systemClock,
    random: new SeededRandom(1),
    transport,
    local,
    anyStore: () => id,
    close: async () => {},
  })
  return { id, leader, shard, store, router, client: new RouterClient(router, () => router.close()) }
}

const text = (value: Uint8Array | undefined): string => Buffer.from(value ?? []).toString()

test('a follower serves most local reads, and each sees all acknowledged writes', async () => {
  await TestCluster.with({}, async (cluster) => {
    const { shard, store, router, client } = await atFollower(cluster)
    const servedBefore = store.loop.stats.readsServed
    const writes = scaled(40)
    for (let i = 0; i < writes; i++) {
      await cluster.client.put('counter', String(i))
      const [one, other] = await Promise.all([client.get('counter'), client.getMany(['counter'])])
      assert.deepEqual([text(one), text(other[0])], [String(i), String(i)])
    }
    const served = store.loop.stats.readsServed - servedBefore
    assert.ok(served > writes, `${served} of ${2 * writes} reads were answered by the follower`)
    // Responses still name the leader.
    for (let tries = 0; ; tries++) {
      // Leadership may have moved in the meantime.
      const before = await cluster.leaderStore(shard)
      const answers = await Promise.all([1, 2, 3].map(() => router.get('counter', { consistency: 'linearizable' })))
      if ((await cluster.leaderStore(shard)) !== before && tries < 20) continue
      for (const answer of answers) assert.equal(answer.served.leader, before)
      break
    }
  })
})

test('a partitioned follower serves no linearizable reads', async () => {
  await TestCluster.with({}, async (cluster) => {
    const { id, client } = await atFollower(cluster)
    await cluster.client.put('color', 'red')
    for (let i = 0; i < 5; i++) assert.equal(text(await client.get('color')), 'red')
    const others = ['s1', 's2', 's3', 'client'].filter((each) => each !== id)
    cluster.hub.partition([id], others)
    await cluster.client.put('color', 'green')
    const answers = await Promise.allSettled(Array.from({ length: 20 }, () => client.get('color', { timeout: 1_500 })))
    const given = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [text(answer.value)] : []))
    assert.deepEqual(given, [], 'no read can be confirmed')
    cluster.hub.heal()
    await cluster.settle(1)
    assert.equal(text(await client.get('color')), 'green')
  })
})

test('follower reads count towards the load of the shard, but not of the leader’s store', () => {
  const meter = new LoadMeter(new SeededRandom(1))
  for (let second = 0; second < 60; second++) {
    for (let i = 0; i < 10; i++) meter.read(['k'], 63)
    meter.roll(1_000)
  }
  assert.deepEqual(meter.rates, { readsPerSecond: 640, writesPerSecond: 0 })
  assert.deepEqual(meter.servedHere, { readsPerSecond: 10, writesPerSecond: 0 })
  assert.ok((meter.sampler?.size ?? 0) > 64, 'its key is sampled as often as it was read')
})

test('a follower reports the cost of the reads that it served to the leader', async () => {
  await TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    const { shard, client } = await atFollower(cluster)
    const { load } = await cluster.leader(shard)
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`)
    for (let second = 0; second < 15; second++) {
      // The first read after a pause goes to the leader, and the second stays on the follower.
      await client.get('k')
      await client.getMany(keys)
      await delay(1_000)
    }
    assert.ok(load.servedHere.readsPerSecond < 3)
    assert.equal(Math.round(load.rates.readsPerSecond / 10), 1)
  })
})
