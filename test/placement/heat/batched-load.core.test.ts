/** The load of batches, scans and large values, as the placement driver sees it, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HEAT_STEP_MS } from '../../../src/placement/heat/heat-history.ts'
import { PLACEMENT_DEFAULTS } from '../../../src/placement/settings/table.ts'
import type { Load } from '../../../src/protocol/index.ts'
import { Queue } from '../../../src/recipes/index.ts'
import { delay } from '../../../tools/dev/cluster/poll.ts'
import { ask } from '../../support/cluster/admin.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const keysOf = (prefix: string): string[] => Array.from({ length: 100 }, (_, i) => `${prefix}${100 + i}`)
const putsOf = (prefix: string) => keysOf(prefix).map((key) => ({ op: 'put' as const, key, value: 'v' }))

function ingest({ router }: TestCluster, prefix: string): Promise<void> {
  // A block has no result per key, so only its size could count as load.
  const put = { kind: 'put', value: new Uint8Array(4096), condition: { kind: 'none' } } as const
  return router.ingest(
    keysOf(prefix).map((key) => ({ ...put, key })),
    {},
  )
}

async function scan({ client }: TestCluster, prefix: string): Promise<void> {
  for await (const { value } of client.scan({ prefix })) assert.equal(value.length, 1)
}

/** Rounds a rate to tens, or from 50 to hundreds. */
function magnitude(rate: number): number {
  const step = rate < 50 ? 10 : 100
  return step * Math.round(rate / step)
}

async function eachSecond(seconds: number, send: (second: number) => readonly Promise<unknown>[]): Promise<void> {
  for (let second = 0; second < seconds; second++) await Promise.all([delay(1_000), ...send(second)])
}

test('each kind of request counts its cost, and ingestion only its commands', () =>
  TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    const { client } = cluster
    const shards = await cluster.split(2, 'b', 'c', 'd', 'e', 'f', 'g')
    await cluster.settle(shards.length)
    const large = new Uint8Array(100 * 4096)
    await client.put('d', large)
    await ingest(cluster, 'g')
    await eachSecond(15, () => [
      client.batch(putsOf('a')),
      client.getMany(keysOf('a')),
      client.batch(putsOf('b'), { idempotencyKey: String(Math.random()) }),
      scan(cluster, 'b'),
      client.put('c', large),
      client.get('d'),
      client.batch([...putsOf('e'), ...putsOf('f')], { atomic: true }),
      ingest(cluster, 'g'),
    ])
    // 100 keys are 9 operations if they are read, and 100 if they are written.
    const rates = async (): Promise<string[]> => {
      const hot = await ask<{ shards: (Load & { shard: number })[] }>(cluster, { what: 'hot' })
      return shards.map(({ id }) => {
        const { readsPerSecond = 0, writesPerSecond = 0 } = hot.shards.find(({ shard }) => shard === id) ?? {}
        return `r${magnitude(readsPerSecond)} w${magnitude(writesPerSecond)}`
      })
    }
    assert.deepEqual(await rates(), ['r10 w100', 'r10 w100', 'r0 w100', 'r100 w0', 'r0 w100', 'r0 w100', 'r0 w0'])
    await eachSecond(15, () => [client.batch(putsOf('g'))])
    assert.equal((await rates()).at(-1), 'r0 w100', 'batches count again after the ingestion')
  }))

test('batches split their shard unless their keys ascend, which the heat map still locates', () => {
  const defaults = { ...PLACEMENT_DEFAULTS, splitOpsPerSecond: 70 }
  return TestCluster.with({ placement: { schedulers: ['split'], defaults } }, async (cluster) => {
    await cluster.split(2, 'b')
    // Each step of the heat map keeps one sample, and steps follow the wall clock. The load must span two of them.
    await delay(1.5 * HEAT_STEP_MS - (Date.now() % HEAT_STEP_MS))
    await eachSecond(14, (second) => [
      cluster.client.batch(putsOf('a')),
      cluster.client.batch(putsOf(`b${10 + second}/`)),
    ])
    assert.match(
      cluster
        .store('s1')
        .map.map.shards.map(({ start }) => start)
        .join(),
      /^,a1[3-6]\d?,b$/,
    )
    await delay(15_000)
    const { buckets } = await ask<{ buckets: string[] }>(cluster, { what: 'heat-map' })
    assert.ok(buckets.filter((start) => start > 'b').length >= 16, buckets.join())
  })
})

test('paging through records or jobs splits nothing, while as much load on independent keys does', () => {
  const defaults = { ...PLACEMENT_DEFAULTS, splitOpsPerSecond: 15 }
  return TestCluster.with({ placement: { schedulers: ['split'], defaults } }, async (cluster) => {
    const { client, router } = cluster
    const keys = Array.from({ length: 2_100 }, (_, i) => `q/items/${String(i + 1).padStart(16, '0')}`)
    const put = { kind: 'put', value: new Uint8Array(1), condition: { kind: 'none' } } as const
    await router.ingest(
      [...keys.map((key) => key.replace('items', 'attempts')), ...keys].map((key) => ({ ...put, key })),
      {},
    )
    const shards = (): number => cluster.store('s1').map.map.shards.length
    for (const list of [() => client.scan({ prefix: 'q/items/' }), () => new Queue(client, 'q').jobs({ limit: 300 })]) {
      await eachSecond(12, () => [Array.fromAsync<unknown>(list()).then(({ length }) => assert.ok(length >= 300))])
      assert.equal(shards(), 1)
    }
    await eachSecond(12, () => keys.filter((_, i) => i % 20 === 0).map((key) => client.get(key)))
    assert.ok(shards() > 1)
  })
})
