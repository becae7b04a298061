/** Ingestion on clusters in virtual time: watches, TTLs, splits and crashes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeKvCommand } from '../../src/machine/index.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../support/cluster/test-cluster.ts'

const OPTIONS = { placement: { schedulers: [] } }
const STORES = ['s1', 's2', 's3']

const keysOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${10_000 + i}`)

function ingest({ router }: TestCluster, keys: readonly string[], value: string, ttlSeconds?: number): Promise<void> {
  const put = { kind: 'put', value: Buffer.from(value), condition: { kind: 'none' }, ttlSeconds } as const
  return router.ingest(
    keys.map((key) => ({ ...put, key })),
    {},
  )
}

/** Returns the kinds of the commands that `work` appends to the log of the first shard. */
async function loggedBy(cluster: TestCluster, work: () => Promise<void>): Promise<string[]> {
  const { log } = await cluster.leader((await cluster.router.locate('k')).id)
  const first = log.lastIndex() + 1
  await work()
  const entries = log.entries(first, log.lastIndex() + 1, Infinity)
  assert.ok(typeof entries !== 'string')
  return entries.map(({ data }) => decodeKvCommand(data).kind)
}

async function contents({ client }: TestCluster): Promise<string[]> {
  const lines: string[] = []
  for await (const { key, value } of client.text().scan()) lines.push(`${key} ${value}`)
  return lines
}

test('a watch reports each record of a block and of a range delete, with its previous value', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const keys = keysOf(300)
    await ingest(cluster, keys.slice(0, 150), 'old')
    for (const { options } of cluster.runningStores()) await options.data.flush()
    const watch = cluster.client.text().watch({ prefix: 'k', previous: true })
    await watch.next()
    assert.deepEqual(await loggedBy(cluster, () => ingest(cluster, keys, 'new')), ['ingest'])
    await cluster.router.deleteRange('k', 'l', {})
    const seen: unknown[] = []
    for await (const event of watch) {
      if ('key' in event) seen.push([event.type, event.key, event.revision, event.previous])
      if (seen.length === 2 * keys.length) break
    }
    assert.deepEqual(seen, [
      ...keys.map((key, i) => ['put', key, 151 + i, i < 150 ? 'old' : undefined]),
      ...keys.map((key, i) => ['delete', key, 451 + i, 'new']),
    ])
  })
})

test('ingested records survive a split under a stale map and a crash of all stores, and then expire', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const keys = keysOf(600)
    const { id } = await cluster.router.locate('k')
    await ingest(cluster, keys, 'permanent')
    const shards = await cluster.split(id, 'k10200')
    await ingest(cluster, keys.slice(1), 'expiring', 60)
    for (const store of STORES) cluster.crash(store)
    await Promise.all(STORES.map((store) => cluster.start(store)))
    assert.deepEqual(
      await contents(cluster),
      keys.map((key, i) => `${key} ${i === 0 ? 'permanent' : 'expiring'}`),
    )
    for (const shard of shards) await cluster.agree(shard.id)
    await poll('the records expire', 90_000, async () => (await cluster.client.get(keys.at(-1) ?? '')) === undefined)
    await delay(3_000)
    assert.deepEqual(await contents(cluster), ['k10000 permanent'])
  })
})

test('a full disk fails an ingest', async () => {
  let availableBytes = 2 ** 36
  const diskSpace = () => ({ capacityBytes: 2 ** 37, availableBytes })
  await TestCluster.with({ ...OPTIONS, diskSpace }, async (cluster) => {
    availableBytes = 900 * 2 ** 20
    await poll('the disks are full', WAIT_MS, () => STORES.every((id) => cluster.store(id).disk.state === 'full'))
    await delay(200)
    await assert.rejects(ingest(cluster, keysOf(200), 'v'), { code: 'DISK_FULL' })
    assert.deepEqual(await contents(cluster), [])
  })
})
