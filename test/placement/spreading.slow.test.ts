/** With the default settings, a partitioned collection spreads over new stores, and its tenants stay whole. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLAN_SETTINGS_DEFAULT } from '../../shard-map/index.ts'
import { PLACEMENT_DEFAULTS } from '../../src/placement/settings/table.ts'
import { delay } from '../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'
import { MeteringLoad } from '../support/metering-load.ts'

const WRITES_PER_SECOND = 200
const WINDOW_SECONDS = 10
const LIMIT_SECONDS = 300

async function ingest(load: MeteringLoad, seconds: number, batch: number): Promise<void> {
  const calls = WRITES_PER_SECOND / 4 / batch
  for (let step = 0; step < 4 * seconds; step++)
    await Promise.all([delay(250), ...Array.from({ length: calls }, () => load.send(batch))])
}

for (const batch of [1, 50]) {
  test(`one store grows to three and then six, which share writes in calls of ${batch}, each in one shard`, () => {
    const late = ['s2', 's3', 's4', 's5', 's6']
    const placement = { defaults: { ...PLACEMENT_DEFAULTS, replicas: 3 } }
    return TestCluster.with({ stores: 6, founders: 1, late, placement }, async (cluster) => {
      const load = new MeteringLoad(cluster.client)
      const shards = () => cluster.store('s1').map.map.shards
      const measure = async (seconds: number) => {
        const from = load.written.length
        await ingest(load, seconds, batch)
        return load.spread(shards(), 6, from)
      }
      for (const id of late.slice(0, 2)) await cluster.start(id)
      await ingest(load, 20, batch)
      assert.deepEqual(
        shards().map(({ replicas }) => replicas.length),
        [3],
        'three stores apply every write, so a split would gain nothing',
      )

      for (const id of late.slice(2)) await cluster.start(id)
      let seconds = 0
      do {
        seconds += WINDOW_SECONDS
        assert.ok(seconds <= LIMIT_SECONDS, 'the writes have not spread')
      } while ((await measure(WINDOW_SECONDS)).busiestRatio > 1.4)
      // The result must outlast the cooldowns.
      const figures = await measure(PLAN_SETTINGS_DEFAULT.balance.restMs / 1_000 + WINDOW_SECONDS)
      assert.ok(figures.busiestRatio <= 1.4 && figures.oneShardShare >= 0.95, JSON.stringify(figures))
      assert.ok(shards().length <= 4, `${shards().length} shards`)
      await load.verify()
    })
  })
}

test('a large shard is split between tenants, and a tenant that outgrows a shard is split and stays correct', () => {
  const placement = { defaults: { ...PLACEMENT_DEFAULTS, splitBytes: 256 * 1024 } }
  return TestCluster.with({ placement }, async (cluster) => {
    // The middle of three equal tenants' data lies within one.
    const tenants = ['a', 'b', 'c']
    const load = new MeteringLoad(cluster.client, tenants)
    const shards = () => cluster.store('s1').map.map.shards
    const parts = (): number[] => tenants.map((tenant) => load.shardsOf(tenant, shards()).length)
    const ingestUntil = async (isDone: () => boolean): Promise<void> => {
      for (let seconds = 0; !isDone(); seconds++) {
        assert.ok(seconds < LIMIT_SECONDS, `the tenants have ${parts()} shards`)
        await ingest(load, 1, 10)
      }
    }
    await ingestUntil(() => shards().length > 1)
    assert.deepEqual(parts(), [1, 1, 1])
    await ingestUntil(() => parts().every((count) => count > 1))
    await ingest(load, 3, 1)
    await load.verify()
  })
})
