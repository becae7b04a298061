/** The life cycle of a confirmed difference between replicas, and its effect on the schedulers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { clearFindings, recordFinding } from '../../../src/machine/index.ts'
import { PLACEMENT_DEFAULTS } from '../../../src/placement/settings/table.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { ask, movements, start, votersOf } from '../../support/cluster/admin.ts'
import {
  compare,
  inconsistent,
  plant,
  RecordedEvents,
  SHARD,
  setIntervalMs,
  summary,
} from '../../support/cluster/comparisons.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const FOUNDERS = ['s1', 's2', 's3']

test('a finding survives restarts, passes to the children of a split, and is cleared for each', async () => {
  const events = new RecordedEvents()
  await TestCluster.with({ events }, async (cluster) => {
    await plant(cluster, 's2', 'z')
    await cluster.store('s2').options.data.flush()
    await compare(cluster)
    for (const id of FOUNDERS) cluster.crash(id)
    for (const id of FOUNDERS) await cluster.start(id)
    await sleep(5_000)
    assert.deepEqual(await inconsistent(cluster), [SHARD])
    const [left, middle, right] = (await cluster.split(SHARD, 'h', 'p')).map(({ id }) => id)
    await sleep(3_000)
    assert.deepEqual(await inconsistent(cluster), [left, middle, right])
    await compare(cluster, middle)
    assert.deepEqual(await inconsistent(cluster), [left, right])
    await setIntervalMs(cluster, 1_000)
    await sleep(5_000)
    assert.deepEqual(await inconsistent(cluster), [left, right])
    await compare(cluster, left)
    assert.deepEqual(await inconsistent(cluster), [right])
    await cluster.client.put('z', 'equal again')
    await compare(cluster, right)
    assert.deepEqual(await inconsistent(cluster), [])
    assert.equal(events.of('inconsistency_found').length, 1)
    assert.deepEqual(
      events.of('inconsistency_cleared').map(({ group }) => group),
      [middle, left, right],
    )
    const { changes } = await ask<{ changes: { settings: { name: string }[] }[] }>(cluster, {
      what: 'settings-history',
    })
    const names = new Set(changes.flatMap(({ settings }) => settings.map(({ name }) => name)))
    assert.deepEqual(names, new Set(['cluster.formats', 'placement.consistency.interval']))
  })
})

test('a comparison does not clear a finding that was recorded after it began', () => {
  const shard = { id: SHARD, start: '', end: undefined, epoch: { range: 1, membership: 1 }, replicas: [] }
  const changes = recordFinding(
    { version: 7, settings: new Map() },
    shard,
    { groups: [['s1'], ['s2']], foundMs: 1 },
    false,
  )
  const config = { version: 8, settings: new Map(changes) }
  assert.equal(clearFindings(config, shard, 7, true).length, 0)
  assert.equal(clearFindings(config, shard, 8, true).length, 1)
})

test('a dead replica is replaced, and then only a requested comparison clears the finding', async () => {
  const defaults = { ...PLACEMENT_DEFAULTS, downAfterMs: 4_000, consistencyIntervalMs: 1_000 }
  await TestCluster.with({ stores: 4, placement: { defaults, schedulers: ['repair'] } }, async (cluster) => {
    await plant(cluster, 's2', 'key')
    await compare(cluster)
    cluster.crash('s2')
    await sleep(30_000)
    assert.deepEqual(await votersOf(cluster, SHARD), ['s1', 's3', 's4'])
    assert(cluster.features('s4').hasher.completed > 0)
    assert.deepEqual((await summary(cluster)).findings[0]?.replaced, ['s2'])
    assert.equal((await compare(cluster)).state, 'equal')
    assert.deepEqual(await inconsistent(cluster), [])
  })
})

const CHANGES: Record<string, (cluster: TestCluster) => Promise<unknown>> = {
  'balanced onto a new store': (cluster) => cluster.start('s4'),
  merged: async (cluster) => {
    await assert.rejects(start(cluster, { kind: 'merge', shard: SHARD }), /differ/)
    await ask(cluster, { what: 'configure', settings: [['placement.merge.bytes', 1 << 20]] })
  },
  'reduced to fewer replicas': (cluster) => ask(cluster, { what: 'configure', settings: [['placement.replicas', 1]] }),
  'moved by a decommission': async (cluster) => {
    await cluster.start('s4')
    await poll('s4 has joined', WAIT_MS, () => ask(cluster, { what: 'decommission', store: 's2', dryRun: false }))
    await poll('the obstacle is named', WAIT_MS, async () =>
      JSON.stringify(await movements(cluster)).includes('differ'),
    )
  },
}

for (const [name, change] of Object.entries(CHANGES)) {
  test(`shards are not ${name} until their finding is cleared`, async () => {
    const events = new RecordedEvents()
    const defaults = { ...PLACEMENT_DEFAULTS, mergeBytes: 0, mergeAfterSplitMs: 1_000, consistencyIntervalMs: 0 }
    await TestCluster.with({ events, stores: 4, late: ['s4'], placement: { defaults } }, async (cluster) => {
      const operators = (): number =>
        events
          .of('operator_finished')
          .filter(({ group = 0, data }) => group >= SHARD && data?.kind !== 'transfer-leader').length
      await plant(cluster, 's2', 'a')
      await compare(cluster)
      await cluster.split(SHARD, ...'bcdef')
      await sleep(3_000)
      await change(cluster)
      await sleep(30_000)
      assert.equal(operators(), 0)
      for (const shard of await inconsistent(cluster)) await compare(cluster, shard)
      await poll('the equal shards change', WAIT_MS, () => operators() > 0)
    })
  })
}

test('a move that is under way when the difference is found rolls back', async () => {
  const defaults = { ...PLACEMENT_DEFAULTS, snapshotBytesPerSecond: 64 * 1024 }
  await TestCluster.with({ stores: 4, placement: { defaults, schedulers: ['drain'] } }, async (cluster) => {
    for (const key of 'abc')
      await cluster.client.put(
        key,
        Uint8Array.from({ length: 500_000 }, () => cluster.random.below(256)),
      )
    await plant(cluster, 's2', 'key')
    await ask(cluster, { what: 'decommission', store: 's2', dryRun: false })
    await poll('the move has begun', WAIT_MS, async () => (await votersOf(cluster, SHARD)).includes('s4 learner'))
    assert.equal((await compare(cluster)).state, 'different')
    await sleep(50_000)
    assert.deepEqual(await votersOf(cluster, SHARD), FOUNDERS)
  })
})

test('only a requested comparison changes the groups of a finding', () =>
  TestCluster.with({}, async (cluster) => {
    await plant(cluster, 's2', 'a')
    await plant(cluster, 's3', 'b')
    await compare(cluster)
    await cluster.client.put('b', 'equal again')
    await setIntervalMs(cluster, 1_000)
    await sleep(5_000)
    assert.equal((await summary(cluster)).findings[0]?.groups.length, 3)
    await compare(cluster)
    assert.equal((await summary(cluster)).findings[0]?.groups.length, 2)
  }))

test('a differing replica catches up from the log after an absence, although the others restart', () =>
  TestCluster.with({ raft: { compactEntries: 8 } }, async (cluster) => {
    await plant(cluster, 's3', 'key')
    await compare(cluster)
    await sleep(2_000)
    await cluster.stop('s3')
    for (let i = 0; i < 60; i++) await cluster.client.put('other', 'v')
    await sleep(100_000)
    for (const id of ['s1', 's2']) await cluster.stop(id)
    for (const id of FOUNDERS) await cluster.start(id)
    await sleep(10_000)
    assert.equal((await compare(cluster)).state, 'different')
  }))

test('a repair can keep a store that is being decommissioned, and rejects a draining one', () =>
  TestCluster.with({ stores: 4, placement: { schedulers: ['drain'] } }, async (cluster) => {
    const { admin } = cluster.router
    await plant(cluster, 's3', 'key')
    await compare(cluster)
    await ask(cluster, { what: 'decommission', store: 's3', dryRun: false })
    await admin.rebuild({ shard: SHARD, keep: 's3' })
    await sleep(15_000)
    const { epoch } = cluster.replica('s3', SHARD)?.shard ?? assert.fail()
    await admin.rebuild({ shard: SHARD, keep: 's3', target: 's1', epoch })
    await sleep(5_000)
    assert.equal((await admin.rebuildProgress(SHARD, 's3'))?.state, 'finished')
    await ask(cluster, { what: 'drain', store: 's2', dryRun: false })
    await sleep(2_000)
    await assert.rejects(admin.rebuild({ shard: SHARD, keep: 's2' }), { code: 'OPERATOR_CONFLICT', hint: /s2$/ })
  }))

test('a differing replica catches up from a new leader whose log reached its size limit during a short absence', () =>
  TestCluster.with({}, async (cluster) => {
    const writeMebibytes = async (count: number): Promise<void> => {
      for (let i = 0; i < 2 * count; i++) await cluster.client.put('other', Buffer.alloc(512 * 1024))
      await sleep(20_000)
    }
    await cluster.router.admin.transferLeader(SHARD, 's1')
    await plant(cluster, 's3', 'key')
    await compare(cluster)
    await sleep(2_000)
    await writeMebibytes(31)
    await cluster.stop('s3')
    await sleep(3_000)
    await writeMebibytes(2)
    await cluster.router.admin.transferLeader(SHARD, 's2')
    await cluster.start('s3')
    await sleep(10_000)
    assert.equal((await compare(cluster)).state, 'different')
  }))
