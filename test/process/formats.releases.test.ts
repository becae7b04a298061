/** Clusters that 0.1.0 founded and that run 0.7.0 at the first format reach the baseline when stores are upgraded. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { FORMAT_BASELINE, FORMAT_READ } from '../../src/base/index.ts'
import { encodeBlock } from '../../src/chunks/binary-block.ts'
import { RecordPacker } from '../../src/chunks/records.ts'
import type { StatusDocument } from '../../src/gateway/documents/index.ts'
import { connect } from '../../src/index.ts'
import { Counter } from '../../src/recipes/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { json } from '../../tools/dev/cluster/http.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'

const WAIT_MS = 60_000

async function statusOf(cluster: ProcessCluster, id: string): Promise<StatusDocument> {
  return json(await cluster.http(id, { method: 'GET', path: '/admin/status' })) as StatusDocument
}

/** Uses TTLs, idempotency keys, a transaction over two shards, an increment and a lock. */
async function useFeatures(cluster: ProcessCluster, id: string): Promise<void> {
  await using db = await connect(`http://${cluster.address(id)}`)
  const timeout = WAIT_MS
  await db.put('session', 'ann', { ttl: 600, idempotencyKey: 'k', timeout })
  const puts = ['alpha', 'zulu'].map((key) => ({ op: 'put', key, value: 'both' }) as const)
  await db.batch(puts, { atomic: true, timeout })
  assert.equal(await db.increment('n', 2, { timeout }), 2)
  await (await db.lock('lock', { ttl: 30 })).release()
  const values = await Promise.all(['old', 'session', 'alpha', 'zulu'].map((key) => db.text().get(key)))
  assert.deepEqual(values, ['kept', 'ann', 'both', 'both'])
}

describe('a cluster of 0.7.0 at format 1', { skip: reasonToSkip(RELEASES['0.1.0']) }, () => {
  let first: EarlierBuild
  let previous: EarlierBuild
  before(() => {
    first = new EarlierBuild(RELEASES['0.1.0'])
    previous = new EarlierBuild(RELEASES['0.7.0'])
  })
  after(() => {
    first.remove()
    previous.remove()
  })

  type Upgrade = (id: string, whileStopped?: () => Promise<void>) => Promise<void>
  type Use = (cluster: ProcessCluster, upgrade: Upgrade) => Promise<void>
  function withOldCluster(use: Use): Promise<void> {
    let build = first
    const upgraded = new Set<string>()
    const commandOf = (id: string, file: string) => (upgraded.has(id) ? undefined : build.command(file))
    return withCluster({ broker: ANY_BROKER, commandOf }, async (cluster) => {
      assert.equal((await cluster.http('s1', { method: 'PUT', path: '/kv/old', body: 'kept' })).status, 204)
      await Promise.all(cluster.ids.map((id) => cluster.stop(id)))
      build = previous
      await Promise.all(cluster.ids.map((id) => cluster.restart(id)))
      await use(cluster, async (id, whileStopped) => {
        await cluster.stop(id)
        await whileStopped?.()
        upgraded.add(id)
        await cluster.restart(id)
      })
    })
  }

  test('adopts the baseline under a driver of 0.7.0 once one store is upgraded', () =>
    withOldCluster(async (cluster, upgrade) => {
      await upgrade('s3')
      await poll('the baseline', WAIT_MS, async () => (await statusOf(cluster, 's3')).format?.inUse === FORMAT_BASELINE)
      const { placement, format } = await statusOf(cluster, 's3')
      assert.notEqual(placement.leader, 's3')
      assert.deepEqual(format?.pending?.waitsFor, FORMAT_READ > FORMAT_BASELINE ? ['s1', 's2'] : undefined)
      await cluster.kill9('s2')
      await useFeatures(cluster, 's1')
    }))

  test('serves every feature through one upgraded store, while a store is down and 0.7.0 leads all groups', () =>
    withOldCluster(async (cluster, upgrade) => {
      const keys = await cluster.keysPerShard(1)
      await upgrade('s1', async () => {
        for (const { id } of await cluster.shards('s3'))
          await poll(`s3 leads shard ${id}`, WAIT_MS, async () => {
            const path = `/admin/shards/${id}/transfer-leader?wait=20s`
            await cluster.http('s3', { method: 'POST', path, body: JSON.stringify({ store: 's3' }) })
            return (await cluster.replica('s3', id)).role === 'leader'
          })
        // s1 misses an entry of each group, so that it cannot win an election.
        await cluster.pauseScheduler('balance-leaders')
        for (const key of keys) await cluster.put(key, 'missed', 's3')
        await cluster.kill9('s2')
      })
      await using db = await connect(`http://${cluster.address('s1')}`)
      assert.equal(await new Counter(db, 'counter').add(2, { timeout: WAIT_MS }), 2)
      await (await db.lock('lock', { ttl: 30 })).release()
      const records = new RecordPacker()
      records.add('ingested', Buffer.from('v'), 1, undefined)
      const body = encodeBlock(records.finish(), false)
      assert.equal((await cluster.http('s1', { method: 'POST', path: '/ingest', body })).status, 200)
      assert.equal(await db.text().get('ingested'), 'v')
      for (const { id } of await cluster.dataShards('s1'))
        assert.equal((await cluster.replica('s3', id)).role, 'leader')
      assert.equal((await statusOf(cluster, 's1')).placement.leader, 's1')
    }))

  test('serves every feature on upgraded stores while a store of 0.7.0 is down, and that store catches up', () =>
    withOldCluster(async (cluster, upgrade) => {
      await cluster.stop('s3')
      for (const id of ['s1', 's2']) await upgrade(id)
      await useFeatures(cluster, 's1')
      assert.equal((await statusOf(cluster, 's1')).format?.inUse, FORMAT_BASELINE)
      await cluster.restart('s3')
      await cluster.stop('s1')
      await using db = await connect(`http://${cluster.address('s3')}`)
      assert.equal(await db.increment('n', 1, { timeout: WAIT_MS }), 3)
    }))
})
