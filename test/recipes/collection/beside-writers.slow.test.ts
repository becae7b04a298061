/** Changes of a collection's definition beside many cross-shard writers, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SeededRandom } from '../../../src/base/index.ts'
import { RouterClient } from '../../../src/client/router-client.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { newClientWorld } from '../../../src/system/adapters.ts'
import { onlyShard } from '../../support/cluster/admin.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { TEST_SEED } from '../../support/seed.ts'

const WRITERS = 200
/** Both limits are in virtual time. */
const WRITE_MS = 2_000
const STEP_MS = 5_000
const OLD = { group: { fields: ['group'] } } as const
const NEW = { ...OLD, serial: { fields: ['serial'], unique: true } } as const

test('an index is added, built and dropped beside 200 cross-shard writers, none of which fails', () =>
  TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    const shards = await cluster.split(await onlyShard(cluster), 'items/_ix/e/serial', 'items/id/')
    await cluster.settle(shards.length)
    for (const [i, { id }] of shards.entries()) await cluster.router.admin.transferLeader(id, `s${i + 1}`)
    cluster.hub.faults = { delayMsMin: 5, delayMsMax: 15 }
    const clients = [1, 2, 3].map((i) => {
      const world = { ...newClientWorld(), random: new SeededRandom(TEST_SEED + i) }
      return new RouterClient(cluster.addRouter(), async () => {}, undefined, world)
    })
    const old = clients.map((client) => new Collection(client, 'items', { indexes: OLD }))
    let isStopped = false
    const writers = Array.from({ length: WRITERS }, async (_, writer) => {
      for (let i = 0; !isStopped; i++) {
        const id = String(writer)
        await old[writer % 3]?.put(id, { group: i % 7, serial: id }, { timeout: WRITE_MS })
      }
    })
    const failed = Promise.all(writers)
    const change = async (): Promise<void> => {
      await sleep(WRITE_MS)
      const items = new Collection(cluster.client, 'items', { indexes: NEW })
      await items.build({ timeout: STEP_MS })
      const { records, missing, extra, duplicates, unbuilt } = await items.check({ timeout: STEP_MS })
      assert.deepEqual([records, missing, extra, duplicates, unbuilt], [WRITERS, 0, 0, [], []])
      assert.equal((await items.list({ index: 'serial', limit: 1000 })).items.length, WRITERS)
      assert.equal(await items.dropIndex('serial', { timeout: STEP_MS }), true)
      assert.equal(await cluster.client.count({ prefix: 'items/_ix/e/serial/' }), 0)
    }
    try {
      await Promise.race([change(), failed])
    } finally {
      isStopped = true
      await failed
    }
  }))
