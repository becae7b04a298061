/** A cluster of real processes that is bootstrapped again without one of its stores, while its clients keep running. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../src/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { withCluster } from '../support/process-cluster.ts'

const REPLACED = { reason: 'cluster-replaced' }

test('the remaining store refuses the new cluster, and all kinds of client follow it', { timeout: 120_000 }, () =>
  withCluster(
    { broker: ANY_BROKER, shards: 1, expectedErrors: [/cluster_conflict|two clusters are named/] },
    async (cluster) => {
      const identity = async (): Promise<string> =>
        ((await cluster.json('s1', '/identity')) as { identity: string }).identity
      const gateway = await cluster.startGateway('g1')
      const urls = [cluster.broker.url, `http://${cluster.address('s1')}`, `http://${gateway.address}`]
      const clients = await Promise.all(urls.map((url) => connect(url)))
      try {
        const before = await identity()
        await clients[0]?.admin.split(2, { key: 'm' })
        const locks = await Promise.all(clients.map((db, index) => db.lock(`lock${index}`, { ttl: 600 })))
        const snapshots = await Promise.all(clients.map((db) => db.snapshot()))
        const watches = clients.map((db) =>
          assert.rejects(async () => {
            for await (const event of db.watch({ prefix: 'new' })) assert.notEqual(event.type, 'put')
          }, REPLACED),
        )
        for (const db of clients) await db.put('old', 'value', { idempotencyKey: 'old' })
        await cluster.kill9('s1', 's2', 's3')
        const writes = clients.map((db) =>
          assert.rejects(db.put('carried', '', { idempotencyKey: 'k', timeout: 60_000 })),
        )
        for (const id of ['s1', 's2']) cluster.wipe(id)
        await Promise.all(['s1', 's2'].map((id) => cluster.restart(id)))
        await Promise.all([...watches, ...writes])
        for (const db of clients) {
          assert.deepEqual(await db.getMany(['old', 'carried']), [undefined, undefined])
          await db.put('new', 'value')
        }
        for (const lock of locks) assert.equal(lock.isHeld, false)
        for (const snapshot of snapshots) await assert.rejects(snapshot.get('old'), REPLACED)

        const third = cluster.start('s3')
        assert.equal((await third.ended(60_000)).code, 1)
        assert.match(third.output(), new RegExp(`${before} on s3, and ${await identity()} on s1, s2`))
        await poll('the finding', 30_000, async () => (await cluster.findings('s1')).includes('cluster-conflict'))
      } finally {
        await Promise.all(clients.map((db) => db.close()))
      }
    },
  ),
)
