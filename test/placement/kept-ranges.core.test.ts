/** Kept ranges, through a gateway on a cluster in virtual time. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { silentLogger } from '../../src/base/index.ts'
import { startGateway } from '../../src/features/index.ts'
import type { KeptRangeDocument } from '../../src/gateway/documents/index.ts'
import { PLACEMENT_DEFAULTS } from '../../src/placement/settings/table.ts'
import { systemClock as clock } from '../../src/system/adapters.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { ask, ended, start } from '../support/cluster/admin.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const ROUTE = 'http://localhost/admin/kept-ranges'

async function openGateway({ router, random }: TestCluster) {
  const gateway = await startGateway({
    listen: undefined,
    router,
    clock,
    random,
    storeId: 's1',
    version: '0',
    logger: silentLogger,
    metrics: { observe: () => {} },
    readiness: () => ({ ready: true, reasons: [] }),
    tokens: [{ name: 'root', role: 'admin', prefixes: [], digest: createHash('sha256').update('secret').digest() }],
  })
  const headers = { authorization: 'Bearer secret' }
  return {
    async keep(first: string, last: string, seconds: number, query = ''): Promise<number> {
      const body = JSON.stringify({ first, last, seconds })
      return (await gateway.fetch(new Request(ROUTE + query, { method: 'POST', headers, body }))).status
    },
    async list(): Promise<string[]> {
      const response = await gateway.fetch(new Request(ROUTE, { headers }))
      const { ranges } = (await response.json()) as { ranges: KeptRangeDocument[] }
      return ranges.map(({ first, last }) => `${first} ${last}`)
    },
  }
}

test('kept boundaries survive a failover and restarts, and are merged once they expire or are released', () => {
  const defaults = { ...PLACEMENT_DEFAULTS, mergeAfterSplitMs: 1_000 }
  return TestCluster.with({ placement: { schedulers: ['merge'], defaults } }, async (cluster) => {
    const { keep, list } = await openGateway(cluster)
    const boundaries = (): string =>
      cluster
        .store('s1')
        .map.map.shards.map((shard) => shard.start)
        .join('')
    assert.deepEqual(await Promise.all([keep('b', 'd', 80), keep('%FF', '%FF', 3_600)]), [200, 200])
    await cluster.split(2, ...'abcde\xff')
    await poll('the other boundaries are merged', 30_000, () => boundaries() === 'bcd\xff')

    const store = (await cluster.leaderStore(1)) === 's1' ? 's2' : 's1'
    await ended(cluster, (await start(cluster, { kind: 'transfer-leader', shard: 1, store })).id)
    await delay(10_000)
    for (const id of ['s1', 's2', 's3']) cluster.crash(id)
    for (const id of ['s1', 's2', 's3']) await cluster.start(id)
    await delay(20_000)
    assert.deepEqual([boundaries(), await list()], ['bcd\xff', ['b d', '%FF %FF']])
    const { decisions } = await ask<{ decisions: { numbers: object }[] }>(cluster, { what: 'explain-shard', shard: 2 })
    assert.ok(decisions.some(({ numbers }) => 'keptMs' in numbers))

    await poll('the expired boundaries are merged', 90_000, () => boundaries() === '\xff')
    assert.deepEqual(await list(), ['%FF %FF'])
    assert.equal(await keep('%ff', '%ff', 0), 200)
    await poll('the released boundary is merged', 30_000, () => boundaries() === '')
    const { settings } = await ask<{ settings: object }>(cluster, { what: 'show-settings' })
    assert.deepEqual(
      Object.keys(settings).filter((name) => name.startsWith('kept.')),
      [],
    )
  })
})

test('invalid ranges and dry runs store nothing, and the total size is bounded', () =>
  TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    const { keep, list } = await openGateway(cluster)
    for (const first of ['', 'c', '%G0', 'a'.repeat(4097)]) assert.equal(await keep(first, 'b', 60), 400)
    assert.equal(await keep('a', 'b', 60, '?dry_run=true'), 200)
    assert.deepEqual(await list(), [])
    const keepLong = (letter: string) => keep(letter.repeat(4096), letter.repeat(4096), 60)
    assert.deepEqual((await Promise.all([...'abcde'].map(keepLong))).sort(), [200, 200, 200, 200, 400])
  }))
