/** Behaviour when one disk, all disks, or a disk needed for the quorum is nearly full. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type EventRecord, type EventSink, silentEvents } from '../../../src/base/index.ts'
import { FlotillaError } from '../../../src/protocol/index.ts'
import type { DiskSpace } from '../../../src/storage/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const GiB = 2 ** 30
const MiB = 2 ** 20
/** The reserve of this disk is 1 GiB. */
const CAPACITY = 100 * GiB
const AMPLE = 50 * GiB
const FULL = 900 * MiB
const EXHAUSTED = 400 * MiB

class Disks {
  readonly #free = new Map<string, number>()
  readonly events: EventRecord[] = []

  readonly options = {
    diskSpace: (store: string): DiskSpace => ({
      capacityBytes: CAPACITY,
      availableBytes: this.#free.get(store) ?? AMPLE,
    }),
    events: { ...silentEvents, emit: (event) => this.events.push(event) } satisfies EventSink,
    placement: { schedulers: [] },
  }

  set(free: number, ...stores: readonly string[]): void {
    for (const store of stores) this.#free.set(store, free)
  }
}

/** Waits until the stores have measured their disks and notified their peers. */
async function settled(cluster: TestCluster, state: string, ...stores: readonly string[]): Promise<void> {
  await poll(`${stores} to be ${state}`, WAIT_MS, () => stores.every((id) => cluster.store(id).disk.state === state))
  await new Promise((resolve) => setTimeout(resolve, 200))
}

const isDiskFull = (error: unknown): boolean =>
  error instanceof FlotillaError && error.code === 'DISK_FULL' && error.outcome === 'none'

async function refusesGrowth({ client }: TestCluster): Promise<void> {
  await assert.rejects(client.put('b', 'more'), isDiskFull)
  await assert.rejects(client.put('a1', ''), isDiskFull, 'an overwrite also takes space in the log')
  const [deleted, put] = await client.batch([
    { op: 'delete', key: 'x' },
    { op: 'put', key: 'y', value: 'more' },
  ])
  assert.equal(put?.ok === false && put.error.code, 'DISK_FULL')
  assert.equal(deleted?.ok === false && deleted.error.code, 'DISK_FULL', 'they are one entry of the log')
}

test('with all disks at their reserve, only writes that add data are rejected, until space is freed', async () => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, shards: 2 }, async (cluster) => {
    const { client, router } = cluster
    const entry = await client.put('a1', 'one')
    for (const key of ['a2', 'a3', 'a4', 'a5', 'r1', 'r2']) await client.put(key, 'value')
    disks.set(FULL, 's1', 's2', 's3')
    await settled(cluster, 'full', 's1', 's2', 's3')
    await refusesGrowth(cluster)

    assert.equal(Buffer.from((await client.get('a1')) ?? '').toString(), 'one')
    assert.equal(await client.del('a2'), true)
    assert.equal(await client.del('a1', { ifRevision: entry.revision }), true)
    const batch = await client.batch([
      { op: 'delete', key: 'a3' },
      { op: 'get', key: 'a4' },
      { op: 'delete', key: 'a4' },
    ])
    assert(batch.every(({ ok }) => ok))
    const range = await router.deleteRange('r', 's', {})
    assert.equal(range.deleted, 2)

    // Elections, transfers and splits can still write to the log.
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const leader = await cluster.leaderStore(shard.id)
    const heir = leader === 's1' ? 's2' : 's1'
    const moved = await cluster.ask(leader, { kind: 'transfer-leader', shard: shard.id, store: heir })
    assert.equal(moved.kind, 'done')
    await refusesGrowth(cluster)
    await cluster.restart(heir)
    await cluster.leader(shard.id)
    await settled(cluster, 'full', heir)
    assert.equal(await client.del('a5'), true)

    disks.set(AMPLE, 's1', 's2', 's3')
    await settled(cluster, 'ample', 's1', 's2', 's3')
    await client.put('b', 'again')
    const told = disks.events.map(({ type }) => type).filter((type) => type.startsWith('disk_'))
    assert.deepEqual([...new Set(told)].sort(), ['disk_filling', 'disk_reserve_reached', 'disk_reserve_restored'])
  })
})

test('a running compaction may use half of the reserve without blocking writes', async () => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, stores: 1, shards: 1 }, async (cluster) => {
    Object.defineProperty(cluster.store('s1').options.data, 'compactingBytes', { value: GiB })
    disks.set(FULL, 's1')
    await settled(cluster, 'filling', 's1')
    await cluster.client.put('a', 'one')
    disks.set(EXHAUSTED, 's1')
    await settled(cluster, 'exhausted', 's1')
    disks.set(FULL, 's1')
    await settled(cluster, 'full', 's1')
  })
})

test('above the reserve, writes that add data are rejected while the pending compaction lacks room', async () => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, stores: 1, shards: 1 }, async (cluster) => {
    const { client } = cluster
    const { options } = cluster.store('s1')
    let pendingBytes = 0
    options.data.pendingCompactionBytes = async () => pendingBytes
    await client.put('a', 'one')
    const { disk } = cluster.store('s1')
    await poll('a measurement', WAIT_MS, () => disk.figures !== undefined)
    assert.equal(disk.spareBytes, AMPLE - GiB / 3)

    pendingBytes = AMPLE - GiB / 4
    await settled(cluster, 'full', 's1')
    assert.ok(disk.spareBytes < 0)
    await assert.rejects(client.put('b', 'two'), isDiskFull)
    await client.del('a')
    pendingBytes = AMPLE
    await settled(cluster, 'exhausted', 's1')

    pendingBytes = 0
    await settled(cluster, 'ample', 's1')
    await client.put('b', 'two')
  })
})

test('each flush measures the disk', async () => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, stores: 1, shards: 1 }, async (cluster) => {
    await cluster.client.put('a', 'one')
    disks.set(2 * GiB, 's1')
    await cluster.ask('s1', { kind: 'upkeep', compact: undefined })
    assert.equal(cluster.store('s1').disk.figures?.availableBytes, 2 * GiB)
  })
})

test('one full store does not block writes; it remains a member and catches up later', async () => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, shards: 1 }, async (cluster) => {
    const { client } = cluster
    await client.put('a', 'one')
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const leader = await cluster.leaderStore(shard.id)
    const full = leader === 's3' ? 's2' : 's3'
    disks.set(EXHAUSTED, full)
    await settled(cluster, 'exhausted', full)
    const replica = cluster.replica(full, shard.id)
    assert(replica !== undefined)
    const { lastIndex } = replica.raft
    for (let i = 0; i < 50; i++) await client.put(`k${i}`, 'value')
    assert(replica.raft.lastIndex <= lastIndex + 1, `${full} took ${replica.raft.lastIndex - lastIndex} entries`)
    assert.equal(replica.leaderStore, leader, 'it knows its leader all the same')

    disks.set(AMPLE, full)
    await poll(`${full} to catch up`, WAIT_MS, () => replica.raft.commitIndex >= lastIndex + 50)
    await cluster.agree(shard.id)
  })
})

test('a full store still receives entries if the quorum needs it', async () => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, shards: 1 }, async (cluster) => {
    const { client } = cluster
    for (const key of ['a', 'b', 'c']) await client.put(key, 'one')
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const leader = await cluster.leaderStore(shard.id)
    const [full, other] = ['s1', 's2', 's3'].filter((id) => id !== leader)
    assert(full !== undefined && other !== undefined)
    disks.set(EXHAUSTED, full)
    await settled(cluster, 'exhausted', full)
    await client.put('d', 'two')
    cluster.crash(other)
    assert.equal(await client.del('a', { timeout: WAIT_MS }), true)
    assert.equal(Buffer.from((await client.get('d')) ?? '').toString(), 'two')
    // After a long silence the stopped store no longer counts, so the quorum depends on the full one.
    await poll('writes that grow data to be refused', 2 * WAIT_MS, () =>
      client.put('e', 'three').then(
        () => undefined,
        (error: unknown) => isDiskFull(error) || undefined,
      ),
    )
    assert.equal(await client.del('b'), true)
    await cluster.start(other)
    await poll('writes to be taken again', 2 * WAIT_MS, () =>
      client.put('e', 'three').then(
        () => true,
        () => undefined,
      ),
    )
  })
})

test('a full store catches up on deletes while writes continue', async () => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, shards: 1 }, async (cluster) => {
    const { client, router } = cluster
    for (let i = 0; i < 12; i++) await client.put(`big${i}`, new Uint8Array(200_000))
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const leader = await cluster.leaderStore(shard.id)
    const full = leader === 's3' ? 's2' : 's3'
    const replica = cluster.replica(full, shard.id)
    assert(replica !== undefined)
    // Size estimation scans 1 MiB every few seconds.
    await poll('sizes', 2 * WAIT_MS, () => replica.bytes > 2_000_000)
    disks.set(EXHAUSTED, full)
    await settled(cluster, 'exhausted', full)
    await client.put('small', 'value')
    const { lastIndex } = replica.raft
    await router.deleteRange('big', 'bih', {})
    await poll(`${full} to delete as well`, 2 * WAIT_MS, () => replica.raft.commitIndex > lastIndex)
    await poll('its replica to be small', 2 * WAIT_MS, () => replica.bytes < 500_000)
  })
})

test('a sudden loss of free space rejects no write for a compaction that still has room', async (t) => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, stores: 1 }, async (cluster) => {
    const { options, disk } = cluster.store('s1')
    // LevelDB returns an upper bound if the disk has ample room for it.
    t.mock.method(options.data, 'pendingCompactionBytes', async (free: number) => (free > 8 * GiB ? 2 * GiB : MiB))
    await poll('a measurement', WAIT_MS, () => disk.figures !== undefined)
    disks.set(2 * GiB, 's1')
    await poll('the next measurement', WAIT_MS, () => disk.figures?.availableBytes === 2 * GiB)
    await cluster.client.put('a', '')
    assert(!disks.events.some(({ type }) => type === 'disk_reserve_reached'), 'the disk was never full')
  })
})

test('a rejection above the reserve names the pending compaction, and advises a retry', async (t) => {
  const disks = new Disks()
  await TestCluster.with({ ...disks.options, stores: 1 }, async (cluster) => {
    t.mock.method(cluster.store('s1').options.data, 'pendingCompactionBytes', async () => 2 * GiB)
    disks.set(2 * GiB, 's1')
    await settled(cluster, 'exhausted', 's1')
    await assert.rejects(cluster.client.put('a', ''), { code: 'DISK_FULL', message: /pending compaction.* s1; retry/ })
    disks.set(FULL, 's1')
    await poll('a measurement', WAIT_MS, () => cluster.store('s1').disk.figures?.availableBytes === FULL)
    await assert.rejects(cluster.client.put('a', ''), { code: 'DISK_FULL', message: /s1 is nearly full/ })
  })
})
