/** What reads reserve of the store's read budget, and how they count towards the hit rate. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { RecordLog } from '../../../src/storage/cache/record-log.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const MiB = 1024 * 1024
const READ = { consistency: 'linearizable' } as const
const KEYS = Array.from({ length: 500 }, (_, i) => `k${100 + i}`)

/** The records are flushed and cached. The read budget is 16 MiB. */
function withRecords(keys: string[], valueBytes: number, run: (cluster: TestCluster) => Promise<void>): Promise<void> {
  return TestCluster.with({ stores: 1, memoryBytes: 64 * MiB }, async (cluster) => {
    await Promise.all(keys.map((key) => cluster.client.put(key, Buffer.alloc(valueBytes, key))))
    await cluster.ask('s1', { kind: 'upkeep', compact: undefined })
    await cluster.router.getMany(keys, READ)
    await run(cluster)
  })
}

/** Collects the reservations of the store's reads. */
function reservations(t: TestContext, cluster: TestCluster): number[] {
  const { reads } = cluster.store('s1').loop
  const start = reads.start.bind(reads)
  const reserved: number[] = []
  t.mock.method(reads, 'start', (bytes: number) => {
    reserved.push(bytes)
    start(bytes)
  })
  return reserved
}

test('a get reserves what it copies out of the cache, unless that is little', (t) =>
  withRecords(KEYS, 4_000, async (cluster) => {
    const reserved = reservations(t, cluster)
    const few = KEYS.slice(0, 20)
    for (const keys of [few, ['absent', ...few], KEYS, ['absent', ...KEYS]]) {
      const found = await cluster.router.getMany(keys, READ)
      assert.deepEqual(
        found.map((each) => (each === undefined ? 'absent' : Buffer.from(each.value).toString('latin1', 0, 4))),
        keys,
      )
    }
    assert.deepEqual(
      reserved.map((bytes) => Math.round(bytes / MiB)),
      [1, 2, 3],
    )
  }))

test('each key of a get counts once as a hit or a miss, also if the get waits', () => {
  const keys = KEYS.slice(0, 9)
  return withRecords(keys, 1, async (cluster) => {
    const { data } = cluster.store('s1').options
    const counted = async (gets: number, read: string[]): Promise<number[]> => {
      const before = data.cache
      await Promise.all(Array.from({ length: gets }, () => cluster.router.getMany(read, READ)))
      return [data.cache.hits - before.hits, data.cache.misses - before.misses]
    }
    assert.deepEqual(await counted(1, keys), [9, 0])
    assert.deepEqual(await counted(1, ['absent', ...keys]), [9, 1])
    assert.deepEqual(await counted(100, [...keys, 'missing']), [900, 100])
  })
})

test('a burst of long gets copies each cached record once per get, wherever its absent key is', (t) =>
  withRecords(KEYS.slice(0, 100), 1, async (cluster) => {
    const cached = KEYS.slice(0, 100)
    const { mock } = t.mock.method(RecordLog.prototype, 'recordAt')
    // Sixteen of them fit in the read budget, so most have to wait.
    const gets = 50
    for (const keys of [cached, ['absent', ...cached], [...cached, 'missing']]) {
      mock.resetCalls()
      const replies = await Promise.all(Array.from({ length: gets }, () => cluster.router.getMany(keys, READ)))
      assert.equal(replies.flat().filter((found) => found?.value[0] === 'k'.charCodeAt(0)).length, gets * cached.length)
      assert.equal(mock.callCount(), gets * cached.length)
    }
  }))

test('each key that a write reads counts once', () =>
  withRecords(['cached'], 1, async (cluster) => {
    const { data } = cluster.store('s1').options
    const before = data.cache
    await assert.rejects(cluster.client.put('cached', 'x', { ifAbsent: true }))
    const gets = ['absent', 'cached'].map((key) => ({ kind: 'get', key }) as const)
    const put = { kind: 'put', key: 'absent', value: Buffer.from('x'), condition: { kind: 'none' } } as const
    await cluster.router.batch([...gets, put], { atomic: true })
    assert.deepEqual([data.cache.hits - before.hits, data.cache.misses - before.misses], [2, 1])
  }))

const SCAN = { start: 'k', end: 'l', ...READ, reverse: false, keysOnly: false, itemsMax: 20 }

test('small pages reserve less, and a page that is suddenly large is still whole', (t) =>
  withRecords(KEYS.slice(0, 30), 1, async (cluster) => {
    const { router, client } = cluster
    const reserved = reservations(t, cluster)
    let scans = 10
    const scan = async (itemsMax = 20): Promise<number[]> => {
      // A scan from the same key would be cached.
      assert.equal((await router.scan({ ...SCAN, start: `k0${scans++}`, itemsMax }, {})).items.length, itemsMax)
      return reserved.splice(0).map((bytes) => bytes / MiB)
    }
    assert.deepEqual([await scan(1), await scan()], [[3], [6]])
    for (let i = 0; i < 14; i++) await scan()
    assert.deepEqual(await scan(), [2.25])
    await client.put('k105', Buffer.alloc(MiB))
    const { mock } = t.mock.method(cluster.store('s1').options.data, 'scan')
    assert.deepEqual([await scan(), await scan()], [[2.25, 6], [6]])
    assert.deepEqual(
      mock.calls.map((call) => call.arguments[0].start),
      ['k027', 'k027', 'k028'],
      'each page is from one point in time',
    )
  }))

test('a page that a cached range holds needs no reservation', () =>
  withRecords(KEYS, 1, async (cluster) => {
    const { router, client } = cluster
    await Promise.all(KEYS.slice(0, 450).map((key) => client.del(key)))
    await router.scan(SCAN, {})
    const { reads } = cluster.store('s1').options.memory
    reads.usedBytes += reads.limitBytes
    const { items } = await router.scan(SCAN, {})
    reads.usedBytes -= reads.limitBytes
    assert.deepEqual(
      items.map(({ key }) => key),
      KEYS.slice(450, 470),
    )
  }))
