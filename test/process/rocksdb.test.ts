/** A cluster on the RocksDB engine survives `kill -9`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { withCluster } from '../support/process-cluster.ts'

test('RocksDB keeps acknowledged writes through kill -9 of one store and of all stores', async () => {
  // With short Raft logs, the early writes survive only in the engine.
  const config = { storage: { engine: 'rocksdb' }, raft: { compactEntries: 50 } }
  await withCluster({ broker: ANY_BROKER, config, shards: 2 }, async (cluster) => {
    const keys = (await cluster.keysPerShard(150)).map((key) => `${key}.early`)
    const load = cluster.load('rocksdb', { keys: await cluster.keysPerShard(5), clients: 6 })
    await load.succeed(100)
    await cluster.kill9('s3')
    const valueFor = (key: string, round: number): string => `${key} ${round}`.padEnd(2_000)
    for (let round = 0; round <= 3; round++) {
      const put = async (key: string): Promise<boolean> =>
        (await cluster.http('s1', { method: 'PUT', path: `/kv/${key}`, body: valueFor(key, round) })).status === 204
      await Promise.all(keys.map((key) => poll(`a write of ${key} succeeds`, 30_000, () => put(key))))
      // Logs are compacted after a flush, which happens about once a second.
      await delay(1_100)
    }
    await cluster.restart('s3')
    await poll(
      's3 has installed both Raft snapshots',
      60_000,
      () => cluster.logged('s3', 'snapshot_installed').length >= 2,
    )
    for (let round = 0; round < 2; round++) {
      await cluster.kill9(...cluster.ids)
      await cluster.startAll()
      await load.succeed(200)
    }
    await load.verify(cluster.readers())
    for (const id of cluster.ids) {
      for (const key of keys) {
        const { body } = await cluster.http(id, { method: 'GET', path: `/kv/${key}?consistency=stale` })
        assert.equal(body.toString(), valueFor(key, 3), `${key} at ${id}`)
      }
    }
  })
})
