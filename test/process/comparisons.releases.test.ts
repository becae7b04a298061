/** Replica comparisons through the admin API, during and after a rolling upgrade of stores with different engines. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { connect } from '../../src/index.ts'
import type { ComparisonDocument, ConsistencyDocument, DifferencesDocument } from '../../src/protocol/index.ts'
import { openDataStore } from '../../src/storage/index.ts'
import { systemClock } from '../../src/system/adapters.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { json } from '../../tools/dev/cluster/http.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { storeCommand } from '../../tools/dev/cluster/programs.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'

const PREVIOUS = RELEASES['0.8.0']
const SHARD = 2
const WAIT_MS = 90_000

async function send<Document>(cluster: ProcessCluster, method: string, path: string, body: object): Promise<Document> {
  return json(await cluster.http('s1', { method, path, body: JSON.stringify(body) })) as Document
}

async function compare(cluster: ProcessCluster): Promise<ComparisonDocument> {
  let comparison = await send<ComparisonDocument>(cluster, 'POST', `/admin/shards/${SHARD}/comparisons`, { hold: true })
  while (comparison.state === 'running')
    comparison = (await cluster.json('s2', `/admin/comparisons/${comparison.id}`)) as ComparisonDocument
  return comparison
}

async function lead(cluster: ProcessCluster, shard: number, store: string): Promise<void> {
  const path = `/admin/shards/${shard}/transfer-leader?wait=20s`
  await poll(
    `${store} leads shard ${shard}`,
    WAIT_MS,
    async () => (await send<{ state: string }>(cluster, 'POST', path, { store })).state === 'finished',
  )
}

/** Leaves records with and without a TTL, deduplication records and transaction records. */
async function writeEveryKind(cluster: ProcessCluster, name: string): Promise<void> {
  await using db = await connect(`http://${cluster.address('s1')}`)
  for (let i = 0; i < 5; i++)
    await db.put(`!${name}${i}`, 'v'.repeat(100_000), { ttl: 3_600, idempotencyKey: `${name}${i}` })
  await db.deleteRange({ prefix: `!${name}4` })
  await db.transact(async (tx) => {
    for (const key of [`!${name}`, `~${name}`]) tx.put(key, name)
  })
}

async function deleteBehindTheLog(directory: string, key: string): Promise<void> {
  const data = await openDataStore({
    engine: { kind: 'classic-level', directory },
    overlayBytes: 1 << 20,
    clock: systemClock,
    onFatal: assert.ifError,
  })
  data.delete(SHARD, key)
  data.setState(SHARD, data.state(SHARD) ?? assert.fail())
  await data.close()
}

async function differencesOf(cluster: ProcessCluster, id: string): Promise<unknown[]> {
  const found: unknown[] = []
  for (let query: string | null = ''; query !== null;) {
    const page = (await cluster.json('s3', `/admin/comparisons/${id}/differences${query}`)) as DifferencesDocument
    for (const { key, versions } of page.differences)
      found.push([key, ...versions.map(({ record }) => record && atob(record.value))])
    query = page.next && `?cursor=${page.next}`
  }
  return found
}

test('upgraded replicas on both engines are equal until one loses a key', {
  skip: reasonToSkip(PREVIOUS),
}, async (t) => {
  const previous = new EarlierBuild(PREVIOUS)
  t.after(() => previous.remove())
  const upgraded = new Set<string>()
  const commandOf = (store: string, file: string): string[] => [
    'env',
    `FLOTILLA_STORAGE__ENGINE=${store === 's2' ? 'rocksdb' : 'classic-level'}`,
    ...(upgraded.has(store) ? storeCommand(file) : previous.command(file)),
  ]
  await withCluster(
    { broker: ANY_BROKER, shards: 2, commandOf, expectedErrors: [/inconsistency.found/] },
    async (cluster) => {
      const restartUpgraded = async (id: string): Promise<void> => {
        await cluster.stop(id)
        upgraded.add(id)
        await cluster.restart(id)
      }
      await writeEveryKind(cluster, 'old')
      for (const id of ['s1', 's2']) await restartUpgraded(id)
      assert(existsSync(`${cluster.directory('s2')}/rocks`))
      await writeEveryKind(cluster, 'mixed')
      for (const driver of ['s3', 's1']) {
        await lead(cluster, 1, driver)
        const mixed = await compare(cluster)
        assert.deepEqual([mixed.state, mixed.skipped], ['equal', []], `with the driver on ${driver}`)
      }

      await restartUpgraded('s3')
      const load = cluster.load('comparisons', { keys: await cluster.keysPerShard(2), clients: 4 })
      await send(cluster, 'PATCH', '/admin/config', { placement: { consistency: { interval: '1s' } } })
      const summary = () => cluster.json('s1', '/admin/consistency') as Promise<ConsistencyDocument>
      await poll('every shard is compared', WAIT_MS, async () => (await summary()).uncheckedShards === 0)
      assert.equal((await summary()).intervalSeconds, 1)
      assert.equal((await compare(cluster)).state, 'equal')
      assert.deepEqual((await summary()).findings, [])
      await load.succeed(100)
      await load.verify(cluster.readers())

      await cluster.stop('s3')
      await deleteBehindTheLog(cluster.directory('s3'), '!old')
      await cluster.restart('s3')
      await poll('the metric reports the shard', WAIT_MS, async () => {
        const { body } = await cluster.http('s2', { method: 'GET', path: '/metrics' })
        return /^placement_inconsistent_shards\S* 1$/m.test(String(body))
      })
      assert.deepEqual((await summary()).findings[0]?.groups, [['s1', 's2'], ['s3']])
      assert.deepEqual(await differencesOf(cluster, (await compare(cluster)).id), [['%21old', 'old', 'old', null]])
    },
  )
})
