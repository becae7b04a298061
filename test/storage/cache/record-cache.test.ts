/** The record cache alone: its memory, its eviction policy, and a seeded model of its contents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { hashOfKey, KeyMap, SeededRandom } from '../../../src/base/index.ts'
import { defaultCacheBytes, RecordCache } from '../../../src/storage/cache/record-cache.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'

const KiB = 1024
const MiB = 1024 * KiB

const keysOf = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`)

/** Reads the keys as the data store does, and returns the share of hits. */
function read(cache: RecordCache, keys: readonly string[], recordBytes = 100): number {
  const record = new Uint8Array(recordBytes)
  let hits = 0
  for (const key of keys) {
    if (cache.get(key, true) === undefined) cache.offer(cache.version, key, record)
    else hits++
  }
  return hits / keys.length
}

test('the default is a quarter of the memory budget, up to 512 MiB', () => {
  assert.deepEqual([32 * MiB, 1024 * MiB, 4096 * MiB].map(defaultCacheBytes), [8 * MiB, 256 * MiB, 512 * MiB])
})

test('a size of 0 disables the cache', () => {
  const cache = new RecordCache(0)
  assert.deepEqual([read(cache, ['a', 'a', 'a'], 0), cache.bytes], [0, 0])
})

test('reading many keys once does not displace the working set', () => {
  const cache = new RecordCache(MiB)
  const hot = keysOf('hot', 3_000)
  read(cache, hot)
  read(cache, keysOf('cold', 100_000))
  assert.ok(read(cache, hot) > 0.99)
})

test('keys that are read constantly survive those that are read twice', () => {
  const cache = new RecordCache(MiB)
  const hot = keysOf('hot', 1_000)
  read(cache, hot)
  for (let round = 0; round < 30; round++) {
    assert.equal(read(cache, hot), 1)
    const passing = keysOf(`${round}/`, 1_000)
    read(cache, [...passing, ...passing])
  }
})

test('a new working set replaces the old one', () => {
  const cache = new RecordCache(MiB)
  for (const keys of [keysOf('old', 6_000), keysOf('new', 4_000)]) {
    for (let pass = 0; pass < 10; pass++) read(cache, keys)
    const hitRate = read(cache, keys)
    assert.ok(hitRate > 0.95, `a hit rate of ${hitRate}`)
  }
})

test('rewriting a few records does not make the cache grow', () => {
  const cache = new RecordCache(64 * MiB)
  const keys = keysOf('k', 100)
  read(cache, keys)
  for (let round = 0; round < 500; round++)
    cache.update(new KeyMap(keys.map((key) => [key, new Uint8Array(round % 2 === 0 ? 1_000 : 10)])))
  assert.ok(cache.bytes < MiB, `${cache.bytes} bytes`)
  assert.equal(read(cache, keys), 1)
})

test('readers share a large record, which retains no larger buffer, and a huge one is not cached', () => {
  const cache = new RecordCache(16 * MiB)
  const buffer = new Uint8Array(MiB)
  for (const length of [4 * KiB, 64 * KiB, 64 * KiB + 1]) cache.offer(0, `${length}`, buffer.subarray(0, length))
  for (const length of [4 * KiB, 64 * KiB]) {
    assert.equal(cache.get(`${length}`, true)?.buffer.byteLength, length)
    assert.equal(cache.get(`${length}`, true), cache.get(`${length}`, true))
  }
  assert.equal(cache.get(`${64 * KiB + 1}`, true), undefined)
})

test('keys with the same hash keep their own records', () => {
  const seen = new Map<number, string>()
  const random = new SeededRandom(TEST_SEED)
  const drawKey = (): string => `${random.bits()}${random.bits()}`.padStart(24)
  let key = drawKey()
  for (; !seen.has(hashOfKey(key)); key = drawKey()) seen.set(hashOfKey(key), key)
  const other = seen.get(hashOfKey(key)) as string
  const cache = new RecordCache(MiB)
  cache.offer(0, key, Uint8Array.of(1))
  assert.equal(cache.get(other, true), undefined)
  cache.offer(0, other, Uint8Array.of(2))
  cache.invalidate([key])
  assert.deepEqual([cache.get(key, true), cache.get(other, true)?.[0]], [undefined, 2])
})

test('a replaced range stays invalid after thousands of others, and records in use stay', () => {
  const cache = new RecordCache(MiB)
  read(cache, ['a', 'b'])
  cache.invalidateRange({ start: 'a', end: 'b' })
  for (let i = 0; i < 3_000; i++) {
    cache.invalidateRange({ start: 'c', end: undefined })
    if (i % 500 === 0) assert.equal(read(cache, ['b']), 1)
  }
  assert.equal(read(cache, ['a']), 0)
})

test('small records take no heap, and no more memory than the limit', () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const measure = (): { heap: number; buffers: number } => {
    // The second collection waits until the buffers of the first are freed.
    collect()
    collect()
    return { heap: getHeapStatistics().used_heap_size, buffers: process.memoryUsage().arrayBuffers }
  }
  const before = measure()
  const cache = new RecordCache(16 * MiB)
  assert.ok(measure().buffers - before.buffers < 64 * KiB, 'an empty cache takes no memory')
  for (let i = 0; i < 400_000; i++) read(cache, [`key${i}`, `key${i}`], 9)
  const after = measure()
  assert.ok(after.heap - before.heap < MiB, `${after.heap - before.heap} bytes of heap`)
  assert.ok(after.buffers - before.buffers <= 16 * MiB, `${after.buffers - before.buffers} bytes of buffers`)
  assert.ok(cache.bytes > 15 * MiB)
})

for (const cacheBytes of [2 * KiB, 64 * KiB, MiB]) {
  test(`a cache of ${cacheBytes} bytes agrees with a model of the engine (TEST_SEED=${TEST_SEED})`, () => {
    const random = new SeededRandom(TEST_SEED, `${cacheBytes}`)
    const cache = new RecordCache(cacheBytes)
    const keys = ['', ...keysOf('\xe9', cacheBytes / 200)]
    const drawKey = (): string => keys[random.below(1 + random.below(keys.length))] as string
    const engine = new Map<string, Uint8Array>()
    const reading: { version: number; key: string; record: Uint8Array }[] = []
    const held: (readonly [actual: Uint8Array, expected: Uint8Array])[] = []
    const change = (key: string): Uint8Array | null => {
      const record = Buffer.alloc(random.below(random.chance(50) ? cacheBytes / 50 : 200), `${random.bits()}`)
      if (random.chance(900)) return engine.set(key, record).get(key) as Uint8Array
      engine.delete(key)
      return null
    }
    for (const key of keys) change(key)
    for (let step = 0; step < scaled(40_000); step++) {
      const key = drawKey()
      const record = engine.get(key)
      const cached = cache.get(key, true)
      if (cached !== undefined) held.push([cached, record ?? assert.fail(`${key} is deleted, but cached`)])
      else if (record !== undefined) reading.push({ version: cache.version, key, record })
      if (random.chance(500)) for (const each of reading.splice(0)) cache.offer(each.version, each.key, each.record)
      if (random.chance(50)) cache.update(new KeyMap([key, drawKey(), drawKey()].map((each) => [each, change(each)])))
      if (random.chance(10)) {
        change(key)
        cache.invalidate([key])
      }
      if (random.chance(1)) {
        const end = `${key}5`
        for (const each of keys) if (each >= key && each < end) change(each)
        cache.invalidateRange({ start: key, end })
      }
      assert.ok(cache.bytes <= cacheBytes)
    }
    assert.ok(held.length > 1_000, `only ${held.length} hits`)
    // Comparing last also shows that no reader's bytes were reused.
    for (const [actual, expected] of held) assert.equal(Buffer.compare(actual, expected), 0)
  })
}
