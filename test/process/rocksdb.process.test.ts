/** A cluster on the RocksDB engine survives `kill -9`. */
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { withCluster } from '../support/process-cluster.ts'
import { SHORT_LOGS, untilApplied, untilSnapshotsInstalled, writeUntilCompacted } from './snapshot-catch-up.ts'

test('RocksDB keeps acknowledged writes through kill -9 of one store and of all stores', async () => {
  // With short Raft logs, the early writes survive only in the engine.
  const config = { storage: { engine: 'rocksdb' }, raft: SHORT_LOGS }
  await withCluster({ broker: ANY_BROKER, config, shards: 2 }, async (cluster) => {
    const load = cluster.load('rocksdb', { keys: await cluster.keysPerShard(5), clients: 6 })
    await load.succeed(100)
    await cluster.kill9('s3')
    const values = await writeUntilCompacted(cluster)
    await cluster.restart('s3')
    await untilSnapshotsInstalled(cluster, 's3')
    for (let round = 0; round < 2; round++) {
      await cluster.kill9(...cluster.ids)
      await cluster.startAll()
      await load.succeed(200)
    }
    await load.verify(cluster.readers())
    for (const id of cluster.ids) await untilApplied(cluster, id, values)
  })
})
