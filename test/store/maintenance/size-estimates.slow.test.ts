/** The key counts of shards and the results of `du`, on data whose first records are unlike the rest. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { fnv1a, LIMITS } from '../../../src/base/index.ts'
import { measureUsage } from '../../../src/features/usage/store.ts'
import { encodeRecord } from '../../../src/machine/kv/record.ts'
import type { DataStore } from '../../../src/storage/index.ts'
import { ChecksummedKvStore } from '../../../src/storage/integrity/checksummed-kv-store.ts'
import { KeyCounts } from '../../../src/storage/sampling/key-counts.ts'
import { findMiddleKey } from '../../../src/store/lifecycle/middle-key.ts'
import { bytes } from '../../support/bytes.ts'
import { compressionOf } from '../../support/storage/compression.ts'
import { type EngineUnderTest, engines, openStore } from '../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const RANDOM = randomBytes(1 << 20)
const ZEROS = Buffer.alloc(1 << 20)
const SHARD = { start: 't/', end: 't0' }

/** An undefined value is a deletion. */
type Write = readonly [key: string, value: Uint8Array | undefined]

function run(prefix: string, count: number, valueAt: (i: number) => Uint8Array | undefined): Write[] {
  return Array.from({ length: count }, (_, i) => [`t/${prefix}${100_000 + i}`, valueAt(i)])
}

const random = (length: number): Uint8Array => RANDOM.subarray(0, length)

const LAYOUTS: Record<string, () => Write[]> = {
  'small values before large ones': () => [
    ...run('a/', 20_000, () => random(60)),
    ...run('b/', 2_000, () => random(40_000)),
  ],
  'small values between large ones': () => [
    ...run('blob/', 3_000, () => random(12_000)),
    ...run('index/', 40_000, () => random(1)),
    ...run('photo/', 3_000, () => random(12_000)),
  ],
  'a few large values among small ones': () =>
    run('', 40_000, (i) => random(fnv1a(`${i * 7_919}`) % 101 === 0 ? 180_000 : 50)),
  'compressible values in the middle': () =>
    run('', 36_000, (i) =>
      i < 6_000 || i > 30_000 ? RANDOM.subarray(20 * i, 20 * i + 2_000) : ZEROS.subarray(0, 2_000),
    ),
  'deleted keys after live ones': () => [
    ...run('', 36_000, () => random(2_000)),
    ...run('', 36_000, () => undefined).filter((_, i) => i > 3_000 && i % 3 !== 0),
  ],
}

async function load(t: TestContext, engine: EngineUnderTest, writes: readonly Write[]): Promise<DataStore> {
  const store = await openStore(engine.place())
  t.after(() => store.close())
  await apply(store, writes)
  return store
}

async function apply(store: DataStore, writes: readonly Write[]): Promise<void> {
  for (const [i, [key, value]] of writes.entries()) {
    if (value === undefined) store.delete(1, key)
    else store.put(1, key, encodeRecord(1, value))
    if (store.overlayBytes < 4 << 20 && i < writes.length - 1) continue
    store.setState(1, bytes('state'))
    await store.flush()
  }
}

/** What `du` reports for one child of its parent prefix. */
async function usageOf(store: DataStore, changedIndex: number, child: string) {
  const usage = { keys: 0, bytes: 0 }
  const prefix = child.replace(/[^/]+\/$/, '')
  for (let start: string | undefined = SHARD.start; start !== undefined;) {
    const page = await measureUsage(store, { shard: SHARD, changedIndex }, { prefix, start, end: SHARD.end })
    for (const row of page.prefixes.filter((each) => each.prefix === child)) {
      usage.keys += row.keys
      usage.bytes += row.bytes
    }
    start = page.next
  }
  return usage
}

function assertNear(actual: Record<string, number>, expected: Record<string, number>): void {
  const isNear = Object.entries(expected).every(([name, value]) => Math.abs((actual[name] ?? 0) / value - 1) <= 0.2)
  assert(isNear, JSON.stringify({ actual, expected }))
}

for (const engine of engines.filter(({ missing, name }) => missing === undefined && name !== 'memory')) {
  test(`the size of a shard follows a load and a deletion while writes continue (${engine.name})`, async (t) => {
    const store = await load(t, engine, [])
    assert.equal((await store.scanSize(SHARD, 1, 8_000)).keys, 0)
    await apply(
      store,
      run('', 24_000, (i) => RANDOM.subarray(20 * i, 20 * i + 2_000)),
    )
    await store.scanSize(SHARD, 2, 8_000)
    await store.scanSize(SHARD, 3, 8_000)
    const { keys, bytes } = await store.scanSize(SHARD, 4, 8_000)
    assertNear({ keys, bytes }, { keys: 24_000, bytes: 48e6 })

    await apply(
      store,
      run('', 23_900, () => undefined),
    )
    for (let version = 5; version < 8; version++) await store.scanSize(SHARD, version, 8_000)
    assert.equal((await store.scanSize(SHARD, 8, 8_000)).keys, 100)
  })

  test(`the key counts of a settled shard include records that samples miss (${engine.name})`, async (t) => {
    const small = run('m/100150/', 15_000, () => random(1))
    const store = await load(t, engine, [
      ...run('a/', 1_000, () => random(30_000)),
      ...run('m/', 450, () => random(100_000)),
      ...small,
      ...run('z/', 400, () => random(100_000)),
    ])
    let size = await store.scanSize(SHARD, 1, 8_000)
    for (let scans = 1; !size.isSettled; scans++) {
      assert.ok(scans < 130)
      size = await store.scanSize(SHARD, 1, 8_000)
    }
    assert.equal(size.keys, 16_850)
    for (const [child, keys] of Object.entries({ 't/': 16_850, 't/a/': 1_000, 't/m/': 15_450, 't/z/': 400 }))
      assert.equal((await usageOf(store, 1, child)).keys, keys, child)

    // Each iterator reads about 1 MiB.
    const iterate = t.mock.method(ChecksummedKvStore.prototype, 'iterate')
    const sample = { keys: 7, bytes: 7 }
    assert.equal(await store.correctedKeys(SHARD, 1, { start: 't/m/100150/100010', end: 't/z/100300' }, sample), 15_589)
    assert.ok(iterate.mock.callCount() <= 12, `${iterate.mock.callCount()} iterators`)
    assert.equal(await store.correctedKeys({ ...SHARD, end: 't/z' }, 1, SHARD, sample), 7, 'after a split')
    assert.equal(await store.correctedKeys(SHARD, 2, SHARD, sample), 7, 'after a large deletion')

    const keysAt = async (version: number) => ({
      shard: (await store.scanSize(SHARD, version, 8_000)).keys,
      prefix: (await usageOf(store, version, 't/m/')).keys,
    })
    await apply(store, [['t/q', random(1)]])
    assertNear(await keysAt(2), { shard: 16_851, prefix: 15_450 })

    // The next count is used although the version changes at each of its steps.
    const deletions = small.slice(5_000).map(([key]): Write => [key, undefined])
    await apply(store, deletions)
    for (let version = 3; version < 130; version++) await store.scanSize(SHARD, version, 8_000)
    assertNear(await keysAt(130), { shard: 6_851, prefix: 5_450 })
  })

  test(`a partial count is exact with the longest keys, and a grown range uses its sample (${engine.name})`, async (t) => {
    const longKeys = (prefix: string, count: number): Write[] =>
      run(prefix, count, () => random(20_000)).map(([key, value]) => [key.padEnd(LIMITS.keyBytesMax, 'k'), value])
    const store = await load(t, engine, longKeys('m/', 2_000))
    for (let scans = 0; !(await store.scanSize(SHARD, 1, 8_000)).isSettled; scans++) assert.ok(scans < 130)
    const keysBelow = (end: string) => store.correctedKeys(SHARD, 1, { start: SHARD.start, end }, { keys: 7, bytes: 7 })
    for (const keys of [1, 700, 1_350, 1_999]) assert.equal(await keysBelow(`t/m/${100_000 + keys}`), keys)

    await apply(store, longKeys('a/', 2_500))
    assert.equal(await keysBelow('t/b'), 7)
  })

  for (const [name, layout] of Object.entries(LAYOUTS)) {
    test(`estimates are within 20% with ${name} (${engine.name})`, async (t) => {
      const writes = layout()
      const store = await load(t, engine, writes)
      const live = [...new Map(writes)].flatMap(([key, value]) =>
        value === undefined ? [] : key.length + value.length,
      )
      const usage = await usageOf(store, 1, 't/')
      const shardKeys = (await store.scanSize(SHARD, 1, 8_000)).keys
      assertNear(
        { ...usage, shardKeys },
        { keys: live.length, bytes: live.reduce((sum, size) => sum + size), shardKeys: live.length },
      )
    })
  }
}

for (const [name, valueAt] of Object.entries({
  'compresses a hundredfold': () => ZEROS.subarray(0, 2_000),
  'does not compress': (i: number) => RANDOM.subarray(40 * i, 40 * i + 2_000),
})) {
  test(`sizes and split keys are uncompressed for data that ${name}`, async (t) => {
    const engine = {
      kind: 'classic-level',
      directory: temporaryDirectory(),
      compression: await compressionOf('snappy'),
    } as const
    let store = await openStore(engine)
    t.after(() => store.close())
    await apply(store, [...run('a/', 24_000, valueAt), ...run('b/', 2_000, () => randomBytes(2_000))])
    const expected = { keys: 26_000, bytes: 52e6 }
    const { keys, bytes } = await store.scanSize(SHARD, 1, 200)
    assertNear({ keys, bytes }, expected)
    assertNear(await usageOf(store, 1, 't/'), expected)
    assertNear(
      { keysBefore: Number((await findMiddleKey(store, SHARD))?.padEnd('t/a/100000'.length, '0').slice(-5)) },
      { keysBefore: 13_000 },
    )

    await apply(store, [['u', random(1)]])
    store = await store.close().then(() => openStore(engine))
    // The sampler's rate is used up by other shards.
    t.mock.method(KeyCounts.prototype, 'estimate', async () => undefined)
    assertNear({ bytes: (await store.scanSize(SHARD, 1, 200)).bytes }, { bytes: expected.bytes })
  })
}

test('a growing shard is not overestimated when sampled records leave the memtable', async (t) => {
  const store = await openStore({ kind: 'classic-level', directory: temporaryDirectory() })
  t.after(() => store.close())
  await store.scanSize(SHARD, 0, 8_000)
  // Other shards fill most of the first memtable.
  await apply(
    store,
    run('', 1_200, () => random(4_000)),
  )
  await apply(
    store,
    Array.from({ length: 3_200 }, (_, i) => [`u/${i}`, random(4_000)]),
  )
  for (let step = 1; step <= 24; step++) {
    await apply(
      store,
      run(`${step}/`, 500, () => random(4_000)),
    )
    if (step < 7) continue
    const keys = 1_200 + 500 * step
    const size = await store.scanSize(SHARD, step, 200)
    assert.ok(size.keys <= 1.2 * keys && size.bytes <= 1.2 * 4_000 * keys, JSON.stringify({ keys, size }))
  }
})

test('a signal interrupts the sampling of a shard, and the next estimate is complete', async (t) => {
  const engine = engines.find(({ name }) => name === 'classic-level') ?? assert.fail('LevelDB is missing')
  const store = await load(
    t,
    engine,
    run('', 6_000, () => random(2_000)),
  )
  await assert.rejects(store.scanSize(SHARD, 1, 200, AbortSignal.abort('stopping')), (error) => error === 'stopping')
  assertNear({ keys: (await store.scanSize(SHARD, 1, 200)).keys }, { keys: 6_000 })
})
