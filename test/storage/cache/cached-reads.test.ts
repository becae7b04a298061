/** The record cache in the data store: what fills it, and each way in which the engine changes below it. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MemoryDisk, MemoryKvStore } from '../../../src/storage/engines/memory/index.ts'
import type { DataStore, KeyRange } from '../../../src/storage/index.ts'
import { Losses } from '../../../src/storage/integrity/losses.ts'
import { engineKey } from '../../../src/storage/layout.ts'
import { bytes, text } from '../../support/bytes.ts'
import { openStore, runOf } from '../../support/storage/data-stores.ts'

const OF_A: KeyRange = { start: '', end: 'b' }
const OTHERS: KeyRange = { start: 'b', end: undefined }

/** Flushes so many other writes that the overlay keeps none of them. */
async function flush(store: DataStore): Promise<void> {
  for (let i = 0; i < 100; i++) store.put(8, `other ${i}`, bytes(''))
  for (const group of [7, 8]) store.setState(group, bytes('state'))
  await store.flush()
}

async function flushA(store: DataStore, value: string | undefined): Promise<void> {
  if (value === undefined) store.delete(7, 'a')
  else store.put(7, 'a', bytes(value))
  await flush(store)
}

async function storeWithA(t: TestContext, value = 'old'): Promise<DataStore> {
  const store = await openStore({ kind: 'memory', disk: new MemoryDisk() }, undefined, { runKeysMin: 1 })
  t.after(() => store.close())
  await flushA(store, value)
  assert.equal(store.peek('a'), undefined)
  return store
}

const readA = async (store: DataStore): Promise<string | undefined> => text((await store.getMany(['a']))[0])

async function install(from: DataStore, to: DataStore, group: number, range: KeyRange): Promise<void> {
  const source = from.exportSnapshot(group, range)
  const receiver = to.importSnapshot(group)
  for (let chunk = await source.next(); chunk !== undefined; chunk = await source.next()) await receiver.write(chunk)
  source.cancel()
  await receiver.install(range, await receiver.finish())
}

const CHANGES: readonly (readonly [string, string | undefined, (store: DataStore, t: TestContext) => unknown])[] = [
  ['a put', 'new', (store) => flushA(store, 'new')],
  ['a larger put', 'new'.repeat(2_000), (store) => flushA(store, 'new'.repeat(2_000))],
  ['a delete', undefined, (store) => flushA(store, undefined)],
  [
    'a range delete',
    undefined,
    (store) => {
      store.writeRun(7, runOf(['a'], [null]))
      return flush(store)
    },
  ],
  ['an installation', 'new', async (store, t) => install(await storeWithA(t, 'new'), store, 7, OF_A)],
  ['a removal', undefined, (store) => store.destroyGroup(7, OF_A)],
]

for (const [name, expected, change] of CHANGES) {
  test(`${name} replaces a cached record`, async (t) => {
    const store = await storeWithA(t)
    await readA(store)
    assert.equal(text(store.peek('a')), 'old')
    await change(store, t)
    assert.equal(await readA(store), expected)
  })

  test(`a read that ${name} overtakes is not cached`, async (t) => {
    const store = await storeWithA(t)
    const { getMany } = MemoryKvStore.prototype
    async function overtaken(this: MemoryKvStore, keys: readonly string[]): ReturnType<typeof getMany> {
      const values = await getMany.call(this, keys)
      await change(store, t)
      return values
    }
    t.mock.method(MemoryKvStore.prototype, 'getMany', overtaken, { times: 1 })
    assert.equal(await readA(store), 'old')
    assert.equal(await readA(store), expected)
  })
}

test('a record that is read during its removal does not stay', async (t) => {
  const store = await storeWithA(t)
  const destroyed = store.destroyGroup(7, OF_A)
  assert.equal(await readA(store), 'old')
  await destroyed
  assert.equal(await readA(store), undefined)
})

test('a cached record stays cached when it is overwritten', async (t) => {
  const store = await storeWithA(t)
  await readA(store)
  await flushA(store, 'new')
  assert.equal(text(store.peek('a')), 'new')
})

test('the repair of a split key removes its cached record and range', async (t) => {
  const store = await storeWithA(t)
  const started = t.mock.method(Losses.prototype, 'start', () => {})
  store.watchLosses({ lost: () => true, found() {}, finished() {} })
  await readA(store)
  const page = { ...OF_A, reverse: false, keysOnly: false, itemsMax: 9, bytesMax: 99 }
  for (let i = 0; i < 2; i++) await store.scan(page)
  assert.equal(store.peekPage(page)?.items.length, 1)
  await (started.mock.calls[0]?.this as Losses | undefined)?.repairSplitKeys([engineKey('a')])
  assert.deepEqual([store.peek('a'), store.peekPage(page)], [undefined, undefined])
})

test('scans, views and moves of other ranges leave the cache as it is', async (t) => {
  const store = await storeWithA(t)
  await readA(store)
  const before = store.cache
  const scan = { ...OTHERS, reverse: false, keysOnly: false, itemsMax: 1_000, bytesMax: 1 << 20 }
  const view = store.pin(OTHERS)
  for (const reader of [store, view]) assert.equal((await reader.scan(scan)).items.length, 100)
  await view.getMany(['other 1'])
  await view.close()
  await install(store, store, 8, OTHERS)
  await store.destroyGroup(8, OTHERS)
  assert.deepEqual(store.cache, before)
  assert.equal(text(store.peek('a')), 'old')
})

test('a lookup counts once, as a hit or a miss, unless its key has an unflushed write', async (t) => {
  const store = await storeWithA(t)
  const keys = ['a', 'absent', 'pending']
  store.put(8, 'pending', bytes(''))
  for (let request = 0; request < 3; request++) {
    for (const key of keys) store.probe(key)
    await store.getMany(keys)
    store.peek('a', 'uncounted')
  }
  assert.deepEqual([store.cache.hits, store.cache.misses], [2, 4])
})
