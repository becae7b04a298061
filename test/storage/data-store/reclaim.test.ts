/** The engines return the space of deleted data without further writes. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, type TestContext, test } from 'node:test'
import { metadataRowKey } from '../../../src/storage/data-keys.ts'
import { SizeScanner } from '../../../src/storage/engines/size-scanner.ts'
import { type DataStore, DataStoreError, metadataRowsOf, type SpaceContext } from '../../../src/storage/index.ts'
import { ChecksummedKvStore } from '../../../src/storage/integrity/checksummed-kv-store.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { bytes, engines, openStore, temporaryDirectory } from './support.ts'

const MiB = 1024 * 1024
const ALL = { start: '', end: undefined }
const LEFT = { start: '', end: 'm' }
const RIGHT = { start: 'm', end: undefined }
const VALUE = randomBytes(16 * 1024)
/** One MiB of values. */
const KEYS = 64

function contextOf(ranges: readonly (typeof LEFT | typeof RIGHT)[], availableBytes = 15 * MiB): SpaceContext {
  return {
    disk: () => ({ capacityBytes: 20 * MiB, availableBytes, reserveBytes: 0, state: 'ample' }),
    ranges: () => ranges.map((range) => ({ range, version: 1 })),
    hasDamagedReplicas: () => false,
  }
}

async function write(store: DataStore, group: number, prefix: string, value: Uint8Array | undefined, step = 1) {
  for (let i = 0; i < KEYS; i += step) {
    if (value === undefined) store.delete(group, `${prefix}${i}`)
    else store.put(group, `${prefix}${i}`, value)
  }
  store.setState(group, bytes('state'))
  await store.flush()
}

function reclaimed(store: DataStore, context: SpaceContext, isDone: () => Promise<boolean>): Promise<unknown> {
  return poll('the space to return', 20_000, async () => {
    for (const { range, version } of context.ranges()) await store.scanSize(range, version, 1_000)
    store.reclaim(context)
    return await isDone()
  })
}

test('a shard with more live data than the disk has room for is compacted in slices', async (t) => {
  const store = await openStore({ kind: 'classic-level', directory: temporaryDirectory(), tableBytes: MiB })
  t.after(() => store.close())
  for (let i = 0; i < 36; i++) await write(store, 2, `a${i}/`, VALUE)
  for (let i = 0; i < 36; i++) await write(store, 2, `a${i}/`, undefined, 8)
  assert.equal(await store.compact(contextOf([LEFT], 30 * MiB)), undefined)
  assert.ok((await store.diskBytes(ALL)) < 32 * MiB)
})

test('rows that all replicas share are recounted only after many of them have changed', async (t) => {
  const store = await openStore({ kind: 'classic-level', directory: temporaryDirectory() })
  t.after(() => store.close())
  const scan = t.mock.method(SizeScanner.prototype, 'advance')
  const scansAfterWriting = async (prefix: string, step: number) => {
    await write(store, 2, prefix, VALUE.subarray(0, 4096), step)
    scan.mock.resetCalls()
    for (let survey = 0; survey < 2; survey++) await store.compact(contextOf([LEFT, RIGHT]))
    return scan.mock.callCount()
  }
  const row = metadataRowKey('a\0\x01')
  assert.ok((await scansAfterWriting(row, 1)) > 0)
  assert.equal(await scansAfterWriting('a', 1), 0)
  assert.equal(await scansAfterWriting(row, KEYS), 0)
  assert.ok((await scansAfterWriting(row, 4)) > 0)
})

test('a survey of many shards counts more of the shared rows, because it is rare', async (t) => {
  const store = await openStore({ kind: 'classic-level', directory: temporaryDirectory() })
  t.after(() => store.close())
  for (let i = 0; i < 4_500; i++) store.put(2, metadataRowKey(`a\0\x01${i}`), VALUE.subarray(0, 100))
  await write(store, 2, 'a', undefined)
  await store.compact(contextOf([LEFT, RIGHT]))
  await write(store, 2, metadataRowKey('b\0\x01'), VALUE.subarray(0, 100))
  const shards = Array.from({ length: 400 }, (_, i) => ({ start: `k${1_000 + i}`, end: `k${1_001 + i}` }))
  const scan = t.mock.method(SizeScanner.prototype, 'advance')
  store.reclaim(contextOf(shards))
  const isCounted = async () => (await scan.mock.calls.at(-1)?.result)?.isWhole
  await poll('the rows are counted', 5_000, isCounted)
  assert.ok(scan.mock.callCount() >= 4)
})

for (const engine of engines.filter(({ name }) => name === 'classic-level' || name === 'rocksdb')) {
  /** Two groups with one MiB each, in tables. */
  async function filled(t: TestContext, place = engine.place()): Promise<DataStore> {
    const store = await openStore(place)
    t.after(() => store.close().catch(() => {}))
    await write(store, 2, 'a', VALUE)
    await write(store, 3, 'x', VALUE)
    assert.equal(await store.compact(contextOf([LEFT, RIGHT])), undefined)
    assert.ok((await store.diskBytes(ALL)) > 1.9 * MiB)
    return store
  }

  describe(engine.name, () => {
    test('the space of a removed replica returns after a restart', async (t) => {
      const place = engine.place()
      const before = await filled(t, place)
      await before.destroyGroup(2, LEFT)
      await before.close()
      const store = await openStore(place)
      t.after(() => store.close())
      await reclaimed(store, contextOf([RIGHT]), async () => (await store.diskBytes(ALL)) < 1.1 * MiB)
      assert.deepEqual(await store.getMany(['a1', 'x1']), [undefined, VALUE])
    })

    test('the space of deleted keys and metadata rows returns', async (t) => {
      const store = await filled(t)
      const context = contextOf([LEFT, RIGHT])
      const row = metadataRowKey('a\0\x01')
      await write(store, 2, row, VALUE)
      await store.compact(context)
      await write(store, 2, row, undefined)
      await write(store, 3, 'x', undefined)
      const used = async () => (await store.diskBytes(ALL)) + (await store.diskBytes(metadataRowsOf(ALL)))
      await reclaimed(store, context, async () => (await used()) < 1.1 * MiB)
    })

    test('on a nearly full disk, a range is compacted although most of it is live', async (t) => {
      const store = await filled(t)
      await write(store, 2, 'a', undefined, 3)
      await reclaimed(store, contextOf([LEFT, RIGHT], 5 * MiB), async () => (await store.diskBytes(ALL)) < 1.8 * MiB)
    })

    test('a compaction that would fill the disk does not start', async (t) => {
      const store = await filled(t)
      await store.destroyGroup(2, LEFT)
      const full = contextOf([RIGHT], 2.5 * MiB)
      store.reclaim(full)
      assert.notEqual(await store.compact(full), undefined)
      assert.ok((await store.diskBytes(ALL)) > 1.9 * MiB)
      assert.equal(await store.compact(contextOf([RIGHT], 3.5 * MiB)), undefined)
      assert.ok((await store.diskBytes(ALL)) < 1.1 * MiB)
    })

    test('a damaged replica counts as live data, and does not retain a removed one', async (t) => {
      const store = await filled(t)
      const damaged = (availableMiB: number) => ({
        ...contextOf([], availableMiB * MiB),
        hasDamagedReplicas: () => true,
      })
      assert.notEqual(await store.compact(damaged(3.5)), undefined)
      await store.destroyGroup(2, LEFT)
      await reclaimed(store, damaged(3.5), async () => (await store.diskBytes(ALL)) < 1.1 * MiB)
      assert.equal(await store.compact(damaged(3.5)), undefined)
    })

    test('a corrupt table of a damaged replica is not compacted', async (t) => {
      const store = await filled(t)
      await store.destroyGroup(2, LEFT)
      t.mock.method(ChecksummedKvStore.prototype, 'iterateRaw', () => {
        throw new DataStoreError('DAMAGED', 'a block is unreadable')
      })
      assert.notEqual(await store.compact({ ...contextOf([]), hasDamagedReplicas: () => true }), undefined)
      assert.ok((await store.diskBytes(ALL)) > 1.9 * MiB)
    })

    test('damaged replicas that are too large to verify are not compacted', async (t) => {
      const store = await filled(t)
      await store.destroyGroup(2, LEFT)
      const value = new Uint8Array(16 * MiB)
      const read = t.mock.method(ChecksummedKvStore.prototype, 'iterateRaw', ({ start }: { start: string }) => ({
        next: async () => [[`${start}a`, value]],
        verify: async () => {},
        close: async () => {},
      }))
      assert.match((await store.compact({ ...contextOf([]), hasDamagedReplicas: () => true })) ?? '', /damaged/)
      assert.ok((await store.diskBytes(ALL)) > 1.9 * MiB)
      read.mock.restore()
      assert.equal(await store.compact(contextOf([RIGHT])), undefined)
    })

    test('space that a view retained during a compaction returns when it closes', async (t) => {
      const store = await filled(t)
      const view = store.pin(RIGHT)
      await store.destroyGroup(2, LEFT)
      assert.notEqual(await store.compact(contextOf([RIGHT])), undefined)
      await view.close()
      await reclaimed(store, contextOf([RIGHT]), async () => (await store.diskBytes(ALL)) < 1.1 * MiB)
    })
  })
}
