/** Records that were read stay in memory, and are never older there than in the engine. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { KeyMap } from '../../../src/base/index.ts'
import { MemoryDisk, MemoryKvStore } from '../../../src/storage/engines/memory/index.ts'
import type { DataStore } from '../../../src/storage/index.ts'
import { ReadCache } from '../../../src/storage/overlay/read-cache.ts'
import { bytes, openStore, text } from './support.ts'

const EVERYTHING = { start: '', end: undefined }

/** With so much else that the overlay keeps none of it. */
async function flushA(store: DataStore, value: string | undefined): Promise<void> {
  if (value === undefined) store.delete(7, 'a')
  else store.put(7, 'a', bytes(value))
  for (let i = 0; i < 100; i++) store.put(7, `other ${i}`, bytes(''))
  store.setState(7, bytes('state'))
  await store.flush()
}

async function storeWithA(t: TestContext): Promise<DataStore> {
  const store = await openStore({ kind: 'memory', disk: new MemoryDisk() })
  t.after(() => store.close())
  await flushA(store, 'old')
  assert.equal(store.peek('a'), undefined)
  return store
}

const readA = async (store: DataStore): Promise<string | undefined> => text((await store.getMany(['a']))[0])

function written(key: string, record: Uint8Array | null): KeyMap<Uint8Array | null> {
  const records = new KeyMap<Uint8Array | null>()
  records.set(key, record)
  return records
}

test('where little is read, a record that was read is in memory until it is written or deleted', async (t) => {
  const store = await storeWithA(t)
  await readA(store)
  assert.equal(text(store.peek('a')), 'old')
  for (const value of ['new', undefined]) {
    await flushA(store, value)
    assert.equal(store.peek('a'), undefined)
    assert.equal(await readA(store), value)
  }
})

test('where keys are read and then written, a cached one stays in memory with its new record until it is deleted', async (t) => {
  const store = await storeWithA(t)
  const readAndWrite = async (key: string, value: string | undefined): Promise<void> => {
    await store.getMany([key])
    if (value === undefined) store.delete(7, key)
    else store.put(7, key, bytes(value))
    store.setState(7, bytes('state'))
    await store.flush()
  }
  for (const value of ['new', 'newer', undefined]) {
    await readAndWrite('a', value)
    // So many flushes that the overlay has forgotten the first of them.
    for (let i = 0; i < 20; i++) await readAndWrite(`later ${i}`, '')
    assert.equal(
      store.peek('later 0') === undefined,
      value === 'new',
      'a key is cached from its first read that finds it',
    )
    assert.equal(text(store.peek('a') ?? undefined), value)
    assert.equal(await readA(store), value)
  }
})

test('a new record is cached as a copy of its own, and only within the limits', () => {
  const cachedAfter = (bytesMax: number, lengths: readonly number[]): (number | undefined)[] => {
    const cache = new ReadCache(bytesMax)
    cache.offer(cache.version, 'a', new Uint8Array(10))
    return lengths.map((length) => {
      cache.update(written('a', new Uint8Array(100_000).subarray(0, length)), true)
      return cache.get('a')?.buffer.byteLength
    })
  }
  assert.deepEqual(cachedAfter(10_000, [9_000, 20, 9_000, 9_900, 20]), [9_000, 20, 9_000, undefined, undefined])
  assert.deepEqual(cachedAfter(1_000_000, [65_536, 65_537]), [65_536, undefined])
})

test('a read that returns after a later write was flushed leaves nothing behind', async (t) => {
  const store = await storeWithA(t)
  const { getMany } = MemoryKvStore.prototype
  async function overtaken(this: MemoryKvStore, keys: readonly string[]): ReturnType<typeof getMany> {
    const values = await getMany.call(this, keys)
    await flushA(store, 'new')
    return values
  }
  t.mock.method(MemoryKvStore.prototype, 'getMany', overtaken, { times: 1 })
  assert.equal(await readA(store), 'old')
  assert.equal(await readA(store), 'new')
})

test('nothing of a destroyed range stays, whether it was read before or meanwhile', async (t) => {
  const store = await storeWithA(t)
  await readA(store)
  const destroyed = store.destroyGroup(7, EVERYTHING)
  assert.equal(await readA(store), 'old')
  await destroyed
  assert.equal(await readA(store), undefined)
})

test('a full cache keeps what it has, until much else was asked for', () => {
  const cache = new ReadCache(10_000)
  const offer = (key: string): boolean => {
    cache.offer(cache.version, key, new Uint8Array(4_000))
    return cache.get(key) !== undefined
  }
  assert.deepEqual(['a', 'b', 'c'].map(offer), [true, true, false])
  cache.update(written('b', null), true)
  assert.deepEqual(['c', 'd', 'a'].map(offer), [true, false, true])
  for (let i = 0; i < 20; i++) offer('d')
  assert.deepEqual([cache.get('a'), offer('d')], [undefined, true])
})
