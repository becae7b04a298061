/** Distribution and durability of dynamic cluster settings, on in-memory clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMAT_BASELINE, FORMATS_SETTING, POLICY_SETTING } from '../../../src/base/index.ts'
import { FlotillaError, type OperateRequest } from '../../../src/protocol/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { ask } from '../../support/cluster/admin.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'
import { scaled } from '../../support/scale.ts'

type Settings = Extract<OperateRequest, { readonly what: 'configure' }>['settings']

interface Kept {
  readonly version: number
  readonly settings: Readonly<Record<string, unknown>>
  readonly unreached?: readonly string[]
}

/** The settings of version 2. */
const RECORD = {
  [FORMATS_SETTING]: FORMAT_BASELINE,
  [POLICY_SETTING]: { 'placement.replicas': 3, 'cluster.bootstrap.shards': 1 },
}

const configure = (cluster: TestCluster, settings: Settings, expectedVersion?: number) =>
  ask<Kept>(cluster, {
    what: 'configure',
    settings,
    by: 'test',
    ...(expectedVersion === undefined ? {} : { expectedVersion }),
  })

const heard = (cluster: TestCluster) =>
  cluster
    .runningStores()
    .map((store) => [
      store.settings.config.version,
      ...[...store.settings.config.settings].flatMap(([name, value]) => (name in RECORD ? [] : [value])),
    ])

test('an acknowledged change is in effect on all live stores and reaches the others later', async () => {
  await withCluster(5, async (cluster) => {
    const load = cluster.load('settings', ['a', 'b'], Math.min(8, scaled(1)), 40 / scaled(1))
    const told: number[] = []
    cluster.store('s4').settings.follow(({ version }) => told.push(version))
    const first = await configure(cluster, [['placement.downAfter', 60_000]])
    assert.deepEqual(first, { version: 3, settings: { ...RECORD, 'placement.downAfter': 60_000 }, unreached: [] })
    assert.deepEqual(
      heard(cluster),
      [1, 2, 3, 4, 5].map(() => [3, 60_000]),
    )
    // Store s5 is partitioned and not in group 1, so it delays the change only briefly.
    cluster.hub.partition(['s5'], ['s1', 's2', 's3', 's4', 'client'])
    const second = await configure(cluster, [['placement.downAfter', 50_000]], 3)
    assert.deepEqual(second.unreached, ['s5'])
    assert.equal(cluster.store('s5').settings.config.version, 3)
    cluster.hub.heal()
    await poll('s5 receives the settings', WAIT_MS, () => cluster.store('s5').settings.config.version === 4)
    assert.deepEqual(told, [3, 4], 'each version is emitted once')
    await load.verify()
  })
})

test('settings are restored after a store restart and a full cluster restart', async () => {
  await withCluster(4, async (cluster) => {
    await cluster.stop('s4')
    await configure(cluster, [['placement.split.bytes', 1_000_000]])
    await cluster.start('s4')
    await poll('s4 has the settings', WAIT_MS, () => cluster.store('s4').settings.config.version === 3)
    for (const id of ['s1', 's2', 's3', 's4']) await cluster.stop(id)
    await Promise.all(['s1', 's2', 's3', 's4'].map((id) => cluster.start(id)))
    await poll('all stores have the settings again', WAIT_MS, () => heard(cluster).every(([version]) => version === 3))
    assert.deepEqual(
      heard(cluster),
      [1, 2, 3, 4].map(() => [3, 1_000_000]),
    )
    assert.deepEqual(await ask(cluster, { what: 'show-settings' }), {
      version: 3,
      settings: { ...RECORD, 'placement.split.bytes': 1_000_000 },
    })
  })
})

test('the placement driver applies its settings immediately, on any leader', async () => {
  await withCluster(4, async (cluster) => {
    const states = async () =>
      new Map((await cluster.router.admin.placementStatus()).stores.map(({ id, liveness }) => [id, liveness]))
    await cluster.stop('s4')
    await poll('s4 is down', WAIT_MS, async () => (await states()).get('s4') === 'suspect')
    await configure(cluster, [['placement.downAfter', 1_000]])
    assert.equal((await states()).get('s4'), 'down')
    await cluster.restart(await cluster.leaderStore(1))
    await poll('s4 is down for the next leader', WAIT_MS, async () => (await states()).get('s4') === 'down')
    await configure(cluster, [['placement.downAfter', null]])
    assert.notEqual((await states()).get('s4'), 'down')
  })
})

test('concurrent and unsupported changes are rejected, and the history records the author', async () => {
  await withCluster(3, async (cluster) => {
    const refused = (code: string) => (error: unknown) => error instanceof FlotillaError && error.code === code
    await configure(cluster, [['placement.merge.bytes', 5]], 2)
    await assert.rejects(configure(cluster, [['placement.merge.bytes', 6]], 2), refused('OPERATOR_CONFLICT'))
    await assert.rejects(configure(cluster, [['raft.tickMs', 6]]), refused('INVALID_ARGUMENT'))
    assert.deepEqual(
      heard(cluster),
      [1, 2, 3].map(() => [3, 5]),
    )
    const { changes } = await ask<{ changes: readonly Record<string, unknown>[] }>(cluster, {
      what: 'settings-history',
    })
    assert.equal(changes.length, 2, 'the format and the change')
    const { ts, ...change } = changes.find(({ by }) => by === 'test') ?? {}
    assert.ok(Date.parse(String(ts)) > 0)
    assert.deepEqual(change, {
      version: 3,
      by: 'test',
      settings: [{ name: 'placement.merge.bytes', before: null, after: 5 }],
    })
  })
})

async function withCluster(stores: number, use: (cluster: TestCluster) => Promise<void>): Promise<void> {
  await TestCluster.with(
    { stores, formatRead: () => FORMAT_BASELINE, placement: { schedulers: [] } },
    async (cluster) => {
      await poll('the policy and the format', WAIT_MS, () => heard(cluster).every(([version]) => version === 2))
      await use(cluster)
    },
  )
}
