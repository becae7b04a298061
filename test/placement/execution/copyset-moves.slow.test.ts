/** Moves of whole shards into a new copyset, on a cluster that serves requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { ended, start, votersOf } from '../../support/cluster/admin.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const late = ['s4', 's5', 's6']

test('whole shards move under a checked workload, and a later manual move is not regrouped', async () => {
  await TestCluster.with({ stores: 6, late, shards: 5, placement: {} }, async (cluster) => {
    const shards = () => cluster.store('s1').map.map.shards
    const keys = shards().map((shard) => `${shard.start}0`)
    const load = cluster.load('growth', keys, 4, 100)
    await load.succeed(20)
    for (const id of late) await cluster.start(id)
    const moved = () => shards().filter(({ replicas }) => replicas.every(({ store }) => late.includes(store)))
    await poll('two shards on the new stores', WAIT_MS, () => moved().length === 2)
    await load.succeed(20)
    await load.stop()
    await load.verify()
    for (const { id } of shards()) await cluster.agree(id)

    const { id: shard } = shards().find((each) => !moved().includes(each)) ?? assert.fail('every shard has moved')
    await ended(cluster, (await start(cluster, { kind: 'move', shard, from: 's1', to: 's4' })).id)
    await sleep(PLAN_SETTINGS_DEFAULT.balance.restMs + 5_000)
    assert.deepEqual(await votersOf(cluster, shard), ['s2', 's3', 's4'])
  })
})
