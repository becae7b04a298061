/** The scenario of `test/support/busy-shop.ts` on real processes, with `flotilla backup --continuous`. */
// Runs alone: its processes saturate two cores, and no request may miss its default timeout.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Client, connect } from '../../src/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { cliCommand } from '../../tools/dev/cluster/programs.ts'
import { contentsOf, type RunningBackup, runBusyShop, SHOP_PREFIX, SHOP_SPLIT_KEYS } from '../support/busy-shop.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'
import { scaled } from '../support/scale.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { succeeded, words } from './backup-steps.ts'

const WAIT_MS = 120_000

function startBackup(t: TestContext, cluster: ProcessCluster, db: Client): RunningBackup {
  const folder = temporaryDirectory(t)
  const command = cliCommand(...words(cluster, 'backup', folder, '--continuous', '--interval', '1s'))
  const backup = new ManagedProcess('backup', command, {})
  t.after(() => backup.kill())
  const list = async (): Promise<{ points: { time: string }[]; gaps: unknown[] }> =>
    JSON.parse((await succeeded(cluster, 'backup-list', folder)).stdout)
  const times: string[] = []
  return {
    async nextPoint() {
      const sinceMs = Date.now()
      // The cut of the first later point may have begun earlier. Without changes, there are no points.
      const later = async (): Promise<string | undefined> => {
        await db.put('tick', '')
        return (await list()).points.filter(({ time }) => Date.parse(time) > sinceMs)[1]?.time
      }
      times.push(await poll('a restore point', WAIT_MS, later))
    },
    async stop() {
      await backup.kill()
      assert.doesNotMatch(backup.output(), /warning|error/)
      assert.deepEqual((await list()).gaps, [])
      const points = []
      for (const [i, time] of times.entries()) {
        const into = `point/${i}/`
        await succeeded(cluster, 'restore', folder, '--at', time, '--prefix', SHOP_PREFIX, '--into', into + SHOP_PREFIX)
        points.push(await contentsOf(db.namespace(into), SHOP_PREFIX))
      }
      return points
    },
  }
}

test(
  'a shop with 200 callers runs beside workers, watchers, snapshots, a backup and a move',
  { timeout: 540_000 + scaled(60_000) },
  (t) =>
    withCluster({ broker: ANY_BROKER, stores: 4, shards: 1 }, async (cluster) => {
      for (const key of SHOP_SPLIT_KEYS) await succeeded(cluster, 'shard', 'split', '--at', key, '--wait')
      const shards = await cluster.dataShards()
      const records = shards.at(-1) ?? assert.fail()
      const stores = records.replicas.map(({ store }) => store)
      const spare = cluster.ids.find((id) => !stores.includes(id)) ?? assert.fail()
      const db = await connect(stores.map((id) => `http://${cluster.address(id)}`).join())
      try {
        for (const [i, { id, leader }] of shards.entries())
          if (leader !== stores[i]) await db.admin.transferLeader(id, stores[i] as string)
        await runBusyShop({
          clients: [db],
          orders: 4_000,
          operationsPerCaller: scaled(100),
          startBackup: () => startBackup(t, cluster, db),
          async move() {
            const { state } = await db.admin.move(records.id, stores[2] as string, spare)
            assert.equal(state, 'finished')
          },
        })
      } finally {
        await db.close()
      }
    }),
)
