/** Cached ranges: what scans still read from the engine, and that they never show an outdated record. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { DataStoreOptions } from '../../../src/storage/data-store/open-data-store.ts'
import { MemoryDisk, MemoryKvStore } from '../../../src/storage/engines/memory/index.ts'
import { type DataStore, DataStoreError, type ScanOptions } from '../../../src/storage/index.ts'
import type { EngineIterator, EngineRange, IterateOptions } from '../../../src/storage/kv-store.ts'
import { dataKeyOf } from '../../../src/storage/layout.ts'
import { bytes } from '../../support/bytes.ts'
import { openStore, runOf } from '../../support/storage/data-stores.ts'
import { checkPage } from '../data-store/stress/checks.ts'

const PAGE = { start: 'q/', end: 'q0', keysOnly: false, itemsMax: 20, bytesMax: 1 << 20 }
const MiB = 1024 * 1024
const POSITIONS = 1_000_000

/** A queue whose head is at the origin of its scans, with a model of its records. */
class Queue {
  readonly model = new Map<string, Uint8Array>()
  /** The position at which each engine iterator began. */
  readonly iterators: number[] = []
  /** Runs before the first read of the next iterator. */
  duringScan: (() => unknown) | undefined
  readonly store: DataStore
  readonly page: ScanOptions

  constructor(t: TestContext, store: DataStore, reverse: boolean) {
    this.store = store
    this.page = { ...PAGE, reverse }
    const { iterate } = MemoryKvStore.prototype
    const opened = (range: EngineRange, iterator: EngineIterator): EngineIterator => {
      const number = Number.parseInt(dataKeyOf(reverse ? range.end : range.start).slice(2), 10)
      this.iterators.push(Number.isNaN(number) ? 0 : this.#flip(number))
      let first = this.duringScan
      this.duringScan = undefined
      const next = async (itemsMax: number): ReturnType<EngineIterator['next']> => {
        const running = first?.()
        first = undefined
        await running
        return await iterator.next(itemsMax)
      }
      return { next, verify: () => iterator.verify(), close: () => iterator.close() }
    }
    function observed(this: MemoryKvStore, range: EngineRange, options: IterateOptions): EngineIterator {
      return opened(range, iterate.call(this, range, options))
    }
    t.mock.method(MemoryKvStore.prototype, 'iterate', observed)
  }

  #flip(number: number): number {
    return this.page.reverse ? POSITIONS - 1 - number : number
  }

  keyAt(position: number): string {
    return `q/${String(this.#flip(position)).padStart(6, '0')}`
  }

  put(from: number, to = from + 1, value = 'value'): void {
    for (let position = from; position < to; position++) {
      this.store.put(1, this.keyAt(position), bytes(value.padEnd(20)))
      this.model.set(this.keyAt(position), bytes(value.padEnd(20)))
    }
  }

  delete(from: number, to = from + 1): void {
    for (let position = from; position < to; position++) {
      this.store.delete(1, this.keyAt(position))
      this.model.delete(this.keyAt(position))
    }
  }

  deleteRun(from: number, to: number): void {
    const keys = Array.from({ length: to - from }, (_, i) => this.keyAt(from + i)).sort()
    this.store.writeRun(1, runOf(keys, new Array(keys.length).fill(null)))
    for (const key of keys) this.model.delete(key)
  }

  flush(): Promise<void> {
    this.store.setState(1, bytes('state'))
    return this.store.flush()
  }

  /** Checks the first page, and returns where it began to read the engine, if it did. */
  async scan(options: Partial<ScanOptions> = {}): Promise<number | undefined> {
    const before = this.iterators.length
    await checkPage(this.store, this.model, { ...this.page, ...options })
    return this.iterators[before]
  }
}

async function open(t: TestContext, options: Partial<DataStoreOptions> = {}): Promise<DataStore> {
  const store = await openStore({ kind: 'memory', disk: new MemoryDisk() }, undefined, options)
  t.after(() => store.close())
  return store
}

/** Its positions below 1,000 are tombstones in the engine, and those up to `length` are records. */
async function queueOf(t: TestContext, reverse: boolean, length = 2_000): Promise<Queue> {
  const queue = new Queue(t, await open(t), reverse)
  queue.put(0, length)
  await queue.flush()
  queue.delete(0, 1_000)
  await queue.flush()
  return queue
}

for (const reverse of [false, true]) {
  const direction = reverse ? 'in reverse' : 'forwards'

  test(`${direction}, only the first scan crosses the tombstones`, async (t) => {
    const queue = await queueOf(t, reverse)
    assert.deepEqual([await queue.scan(), await queue.scan()], [0, undefined])
    for (let head = 1_000; head < 1_100; head += 20) {
      queue.delete(head, head + 20)
      if (head % 40 === 0) await queue.flush()
      assert.equal(await queue.scan(), head + 20)
    }
    assert.equal(await queue.scan({ itemsMax: 500 }), 1_120)
  })

  test(`${direction}, unflushed deletes and those behind an old record are skipped too`, async (t) => {
    const queue = new Queue(t, await open(t), reverse)
    queue.put(0, 2_000)
    await queue.flush()
    queue.delete(1, 1_000)
    assert.deepEqual([await queue.scan(), await queue.scan()], [0, undefined])
  })

  test(`${direction}, a short queue is served without the engine, until it grows`, async (t) => {
    const queue = await queueOf(t, reverse, 1_000)
    await queue.scan()
    queue.put(1_000, 1_005)
    await queue.flush()
    assert.equal(await queue.scan(), undefined)
    queue.put(1_005, 1_161)
    assert.equal(await queue.scan({ itemsMax: 1_000 }), 1_127)
  })

  test(`${direction}, a rare scan does not meet all deletes since the last one`, async (t) => {
    const queue = await queueOf(t, reverse, 9_000)
    await queue.scan()
    for (let head = 1_000; head < 8_000; head += 500) {
      queue.delete(head, head + 500)
      await nextTurn()
    }
    assert.ok(((await queue.scan()) ?? 8_000) > 6_900)
  })

  test(`${direction}, range deletes extend a cached range too`, async (t) => {
    for (const length of [100, 1_000]) {
      const queue = await queueOf(t, reverse, 5_000)
      await queue.scan()
      for (let head = 1_000; head < 4_000; head += length) {
        queue.deleteRun(head, head + length)
        await nextTurn()
      }
      const position = (await queue.scan()) ?? 4_000
      assert.ok(position > 3_700, `the scan continued at ${position}`)
    }
  })

  test(`${direction}, a scan of truncated values sees all unflushed writes, and leaves whole values`, async (t) => {
    const queue = await queueOf(t, reverse)
    queue.put(1_000, 1_010, 'new'.padEnd(100))
    queue.delete(1_010)
    const { items } = await queue.store.scan({ ...queue.page, headBytes: 3, bytesMax: 250 })
    assert.deepEqual(
      items.map(({ value }) => Buffer.from(value).toString()),
      [...new Array(10).fill('new'), ...new Array(10).fill('val')],
    )
    assert.equal(await queue.scan(), undefined)
  })

  test(`${direction}, puts, runs and their rollback show in a cached range`, async (t) => {
    const queue = await queueOf(t, reverse)
    await queue.scan()
    queue.put(5)
    queue.put(1_001, 1_002, 'overwritten')
    queue.store.writeRun(1, runOf([queue.keyAt(7)], ['of a run'.padEnd(20)]))
    queue.model.set(queue.keyAt(7), bytes('of a run'.padEnd(20)))
    assert.equal(await queue.scan(), undefined)
    await queue.flush()
    queue.store.put(2, queue.keyAt(9), bytes('never covered by a state record'))
    const destroyed = queue.store.destroyGroup(2, { start: 'x', end: 'y' })
    await queue.scan()
    await destroyed
  })

  test(`${direction}, writes during the first scan show in the next`, async (t) => {
    const queue = await queueOf(t, reverse)
    queue.duringScan = () => {
      queue.put(5)
      queue.put(6)
      queue.delete(1_000)
      queue.store.writeRun(1, runOf([queue.keyAt(1_001)], [null]))
      queue.model.delete(queue.keyAt(1_001))
      return queue.flush()
    }
    assert.deepEqual([await queue.scan(), await queue.scan()], [0, undefined])
  })

  test(`${direction}, a scan that too many writes overtake, or that fails, is not cached`, async (t) => {
    const queue = await queueOf(t, reverse)
    queue.duringScan = () => {
      queue.put(3_000, 3_017, 'x'.repeat(1 << 20))
      queue.put(5)
    }
    await queue.scan()
    queue.duringScan = () => Promise.reject(new DataStoreError('DAMAGED', 'a block is unreadable'))
    await assert.rejects(queue.scan(), { code: 'DAMAGED' })
    assert.deepEqual([await queue.scan(), await queue.scan()], [0, undefined])
  })

  test(`${direction}, a removal ends what was cached, also of a scan that it overtakes`, async (t) => {
    for (const when of ['before', 'during', 'across']) {
      const queue = await queueOf(t, reverse)
      const destroy = (): Promise<void> => queue.store.destroyGroup(1, queue.page)
      const destroyed = when === 'during' ? destroy() : undefined
      if (when === 'across') queue.duringScan = destroy
      await Promise.all([queue.store.scan(queue.page), destroyed])
      if (when === 'before') await destroy()
      queue.model.clear()
      await queue.scan()
    }
  })
}

test('a reversed range moves on before a flush deletes the record at which it continues', async (t) => {
  const queue = await queueOf(t, true)
  await queue.scan()
  queue.delete(1_000, 1_100)
  await queue.flush()
  await nextTurn()
  queue.delete(1_100)
  assert.equal(await queue.scan(), 1_120)
})

/** Scans `count` groups of ten positions, and returns how many of the scans read the engine. */
async function scanGroups(queue: Queue, from: number, count: number): Promise<number> {
  const before = queue.iterators.length
  for (let i = from; i < from + count; i++)
    await queue.store.scan({ ...queue.page, start: queue.keyAt(10 * i), end: queue.keyAt(10 * i + 10) })
  return queue.iterators.length - before
}

/** Repeats `scanGroups` until the doorkeeper has admitted all of them. */
async function cacheGroups(queue: Queue, from: number, count: number): Promise<void> {
  for (let pass = 0; (await scanGroups(queue, from, count)) > 0; pass++) assert.ok(pass < 20)
}

test('a scan that crosses few tombstones is cached when it is repeated', async (t) => {
  const queue = await queueOf(t, false)
  const scan = (): Promise<number | undefined> => queue.scan({ start: queue.keyAt(1_495) })
  assert.deepEqual([await scan(), await scan(), await scan()], [1_495, 1_495, undefined])
  queue.put(1_500, 1_501, 'overwritten')
  assert.equal(await scan(), undefined)
})

test('consecutive pages stay cached together', async (t) => {
  const queue = await queueOf(t, false)
  const starts = [queue.keyAt(1_100), `${queue.keyAt(1_119)}\0`, `${queue.keyAt(1_139)}\0`]
  for (let pass = 0; pass < 4; pass++) for (const start of starts) await queue.scan({ start })
  for (const start of starts) assert.equal(await queue.scan({ start }), undefined)
})

test('without a share of the limit, only scans over tombstones are cached', async (t) => {
  const queue = new Queue(t, await open(t, { cacheBytes: 0 }), false)
  queue.put(0, 2_000)
  queue.delete(0, 1_000)
  for (let pass = 0; pass < 3; pass++) assert.equal(await scanGroups(queue, 150, 1), 1)
  assert.deepEqual([await queue.scan(), await queue.scan(), queue.store.cache.bytes], [0, undefined, 0])
})

test('a long scan adds nothing to the cache, and neither does a repeated one with large pages', async (t) => {
  const queue = new Queue(t, await open(t), false)
  queue.put(0, 5_000)
  await cacheGroups(queue, 0, 1)
  const { bytes } = queue.store.cache
  for (const itemsMax of [50, 1_000, 1_000, 1_000])
    for (let next: ScanOptions | undefined = { ...queue.page, start: queue.keyAt(itemsMax + 7), itemsMax }; next;)
      next = await checkPage(queue.store, queue.model, next)
  assert.deepEqual([queue.store.cache.bytes, await scanGroups(queue, 0, 1)], [bytes, 0])
})

for (const reverse of [false, true])
  test(`each repetition of a long ${reverse ? 'reverse' : 'forward'} scan caches one more page`, async (t) => {
    const queue = new Queue(t, await open(t), reverse)
    queue.put(0, 1_000)
    const misses: number[] = []
    for (let pass = 0; pass < 4; pass++) {
      const before = queue.iterators.length
      for (let next: ScanOptions | undefined = queue.page; next;) next = await checkPage(queue.store, queue.model, next)
      misses.push(queue.iterators.length - before)
    }
    assert.deepEqual(misses, [50, 50, 49, 48])
  })

test('a repeated scan that starts right after a key is cached', async (t) => {
  const queue = await queueOf(t, false)
  const scan = (): Promise<number | undefined> => queue.scan({ start: `${queue.keyAt(1_200)}\0` })
  assert.deepEqual([await scan(), await scan(), await scan()], [1_200, 1_200, undefined])
})

test('a range that is only written is given up', async (t) => {
  const queue = new Queue(t, await open(t), false)
  await cacheGroups(queue, 0, 2)
  for (let i = 0; i < 300; i++) {
    queue.put(9, 11)
    await scanGroups(queue, 0, 1)
  }
  assert.deepEqual([await scanGroups(queue, 0, 1), await scanGroups(queue, 1, 1)], [0, 1])
})

test('only a small page is copied without a reservation', async (t) => {
  const queue = await queueOf(t, false)
  await queue.scan()
  assert.equal(queue.store.peekPage(queue.page)?.items.length, 20)
  queue.put(1_000, 1_020, 'x'.repeat(4_000))
  assert.deepEqual([queue.store.peekPage(queue.page), await queue.scan()], [undefined, undefined])
  queue.put(1_000, 1_001, 'x'.repeat(100_000))
  assert.equal(queue.store.peekPage({ ...queue.page, itemsMax: 1, keysOnly: true }), undefined)
})

test('ranges and records share the limit, and ranges in use or over tombstones outlast the others', async (t) => {
  const queue = new Queue(t, await open(t, { cacheBytes: 8 * MiB }), false)
  queue.put(0, 1_000)
  queue.put(1_000, 1_100)
  queue.put(1_100, 5_000, 'x'.repeat(2_500))
  await queue.flush()
  queue.delete(0, 1_000)
  await queue.flush()
  await queue.scan()
  await queue.store.getMany([...queue.model.keys()])
  assert.ok(queue.store.cache.bytes > 7 * MiB)
  for (let group = 111; group < 500; group += 2) {
    await cacheGroups(queue, group, 1)
    assert.ok(queue.store.cache.bytes <= 8 * MiB)
    assert.equal(await scanGroups(queue, 111, 1), 0)
  }
  assert.deepEqual(
    [await queue.scan(), await scanGroups(queue, 499, 1), await scanGroups(queue, 113, 1)],
    [undefined, 0, 1],
  )
})
