/** The scenario of `test/support/busy-shop.ts` in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SeededRandom } from '../../src/base/index.ts'
import { RouterClient } from '../../src/client/router-client.ts'
import type { Router } from '../../src/router/index.ts'
import { newClientWorld } from '../../src/system/adapters.ts'
import { readChunks } from '../../src/testing/workloads/bulk-operations.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { type Contents, type RunningBackup, runBusyShop, SHOP_PREFIX, SHOP_SPLIT_KEYS } from '../support/busy-shop.ts'
import { ended, onlyShard, start } from '../support/cluster/admin.ts'
import { TestCluster, WAIT_MS } from '../support/cluster/test-cluster.ts'
import { scaled } from '../support/scale.ts'
import { TEST_SEED } from '../support/seed.ts'

const ALL = { start: '', end: undefined }
const POINT_EVERY_MS = 300

/** Sends the requests of `flotilla backup --continuous`, which itself needs sockets and files. */
function startBackup(router: Router): RunningBackup {
  const points: Contents[] = []
  const contents: Contents = new Map()
  let isStopped = false
  const apply = ({ key, value }: { readonly key: string; readonly value: Uint8Array | undefined }): void => {
    if (value === undefined) contents.delete(key)
    else if (key.startsWith(SHOP_PREFIX)) contents.set(key, Buffer.from(value).toString())
  }
  const running = (async () => {
    let { position } = await router.position(ALL, 'linearizable', {})
    const base = await router.snapshot(ALL, { isBackup: true })
    for (const item of await readChunks(base, () => ({}))) apply(item)
    await base.discard(ALL, {})
    await base.close()
    while (!isStopped) {
      const cut = await router.position(ALL, 'snapshot', {})
      for (let previous = ''; position !== previous && position !== cut.position;) {
        const page = await router.changes(ALL, position, cut.position, {})
        page.changes.forEach(apply)
        ;[previous, position] = [position, page.position]
      }
      points.push(new Map(contents))
      await sleep(POINT_EVERY_MS)
    }
  })()
  return {
    async nextPoint() {
      // The cut of the first later point may have begun earlier.
      const wanted = points.length + 2
      await Promise.race([running, poll('a restore point', WAIT_MS, () => points.length >= wanted)])
    },
    async stop() {
      isStopped = true
      await running
      return points
    },
  }
}

test('a shop with 200 callers runs beside workers, watchers, snapshots, a backup and a move', () =>
  TestCluster.with({ stores: 4, placement: { schedulers: [] } }, async (cluster) => {
    const shards = await cluster.split(await onlyShard(cluster), ...SHOP_SPLIT_KEYS)
    await cluster.settle(shards.length)
    for (const [i, { id }] of shards.entries()) await cluster.router.admin.transferLeader(id, `s${i + 1}`)
    // A slow network keeps the number of operations small.
    cluster.hub.faults = { delayMsMin: 5, delayMsMax: 15 }
    const clients = [1, 2, 3].map((i) => {
      const world = { ...newClientWorld(), random: new SeededRandom(TEST_SEED + i) }
      return new RouterClient(cluster.addRouter(), async () => {}, undefined, world)
    })
    await runBusyShop({
      clients,
      orders: 1_000,
      operationsPerCaller: scaled(20),
      stepMsMax: 5_000,
      startBackup: () => startBackup(cluster.addRouter()),
      async move() {
        const shard = shards.at(-1)?.id ?? assert.fail()
        const { id } = await start(cluster, { kind: 'move', shard, from: 's3', to: 's4' })
        assert.equal((await ended(cluster, id)).state, 'finished')
      },
    })
  }))
