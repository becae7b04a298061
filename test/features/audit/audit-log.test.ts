/** The audit log of range deletes, queue purges and cluster changes, on whole stores in virtual time. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type EventRecord, silentLogger } from '../../../src/base/index.ts'
import { RouterClient } from '../../../src/client/index.ts'
import { ChangeReporter } from '../../../src/features/audit/index.ts'
import { featureAdmin, startGateway } from '../../../src/features/index.ts'
import type { EventView } from '../../../src/gateway/index.ts'
import { encodeKvCommand } from '../../../src/machine/index.ts'
import { composeNode, type Node } from '../../../src/node/index.ts'
import { callStore } from '../../../src/protocol/index.ts'
import { createRouter } from '../../../src/router/create-router.ts'
import { MemoryDisk, MemoryFormatMark, MemoryLog } from '../../../src/storage/index.ts'
import { RAFT_SETTINGS_DEFAULT } from '../../../src/store/index.ts'
import { systemClock, systemRandom } from '../../../src/system/adapters.ts'
import { createMemoryHub, openMemoryTransport } from '../../../src/transport/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { withVirtualTime } from '../../support/clocks/virtual-time.ts'
import { TEST_SEED } from '../../support/seed.ts'

const STORES = ['s1', 's2', 's3']
const TYPES = ['range_deleted', 'queue_purged']
const world = { clock: systemClock, random: systemRandom, logger: silentLogger }

class Cluster {
  readonly hub = createMemoryHub({ clock: systemClock })
  readonly nodes = new Map<string, Node>()
  readonly files = new Map<string, string>()
  readonly emitted: EventRecord[] = []
  readonly events = { wants: () => false, emit: (event: EventRecord) => void this.emitted.push(event) }
  readonly recorders = new Map<string, (events: EventView[]) => void>()
  isDiskFull = false

  async start(id: string): Promise<void> {
    const write = async (text: string): Promise<void> => {
      if (this.isDiskFull) throw new Error('ENOSPC')
      this.files.set(id, text)
    }
    const node = await composeNode(
      {
        ...world,
        id,
        address: '',
        labels: {},
        overlayBytes: 1 << 20,
        bootstrap: { stores: STORES, replicas: 3, shards: 6 },
        raft: RAFT_SETTINGS_DEFAULT,
        events: this.events,
        followChanges: (record) => this.recorders.set(id, record),
        openTransport: async (incarnation) =>
          openMemoryTransport(this.hub, { clusterId: 'audit', address: id, incarnation, ...world }),
      },
      {
        incarnation: id,
        openLog: () => new MemoryLog((run) => systemClock.soon(run)),
        engine: { kind: 'memory', disk: new MemoryDisk() },
        formatMark: new MemoryFormatMark(),
        audit: { read: () => this.files.get(id), write },
        release: async () => {},
      },
    )
    this.nodes.set(id, node)
  }

  node(id = 's1'): Node {
    return this.nodes.get(id) ?? assert.fail(id)
  }

  get db(): RouterClient {
    return new RouterClient(this.node().router, async () => {})
  }

  /** Writes one key to each shard. */
  async fill(): Promise<void> {
    for (const { start } of this.node().store.map.map.shards)
      await this.db.put(Buffer.from(`${start}\x01`, 'latin1'), 'v')
  }

  async records(id = 's1'): Promise<EventView['data'][]> {
    const query = { types: TYPES, stores: [], sinceMs: 0, limit: 100 }
    const listing = await this.node(id).router.admin.queryDiagnostics(id, 'audit', query)
    return (listing as { records: EventView[] }).records.map(({ data }) => data)
  }

  /** The ids of the cluster changes in a store's file. */
  savedChanges(id: string): string[] {
    const { changes = [] }: { changes?: EventView[] } = JSON.parse(this.files.get(id) ?? '{}')
    return changes.map((change) => change.id)
  }

  history(type: string): EventView[] {
    return this.emittedData(type)
      .map(
        (data, i): EventView => ({ id: `e${i}`, ts: String(data.startedAt), level: 'info', store: 's1', type, data }),
      )
      .reverse()
  }

  emittedData(type: string): EventView['data'][] {
    return this.emitted.filter((event) => event.type === type).map(({ data }) => data as EventView['data'])
  }
}

function testCluster(name: string, body: (cluster: Cluster) => Promise<void>): void {
  test(name, () =>
    withVirtualTime(TEST_SEED, async () => {
      const cluster = new Cluster()
      await Promise.all(STORES.map((id) => cluster.start(id)))
      await poll('the cluster is ready', 10_000, () => STORES.every((id) => cluster.node(id).notReady().length === 0))
      await cluster.fill()
      await body(cluster)
    }),
  )
}

testCluster('a delete across stores is one event, dated before its first effect', async (cluster) => {
  await cluster.db.deleteRange({ prefix: 'empty/' })
  const { router, store } = cluster.node()
  const calledMs = Date.now()
  const { next } = await router.deleteRange('\0', undefined, { shouldContinue: () => false })
  const firstEffectMs = Date.now()
  await sleep(500)
  await router.deleteRange('\0', undefined, { from: next })
  const records = await cluster.records('s2')
  assert.deepEqual(
    records.map(({ keys, start, end, approximate }) => [keys, start, end, approximate]),
    [[6, '%00', undefined, undefined]],
  )
  const startedMs = Date.parse(String(records[0]?.startedAt))
  assert.ok(startedMs >= calledMs - 1 && startedMs < firstEffectMs)
  await sleep(11_000)
  const shares = cluster.emittedData('deletion_recorded')
  assert.equal(
    shares.reduce((sum, { atLeast }) => sum + Number(atLeast), 0),
    6,
  )
  for (const share of shares) assert.deepEqual(Object.keys(share), ['kind', 'startedAt', 'atLeast', 'address'])
  assert.ok(new Set(Object.values(store.map.leaders)).size > 1)
  assert.equal(await cluster.db.count({}), 0)
})

testCluster('a full disk only delays saving, and a record outlives the stores that made it', async (cluster) => {
  cluster.isDiskFull = true
  assert.equal(await cluster.db.deleteRange({ start: '\0' }), 6)
  await sleep(12_000)
  assert.equal(cluster.emittedData('event_output_failed').length, 3)
  cluster.isDiskFull = false
  await sleep(2_000)
  assert.equal(cluster.files.size, 3)
  await cluster.start('s4')
  await poll('the new store has a copy', 30_000, () => cluster.files.has('s4'))
  for (const node of cluster.nodes.values()) await node.close()
  await cluster.start('s4')
  assert.deepEqual(
    (await cluster.records('s4')).map(({ keys }) => keys),
    [6],
  )
})

testCluster('a delete with an unknown outcome is recorded without a quorum', async (cluster) => {
  const { id } = cluster.node().store.map.map.shards[0] ?? assert.fail()
  const leader = cluster.node().store.replicas.get(id)?.leaderStore
  for (const other of STORES) if (other !== leader) cluster.node(other).store.loop.stop()
  const deleting = cluster.node(leader).router.deleteRange('\0', '\x02', { timeoutMs: 2_000 })
  await sleep(1_050)
  assert.equal(cluster.files.size, 3, 'the record must be copied before the outcome is known')
  await assert.rejects(deleting, { outcome: 'unknown' })
  await sleep(1_000)
  assert.deepEqual(
    (await cluster.records(leader)).map(({ keys, atLeast }) => [keys, atLeast]),
    [[undefined, 0]],
  )
})

testCluster('slices that do not name their caller form one approximate record', async (cluster) => {
  const transport = openMemoryTransport(cluster.hub, { clusterId: 'audit', address: 'old', incarnation: '', ...world })
  const { store } = cluster.node()
  for (const { id, start, end, epoch } of store.map.map.shards) {
    const command = encodeKvCommand({ kind: 'delete-range', rangeEpoch: epoch.range, start, end, keysMax: 10 })
    const request = { kind: 'write', shard: id, rangeEpoch: epoch.range, command } as const
    await new Promise((resolve) => {
      callStore(transport, store.replicas.get(id)?.leaderStore ?? '', request, 1_000, resolve)
      transport.flush()
    })
  }
  assert.deepEqual(
    (await cluster.records()).map(({ keys, start, end, approximate, address }) => [
      keys,
      start,
      end,
      approximate,
      address,
    ]),
    [[6, '', undefined, true, 'old']],
  )
})

testCluster(
  'HTTP deletes and purges name the token, count a retry once, and are hidden from tenants',
  async (cluster) => {
    const gateway = await startGateway({
      ...world,
      listen: undefined,
      router: cluster.node().router,
      storeId: 's1',
      version: '0',
      readiness: () => ({ ready: true, reasons: [] }),
      events: cluster.events,
      history: { types: TYPES, query: async () => cluster.history('range_deleted'), follow: () => () => {} },
      tokens: (['write', 'admin'] as const).map((role) => ({
        name: role,
        role,
        digest: createHash('sha256').update(role).digest(),
        prefixes: role === 'admin' ? [] : ['t/'],
      })),
    })
    const send = (token: string, method: string, path: string, body?: object) => {
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json', 'idempotency-key': path }
      return gateway.fetch(
        new Request(`http://localhost${path}`, { method, headers, body: body ? JSON.stringify(body) : null }),
      )
    }
    await cluster.db.put('t/a/1', 'v')
    await send('write', 'POST', '/queues/push', { queue: 't/q', value: 'job' })
    for (let attempt = 0; attempt < 2; attempt++) {
      assert.deepEqual(await (await send('write', 'DELETE', '/kv?prefix=t/a/')).json(), { deleted: 1 })
      await sleep(10)
      assert.equal((await send('write', 'POST', '/queues/purge', { queue: 't/q', state: 'waiting' })).status, 200)
    }
    const { events } = (await (await send('admin', 'GET', '/events')).json()) as { events: EventView[] }
    assert.deepEqual(
      events.map(({ type, data }) => [type, data.keys ?? data.jobs, data.start, data.end, data.token, data.state]),
      [
        ['queue_purged', 1, 't/q/', 't/q0', 'write', 'waiting'],
        ['range_deleted', 1, 't/a/', 't/a0', 'write', undefined],
      ],
    )
    for (const format of ['json', 'csv', 'sse'])
      assert.equal((await send('write', 'GET', `/events?format=${format}`)).status, 403)
    assert.equal(events[0]?.data.address, 's1')
    await cluster.db.put('t/a/1', 'v')
    await cluster.db.put('t/a/2', 'v')
    await send('write', 'DELETE', '/kv?prefix=t%2Fa/')
    assert.deepEqual(
      cluster.emittedData('range_deleted').map(({ keys }) => keys),
      [1, 1, 2],
    )
    const [latest] = await cluster.records()
    const { requestId, address } = cluster.emittedData('range_deleted').at(-1) ?? assert.fail()
    assert.deepEqual([latest?.keys, latest?.requestId, latest?.address], [2, requestId, address])
  },
)

testCluster('periodic deletes start a new record every minute', async (cluster) => {
  for (let i = 0; i < 10; i++) {
    await cluster.db.put('a/1', 'v')
    await cluster.db.deleteRange({ prefix: 'a/' })
    await sleep(7_000)
  }
  assert.deepEqual(
    (await cluster.records()).map(({ keys }) => keys),
    [1, 9],
  )
  assert.equal(cluster.emittedData('deletion_recorded').length, 1)
})

testCluster('deletes that remove nothing write no file', async (cluster) => {
  for (let i = 0; i < 5; i++) {
    await cluster.db.deleteRange({ prefix: 'empty/' })
    await sleep(1_000)
  }
  assert.equal(cluster.files.size, 0)
})

testCluster('a restore is one record, whichever stores receive its reports', async (cluster) => {
  const report = async (store: string, id: string, phase: string, deleted = 0) => {
    const restore = { id, phase, deleted, elapsedMs: 0, start: 't/', end: 't0', address: 'a', requestId: id + phase }
    await cluster.node().router.admin.queryDiagnostics(store, 'audit', { restore })
    await sleep(3_000)
    return await cluster.records('s3')
  }
  const [started] = await report('s1', 'a', 'started')
  assert.deepEqual([started?.restore, started?.atLeast, started?.start, cluster.files.size], ['started', 0, 't/', 3])
  await report('s2', 'a', 'finished', 4)
  const records = await report('s1', 'b', 'finished')
  assert.deepEqual(
    records.map(({ restore, keys }) => `${restore} ${keys}`),
    ['finished 0', 'finished 4'],
  )
  assert.equal(records[1]?.startedAt, started?.startedAt)
})

function change(id: string, fields: Partial<EventView> = {}): EventView {
  return { id, ts: new Date().toISOString(), level: 'info', type: 'config_changed', store: 's1', data: {}, ...fields }
}

testCluster('a cluster change outlives its store, even one that stops at once', async (cluster) => {
  cluster.recorders.get('s1')?.([change('first', { data: { changes: 'x'.repeat(300_000) } })])
  cluster.recorders.get('s1')?.([
    change('last'),
    change('inspection', { type: 'admin_action', level: 'debug' }),
    change('transfer', { type: 'operator_finished', data: { kind: 'transfer-leader' } }),
  ])
  await cluster.node().close()
  await sleep(2_000)
  assert.deepEqual(cluster.savedChanges('s2'), ['first', 'last'])
  for (const id of ['s2', 's3']) await cluster.node(id).close()
  await cluster.start('s3')
  const query = { types: ['config_changed'], stores: [], sinceMs: 0, limit: 100 }
  const listing = await cluster.node('s3').router.admin.queryDiagnostics('s3', 'audit', query)
  assert.partialDeepStrictEqual(listing, { changes: [{ id: 'first' }, { id: 'last' }] })
})

testCluster('a storeless gateway repeats its report until a store accepts it', async (cluster) => {
  const transport = openMemoryTransport(cluster.hub, { clusterId: 'audit', address: 'g', incarnation: '', ...world })
  transport.start({ onItems: () => {}, onRequest: () => {}, onState: () => {} })
  const router = createRouter({
    ...world,
    transport,
    addAdmin: featureAdmin,
    anyStore: () => 's1',
    close: async () => {},
  })
  const reporter = new ChangeReporter(router, systemClock, silentLogger)
  cluster.hub.partition(['g'], STORES)
  reporter.report([change('delayed')])
  await sleep(5_000)
  assert.deepEqual(cluster.savedChanges('s2'), [])
  cluster.hub.heal()
  await sleep(5_000)
  assert.deepEqual(cluster.savedChanges('s2'), ['delayed'])
  reporter.report([change('running')])
  reporter.report([change('queued')])
  await reporter.close()
  await router.close()
  await sleep(2_000)
  assert.deepEqual(cluster.savedChanges('s2'), ['delayed', 'running', 'queued'])
})
