/** After an upgrade, a shard is compared before a scheduler discards one of its replicas. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Decision, Shard } from '../../../shard-map/index.ts'
import type { Comparison } from '../../../src/features/consistency/driver/comparison.ts'
import { FirstChecks } from '../../../src/features/consistency/driver/first-checks.ts'
import { PLACEMENT_DEFAULTS } from '../../../src/placement/settings/table.ts'
import { errorValue, type Reply } from '../../../src/protocol/index.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { ask, movements, votersOf } from '../../support/cluster/admin.ts'
import { inconsistent, plant, SHARD, setIntervalMs } from '../../support/cluster/comparisons.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const FOUNDERS = ['s1', 's2', 's3']
const MOVED = ['s1', 's2', 's4']
/** Shorter than the delay of the first scheduled comparison. */
const SETTLE_MS = 25_000

type Step = (cluster: TestCluster) => unknown

function withCluster(isUpgraded: boolean, body: Step, downAfterMs = 4_000): Promise<void> {
  const defaults = { ...PLACEMENT_DEFAULTS, downAfterMs, mergeBytes: 0, mergeAfterSplitMs: 1_000 }
  return TestCluster.with(
    { stores: 4, placement: { defaults, schedulers: ['drain', 'repair', 'merge'] } },
    async (cluster) => {
      await cluster.agree(SHARD)
      for (const id of isUpgraded ? FOUNDERS : []) (cluster.replica(id, SHARD) ?? assert.fail()).comparedMs = undefined
      // A new leader reports the shard again.
      for (const id of ['s2', 's1']) await cluster.router.admin.transferLeader(SHARD, id)
      await sleep(2_000)
      await body(cluster)
    },
  )
}

const decommission: Step = (cluster) => ask(cluster, { what: 'decommission', store: 's3', dryRun: false })

const CHANGES: Record<string, Step> = {
  'a decommission': decommission,
  'a lower replication factor': (cluster) => ask(cluster, { what: 'configure', settings: [['placement.replicas', 1]] }),
  'a merge': async (cluster) => {
    await cluster.split(SHARD, 'm')
    await ask(cluster, { what: 'configure', settings: [['placement.merge.bytes', 1 << 20]] })
  },
}

for (const [name, change] of Object.entries(CHANGES)) {
  test(`a difference is found before ${name}`, () =>
    withCluster(true, async (cluster) => {
      await plant(cluster, 's3', 'key')
      await change(cluster)
      await sleep(SETTLE_MS)
      assert.deepEqual([await votersOf(cluster, SHARD), await inconsistent(cluster)], [FOUNDERS, [SHARD]])
      assert.deepEqual(cluster.replica('s3', SHARD)?.absorbed, [])
      const { decisions } = await ask<{ decisions: Decision[] }>(cluster, { what: 'explain-shard', shard: SHARD })
      assert.deepEqual(
        decisions.filter(({ action }) => action !== null),
        [],
        'explain lists no deferred plan',
      )
    }))

  test(`a short outage does not exempt ${name}`, () =>
    withCluster(
      true,
      async (cluster) => {
        await plant(cluster, 's3', 'key')
        await sleep(10_000)
        await change(cluster)
        await cluster.stop('s2')
        await sleep(5_000)
        await cluster.start('s2')
        await sleep(SETTLE_MS)
        assert.deepEqual([await votersOf(cluster, SHARD), await inconsistent(cluster)], [FOUNDERS, [SHARD]])
      },
      60_000,
    ))
}

test('the decommission of a dead store names the comparison as its limit', () =>
  withCluster(
    true,
    async (cluster) => {
      await cluster.stop('s3')
      await sleep(5_000)
      await decommission(cluster)
      await sleep(SETTLE_MS)
      const { limit } = (await movements(cluster)).find(({ kind }) => kind === 'decommission') ?? assert.fail()
      assert.equal(limit?.code, 'comparison')
      assert.match(limit.message, /shard 2, .* s3 until placement\.downAfter/)
    },
    60_000,
  ))

function replyToComparisons(cluster: TestCluster, reply: Reply): void {
  const store = cluster.store('s2')
  const submit = store.submit.bind(store)
  store.submit = (call) => (call.request.kind === 'compare' ? call.respond(reply) : submit(call))
}

const MOVES: readonly { name: string; isUpgraded: boolean; hashes: number; prepare?: Step }[] = [
  { name: 'after one comparison if its replicas are equal', isUpgraded: true, hashes: 1 },
  { name: 'unchecked in a new cluster', isUpgraded: false, hashes: 0 },
  {
    name: 'unchecked if the interval is 0',
    isUpgraded: true,
    hashes: 0,
    prepare: (cluster) => setIntervalMs(cluster, 0),
  },
  {
    name: 'unchecked if a store is busy',
    isUpgraded: true,
    hashes: 0,
    prepare: (cluster) => replyToComparisons(cluster, { kind: 'compare', result: { what: 'none', reason: 'busy' } }),
  },
  { name: 'unchecked off a dead store', isUpgraded: true, hashes: 0, prepare: (cluster) => cluster.stop('s3') },
]

for (const { name, isUpgraded, hashes, prepare } of MOVES) {
  test(`a shard moves ${name}`, () =>
    withCluster(isUpgraded, async (cluster) => {
      await prepare?.(cluster)
      await decommission(cluster)
      await sleep(SETTLE_MS)
      assert.deepEqual([await votersOf(cluster, SHARD), cluster.features('s1').hasher.completed], [MOVED, hashes])
    }))
}

for (const differs of [true, false]) {
  test(`the reachable replicas are compared once a store is down, and ${differs ? 'stay if they differ' : 'move if equal'}`, () =>
    withCluster(true, async (cluster) => {
      await ask(cluster, { what: 'pause-scheduler', scheduler: 'repair', seconds: 600 })
      if (differs) await plant(cluster, 's3', 'key')
      await cluster.stop('s2')
      await decommission(cluster)
      await sleep(SETTLE_MS)
      assert.deepEqual(
        [await votersOf(cluster, SHARD), await inconsistent(cluster), cluster.features('s1').hasher.completed],
        differs ? [FOUNDERS, [SHARD], 2] : [MOVED, [], 1],
      )
    }))
}

test('a store that sends heartbeats but ignores comparisons delays a move only for a while', () =>
  withCluster(true, async (cluster) => {
    replyToComparisons(cluster, { kind: 'error', error: errorValue('TIMEOUT', 'no response') })
    await decommission(cluster)
    await sleep(SETTLE_MS)
    assert.deepEqual(await votersOf(cluster, SHARD), FOUNDERS)
    await sleep(130_000)
    assert.deepEqual(await votersOf(cluster, SHARD), MOVED)
  }))

test('occasional timeouts among responses do not exempt a store', () => {
  let nowMs = 0
  const clock = { ...systemClock, nowMs: () => nowMs }
  const checks = new FirstChecks({ clock, liveness: { led: new Map() }, livenessOf: () => 'up' })
  for (; nowMs <= 300_000; nowMs += 5_000) {
    const shard = { id: SHARD + nowMs, replicas: FOUNDERS.map((store) => ({ store })) } as unknown as Shard
    assert.ok(checks.request([shard]), `a shard is exempt at ${nowMs} ms`)
    const skipped = nowMs % 50_000 === 0 ? [{ store: 's3', reason: 'unreachable' }] : []
    checks.record({ options: { shard }, hasVerdict: true, skipped } as unknown as Comparison)
  }
})
