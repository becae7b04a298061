/** Requested comparisons of a shard's replicas: what they find, and what they must not report. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { METADATA_INTENT, metadataRowOf } from '../../../src/base/index.ts'
import { differencesInPage } from '../../../src/features/consistency/routes/differences.ts'
import { PinnedReplica } from '../../../src/features/consistency/store/pinned-replica.ts'
import {
  type CompareStep,
  type ComparisonReport,
  checkpointCommand,
  type DifferencesDocument,
} from '../../../src/protocol/index.ts'
import { DataStoreError } from '../../../src/storage/index.ts'
import { DIFFERENCES } from '../../../src/testing/monitors/comparisons.ts'
import { ask } from '../../support/cluster/admin.ts'
import {
  compare,
  inconsistent,
  plant,
  RecordedEvents,
  SHARD,
  startComparison,
  summary,
} from '../../support/cluster/comparisons.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

/** Also counts the row hashes and the records that the stores send. */
async function narrow(cluster: TestCluster, { checkpoint, replicas }: ComparisonReport, start = '', end?: string) {
  const found = { differences: [] as DifferencesDocument['differences'][number][], rows: 0, records: 0 }
  const read = async (store: string, step: CompareStep) => {
    const page = await cluster.router.admin.compare(store, checkpoint, step)
    assert(page.what === 'page')
    found.rows += page.rows.length
    found.records += page.records.length
    return page
  }
  const stores = replicas.map(({ store }) => store)
  for (let from: string | undefined = ''; from !== undefined;) {
    const page = await differencesInPage(stores, from, read, { start, end })
    found.differences.push(...page.differences)
    from = page.next
  }
  return found
}

for (const kind of DIFFERENCES) {
  test(`a planted difference is found and narrowed down: ${kind}`, async () => {
    const events = new RecordedEvents()
    await TestCluster.with({ events }, async (cluster) => {
      await cluster.client.put('other', 'equal')
      await plant(cluster, 's2', 'key', kind)
      const report = await compare(cluster, SHARD, true)
      assert.equal(report.state, 'different')
      assert.deepEqual((await summary(cluster)).findings[0]?.groups, [['s1', 's3'], ['s2']])
      assert.deepEqual(
        events.of('inconsistency_found').map(({ group, data }) => [group, data?.stores]),
        [[SHARD, 's1,s3 | s2']],
      )
      await cluster.client.put('key', 'after the checkpoint')
      const { differences } = await narrow(cluster, report)
      assert.deepEqual(
        differences.map(({ key }) => key),
        kind === 'renamed key' ? ['key', 'ke~'] : ['key'],
      )
      const [first, second, third] = differences[0]?.versions.map(({ record }) => record) ?? []
      assert.equal(first?.value, kind === 'metadata row' ? undefined : btoa('abc'))
      assert.deepEqual(first, third)
      assert.notDeepEqual(first, second)
    })
  })
}

test('a different revision counter is found although all rows are equal', async () => {
  await TestCluster.with({}, async (cluster) => {
    cluster.replica('s3', SHARD)?.machine.skipAhead?.(1)
    const report = await compare(cluster, SHARD, true)
    assert.equal(report.state, 'different')
    assert.deepEqual(
      report.replicas.map(({ revision }) => revision > 0),
      [false, false, true],
    )
    assert.deepEqual((await narrow(cluster, report)).differences, [])
  })
})

test('a write intent has the same hash before and after it is encoded and flushed', async () => {
  await TestCluster.with({ stores: 1 }, async (cluster) => {
    const replica = await cluster.leader(SHARD)
    const { data } = cluster.store('s1').options
    const hash = async (): Promise<string> => (await new PinnedReplica(replica, data).hash(async () => {})).hash
    const without = await hash()
    data.putLazily(SHARD, {
      name: metadataRowOf('key', METADATA_INTENT, 'id'),
      bytes: 1,
      encode: () => Uint8Array.of(18),
    })
    data.setState(SHARD, replica.stateRecord())
    const lazy = await hash()
    await data.flush()
    assert.equal(lazy, await hash())
    assert.notEqual(lazy, without)
  })
})

test('the hash of a given state is the same in every release', async () => {
  await TestCluster.with({ stores: 1 }, async (cluster) => {
    await cluster.client.put('kéy', 'value')
    assert.equal(
      (await compare(cluster)).replicas[0]?.hash,
      '1fe57d2e94d1c097b9bba217cd9f6b70e9a961eb21f7a1239632120922ada376',
    )
  })
})

test('only differing pages are listed, and only differing records are read', async () => {
  await TestCluster.with({}, async (cluster) => {
    for (let i = 100; i < 200; i++) await cluster.client.put(`k${i}`, new Uint8Array(50_000))
    await plant(cluster, 's3', 'k199')
    // The pages of this store now end at other keys.
    cluster.store('s1').options.data.delete(SHARD, 'k131')
    const { differences, rows, records } = await narrow(cluster, await compare(cluster, SHARD, true))
    assert.deepEqual(
      differences.map(({ key }) => key),
      ['k131', 'k199'],
    )
    assert.equal(records, 5)
    assert(rows <= 2 * 3 * 6, `${rows} rows`)
  })
})

test('replicas are equal in one round, when quiescent and under sustained writes', async () => {
  const events = new RecordedEvents()
  await TestCluster.with({ events }, async (cluster) => {
    await sleep(10_000)
    assert.equal((await cluster.leader(SHARD)).isTicking, false)
    await compare(cluster)
    cluster.load('comparison', ['a', 'b', 'c'])
    for (let i = 0; i < 5; i++) await compare(cluster)
    assert.deepEqual(
      events.of('replicas_compared').map(({ data }) => data),
      Array(6).fill({ result: 'equal', rounds: 1 }),
    )
  })
})

test('a difference that the second round does not confirm is not reported', async (t) => {
  await TestCluster.with({}, async (cluster) => {
    await cluster.client.put('key', 'value')
    const empty = { getMany: async () => [], scan: async () => ({ items: [], more: false }), close: async () => {} }
    t.mock.method(cluster.store('s2').options.data, 'pin', () => empty, { times: 1 })
    assert.equal((await compare(cluster)).state, 'equal')
    assert.equal(cluster.features('s1').hasher.completed, 2)
  })
})

test('a replica that pins a repeated checkpoint at a later index gives no result', async (t) => {
  await TestCluster.with({}, async (cluster) => {
    const { hasher } = cluster.features('s2')
    const handle = hasher.handle.bind(hasher)
    t.mock.method(hasher, 'handle', async (...[call, request]: Parameters<typeof handle>) => {
      if (request.step.what === 'open') {
        await sleep(100)
        const command = checkpointCommand(request.checkpoint)
        const rangeEpoch = (await cluster.leader(SHARD)).shard.epoch.range
        await cluster.ask(await cluster.leaderStore(SHARD), { kind: 'write', shard: SHARD, rangeEpoch, command })
        await cluster.client.put('key', 'between the two')
        await sleep(500)
      }
      handle(call, request)
    })
    const { state, skipped } = await compare(cluster)
    assert.deepEqual([state, skipped], ['incomplete', [{ store: 's2', reason: 'late' }]])
  })
})

test('an unreadable, stalled or stopped replica gives no result, and clears no finding', async (t) => {
  await TestCluster.with({}, async (cluster) => {
    const store = (await cluster.leaderStore(SHARD)) === 's2' ? 's3' : 's2'
    const expectSkipped = async (reason: string): Promise<void> => {
      const { state, skipped } = await compare(cluster)
      assert.deepEqual([state, skipped], ['incomplete', [{ store, reason }]])
      assert.deepEqual(await inconsistent(cluster), [SHARD])
    }
    await plant(cluster, store, 'key')
    await compare(cluster)
    const ended = () => Promise.reject(new DataStoreError('CLOSED', 'the view has ended'))
    const view = { getMany: ended, scan: ended, close: t.mock.fn(async () => {}) }
    t.mock.method(cluster.store(store).options.data, 'pin', () => view, { times: 1 })
    await expectSkipped('interrupted')
    assert.equal(view.close.mock.callCount(), 1)
    const hung = { ...view, scan: () => new Promise<never>(() => {}) }
    t.mock.method(cluster.store(store).options.data, 'pin', () => hung, { times: 1 })
    await expectSkipped('interrupted')
    const { queue } = cluster.replica(store, SHARD) ?? assert.fail()
    queue.fetching = true
    await expectSkipped('late')
    cluster.crash(store)
    await sleep(5_000)
    await expectSkipped('unreachable')
  })
})

test('comparisons and held views are limited, and end on release or when idle', async () => {
  await TestCluster.with({}, async (cluster) => {
    await assert.rejects(startComparison(cluster, 99), { code: 'SHARD_NOT_FOUND' })
    await plant(cluster, 's2', 'key')
    const burst = await Promise.allSettled(Array.from({ length: 50 }, () => startComparison(cluster, SHARD, true)))
    assert.deepEqual(
      burst.flatMap((each) => (each.status === 'rejected' ? each.reason.code : [])),
      Array(48).fill('OVERLOADED'),
    )
    await sleep(2_000)
    await compare(cluster, SHARD, true)
    const { id } = await compare(cluster, SHARD, true)
    assert.deepEqual(
      (await compare(cluster)).skipped.map(({ reason }) => reason),
      ['busy', 'busy', 'busy'],
    )
    await ask(cluster, { what: 'release-comparison', comparison: id })
    await assert.rejects(ask(cluster, { what: 'show-comparison', comparison: id }), { code: 'SNAPSHOT_LOST' })
    assert.equal((await compare(cluster, SHARD, true)).state, 'different')
    await sleep(65_000)
    assert.equal((await compare(cluster)).state, 'different')
  })
})

test('only the differing records of a key range are read', () =>
  TestCluster.with({}, async (cluster) => {
    for (const key of 'amz') {
      await plant(cluster, 's2', key)
      await plant(cluster, 's2', `${key}2`, 'metadata row')
    }
    const { differences, records } = await narrow(cluster, await compare(cluster, SHARD, true), 'm', 'z')
    assert.deepEqual([differences.map(({ key }) => key), records], [['m', 'm2'], 4])
  }))
