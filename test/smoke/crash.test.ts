/** Crash recovery of three real store processes. It uses the built-in broker, so that it needs only Node. */
import { test } from 'node:test'
import { withCluster } from '../support/process-cluster.ts'

test('acknowledged writes survive kill -9 of one store, and then of all stores', async () => {
  await withCluster({ broker: 'embedded' }, async (cluster) => {
    const load = cluster.load('crash', { keys: await cluster.keysPerShard(3), clients: 6 })
    await load.succeed(200)
    await cluster.kill9(await cluster.busiestLeader())
    await load.succeed(200)
    await cluster.kill9(...cluster.running)
    await cluster.startAll()
    await load.succeed(100)
    await load.verify(cluster.readers())
  })
})
