/** Cluster formats: the baseline needs no store's consent, and a later format is adopted once every store reads it. */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { type EventSink, FORMAT_BASELINE, FORMAT_FIRST } from '../../src/base/index.ts'
import { FormatUpgrade } from '../../src/placement/format-upgrade.ts'
import { PLACEMENT_DEFAULTS } from '../../src/placement/index.ts'
import { Collection, Queue } from '../../src/recipes/index.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'
import { scaled } from '../support/scale.ts'

const NEXT = 12
const IDS = ['s1', 's2', 's3']
const WAIT_MS = 20_000
/** Longer than the driver takes to suspect a store. */
const LATER_MS = 5_000

/** Calls `take` for each event of one type. */
function hear(type: string, take: (data: unknown) => void): EventSink {
  return { emit: (event) => event.type === type && take(event.data), wants: () => true }
}

function adopted(cluster: TestCluster, format: number): Promise<unknown> {
  return poll(`every store uses format ${format}`, WAIT_MS, () =>
    cluster.runningStores().every(({ formats }) => formats.inUse === format),
  )
}

/** Waits until the driver names the obstacle to the store `id`, and returns whether every known store reads the format. */
async function blocked(id: string, obstacle: RegExp): Promise<boolean | undefined> {
  const { mock: spy } = mock.method(FormatUpgrade.prototype, 'onHeartbeat')
  const named = () =>
    spy.calls.find((call) => call.arguments[0].info.id === id && obstacle.test(call.result?.blockedReason ?? ''))
  await poll(`${id} receives ${obstacle}`, WAIT_MS, () => named() !== undefined).finally(() => spy.restore())
  return named()?.result?.isSupported
}

/** Stores that read the baseline until `upgrade` restarts them. */
function releases() {
  const upgraded = new Set<string>()
  return {
    upgraded,
    formatRead: (id: string): number => (upgraded.has(id) ? NEXT : FORMAT_BASELINE),
    async upgrade(cluster: TestCluster, id: string): Promise<void> {
      await cluster.stop(id)
      upgraded.add(id)
      await cluster.start(id)
    },
  }
}

function usersOf({ client }: TestCluster): Collection<{ email: string }> {
  return new Collection(client, 'users', { indexes: { email: { fields: ['email'] } } })
}

/** Uses a feature of each format up to the baseline, across two shards. */
async function useEveryFeature(cluster: TestCluster): Promise<void> {
  const { client, router } = cluster
  const users = usersOf(cluster)
  await users.create('bob', { email: 'bob@example.com' })
  assert.deepEqual(await users.get('bob'), { email: 'bob@example.com' })
  const watch = client.text().watch({ prefix: 'session' })
  await watch.next()
  await client.put('session', 'ann', { ttl: 1, idempotencyKey: 'k' })
  const types: string[] = []
  for await (const event of watch) if ('key' in event && types.push(event.type) === 2) break
  assert.equal(await client.get('session'), undefined)
  assert.equal(await client.increment('n', 2), 2)
  await (await client.lock('lock', { ttl: 5 })).release()
  await new Queue(client, 'jobs').push('job', { idempotencyKey: 'j' })
  await router.raiseRevisions(1_000)
  await router.ingest([{ kind: 'put', key: 'z', value: Buffer.from('v'), condition: { kind: 'none' } }], {})
  assert.equal(await client.text().get('z'), 'v')
  await router.position({ start: '', end: undefined }, 'linearizable', {})
}

test('a lone store grows to three, and then serves every feature without its founder', async () => {
  const placement = { schedulers: ['repair'] } as const
  const options = {
    founders: 1,
    late: ['s2', 's3'],
    placement,
    placementOf: () => ({ ...PLACEMENT_DEFAULTS, replicas: 3 }),
  }
  await TestCluster.with(options, async (cluster) => {
    await usersOf(cluster).create('ann', { email: 'ann@example.com' })
    for (const id of ['s2', 's3']) await cluster.start(id)
    const { id } = await cluster.router.locate('users/')
    for (const shard of [1, id]) {
      await poll('three voters', 120_000, async () => {
        const { replicas } = (await cluster.leader(shard)).shard
        return replicas.filter(({ role }) => role === 'voter').length === 3
      })
    }
    await cluster.split(id, 'users/id/')
    await cluster.settle(2)
    await cluster.router.admin.map()
    cluster.crash('s1')
    await delay(2 * LATER_MS)
    await useEveryFeature(cluster)
  })
})

test('leaders serve every feature while the setting is still at the first format', async (t) => {
  // As in an old cluster whose driver waits for an absent store.
  t.mock.method(FormatUpgrade.prototype, 'onHeartbeat', () => ({ mark: FORMAT_FIRST, blockedReason: undefined }))
  t.mock.method(FormatUpgrade.prototype, 'admits', () => true)
  await TestCluster.with({ stores: 4, founders: 3, shards: 1 }, async (cluster) => {
    await cluster.split((await cluster.router.locate('users/')).id, 'users/id/')
    await useEveryFeature(cluster)
    await adopted(cluster, FORMAT_FIRST)
    assert.equal(cluster.markOf('s4'), FORMAT_BASELINE, 'a store marks its directory without being asked')
  })
})

test('a rolling upgrade adopts the next format by itself, after the last store and all marks', async () => {
  const { formatRead, upgrade } = releases()
  const marks: number[][] = []
  let cluster: TestCluster | undefined
  const events = hear('formats_raised', () => cluster && marks.push(IDS.map((id) => cluster?.markOf(id) ?? 0)))
  await TestCluster.with({ formatRead, events }, async (running) => {
    await adopted(running, FORMAT_BASELINE)
    cluster = running
    const load = running.load('upgrade', ['a', 'k', 'q'], Math.min(8, 1 + scaled(1)), Math.max(4, 20 / scaled(1)))
    for (const id of ['s1', 's2']) {
      await upgrade(running, id)
      await load.succeed(20)
      assert.equal(await blocked(id, /store s[23] .*upgrade that store/), false)
      for (const each of IDS) assert.equal(running.markOf(each), FORMAT_BASELINE, 'a downgrade is still possible')
    }
    await upgrade(running, 's3')
    await adopted(running, NEXT)
    assert.deepEqual(marks, [[NEXT, NEXT, NEXT]])
    await load.verify()
  })
})

test('an upgraded driver names the store that lacks the next format, and then the one that is unreachable', async () => {
  const { formatRead, upgrade, upgraded } = releases()
  await TestCluster.with({ stores: 4, founders: 3, formatRead }, async (cluster) => {
    await poll('s4 is registered', WAIT_MS, () => cluster.store('s1').map.map.stores.length === 4)
    for (const id of IDS) await upgrade(cluster, id)
    assert.equal(await blocked('s1', /store s4 runs release/), false)
    cluster.crash('s4')
    assert.equal(await blocked('s1', /store s4 is unreachable/), true)
    assert.equal(cluster.markOf('s1'), FORMAT_BASELINE)
    upgraded.add('s4')
    await cluster.start('s4')
    await adopted(cluster, NEXT)
  })
})

test('an upgraded store that has stopped since its last heartbeat blocks the next format', async () => {
  const { formatRead, upgrade } = releases()
  await TestCluster.with({ stores: 5, founders: 3, formatRead }, async (cluster) => {
    await poll('all are registered', WAIT_MS, () => cluster.store('s1').map.map.stores.length === 5)
    for (const id of [...IDS, 's4']) await upgrade(cluster, id)
    await delay(LATER_MS)
    cluster.crash('s4')
    await delay(LATER_MS)
    await upgrade(cluster, 's5')
    await blocked('s1', /store s4 is unreachable/)
    assert.equal(cluster.markOf('s1'), FORMAT_BASELINE)
  })
})

for (const older of IDS) {
  test(`a bootstrap adopts no format that the founder ${older} cannot read`, async () => {
    await TestCluster.with({ formatRead: (id) => (id === older ? FORMAT_BASELINE : NEXT) }, async (cluster) => {
      await delay(LATER_MS)
      for (const { formats } of cluster.runningStores()) assert(formats.inUse < NEXT, 'the format was adopted')
      assert.equal(cluster.markOf(older), FORMAT_BASELINE)
    })
  })
}

test('a new cluster has the newest format, even if an initial member has not started', async () => {
  await TestCluster.with({ formatRead: () => NEXT, late: ['s3'] }, async (cluster) => {
    assert.equal(cluster.markOf('s1'), NEXT, 'a founder marks its directory before it has a replica')
    await adopted(cluster, NEXT)
  })
})

for (const delayMs of [0, 500, 1_000, 1_500]) {
  test(`a new cluster adopts the newest format promptly when its last founder starts ${delayMs} ms late`, async () => {
    await TestCluster.with({ formatRead: () => NEXT, late: ['s3'] }, async (cluster) => {
      // In virtual time. The regular heartbeat interval is one second.
      await delay(delayMs)
      await cluster.start('s3')
      await delay(500)
      for (const { formats } of cluster.runningStores()) assert.equal(formats.inUse, NEXT)
    })
  })
}

test('a joining store marks its directory first, and one that lacks the format cannot join', async () => {
  const marks: number[] = []
  let cluster: TestCluster | undefined
  const events = hear('store_registered', () => cluster && marks.push(cluster.markOf('s4')))
  const formatRead = (id: string): number => (id === 's5' ? FORMAT_BASELINE : NEXT)
  await TestCluster.with({ stores: 5, founders: 3, late: ['s4', 's5'], events, formatRead }, async (running) => {
    await adopted(running, NEXT)
    cluster = running
    const isRegistered = (id: string): boolean =>
      running.store('s1').map.map.stores.some((store) => store.id === id && store.incarnation !== '')
    await running.start('s5')
    await running.start('s4')
    await poll('s4 is registered', WAIT_MS, () => isRegistered('s4'))
    assert.deepEqual(marks, [NEXT])
    await delay(LATER_MS)
    assert.deepEqual([isRegistered('s5'), running.markOf('s5')], [false, FORMAT_BASELINE])
  })
})

test('a store that joins uses the format of its cluster, although it reads a newer one', async () => {
  const formatRead = (id: string): number => (id === 's4' ? NEXT : FORMAT_BASELINE)
  await TestCluster.with({ stores: 4, founders: 3, formatRead }, async (cluster) => {
    await delay(LATER_MS)
    await adopted(cluster, FORMAT_BASELINE)
    assert.equal(cluster.markOf('s4'), FORMAT_BASELINE)
  })
})
