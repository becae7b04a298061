/** LevelDB under writes that outpace its compaction. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { expiryRowKey } from '../../../../src/storage/data-keys.ts'
import { LevelKvStore } from '../../../../src/storage/engines/level/index.ts'
import { WriteThrottle } from '../../../../src/storage/engines/level/write-throttle.ts'
import { DATA_RANGE, engineKey, topKey } from '../../../../src/storage/layout.ts'
import { RangeCompactor } from '../../../../src/storage/space/range-compactor.ts'
import { testClock } from '../../../support/clocks/real-clock.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const MiB = 1024 * 1024

/** Returns how long a batch waits. `tablesAt` gives the level-0 tables after that many milliseconds. */
async function delayOf(bytes: number, tablesAt: (nowMs: number) => number): Promise<number> {
  let nowMs = 0
  const wait = async (delayMs: number) => (nowMs += delayMs)
  await new WriteThrottle(() => tablesAt(nowMs), 16 * MiB, wait).admit(bytes)
  return nowMs
}

test('a batch waits in proportion to its size and the level-0 tables beyond five', async () => {
  const delays = (bytes: number) => Promise.all([0, 5, 6, 11].map((tables) => delayOf(bytes, () => tables)))
  assert.deepEqual(await delays(16 * MiB), [0, 0, 1_000, 6_000])
  assert.deepEqual(await delays(100 * MiB), [0, 0, 1_000, 6_000])
  assert.deepEqual(await delays(4 * MiB), [0, 0, 250, 1_500])
  assert.equal(await delayOf(16 * MiB, () => 40), 6_000)
  assert.deepEqual(await delays(1_000), [0, 0, 0, 0])
})

test('the wait ends when compaction has caught up', async () => {
  assert.equal(await delayOf(16 * MiB, (nowMs) => (nowMs < 300 ? 11 : 1)), 300)
})

test('a LevelDB batch is written only when the level-0 backlog allows it', async (t) => {
  const kv = await LevelKvStore.open({ directory: temporaryDirectory(), cacheBytes: MiB, writeBufferBytes: MiB })
  t.after(() => kv.close())
  const { getProperty } = ClassicLevel.prototype
  const seen: (string | undefined)[] = []
  t.mock.method(ClassicLevel.prototype, 'getProperty', function (this: ClassicLevel, name: string) {
    assert.equal(getProperty.call(this, name), '0')
    return seen.push(this.getSync('a')) < 3 ? '11' : '0'
  })
  const batch = kv.batch()
  batch.put('a', Buffer.alloc(MiB))
  await batch.write()
  assert.deepEqual([seen, (await kv.getMany(['a']))[0]?.length], [[undefined, undefined, undefined], MiB])
})

test('the keys that end a compaction descend, and lie between the latest expiry and the end of the data', () => {
  const keys = [engineKey(expiryRowKey(2 ** 47, '\xff')), topKey(1e6), topKey(1), topKey(0), DATA_RANGE.end]
  assert.deepEqual(
    keys
      .map((key) => Buffer.from(key))
      .sort(Buffer.compare)
      .map(String),
    keys,
  )
})

test('ever lower keys are deleted while a range is compacted, and a failure of that write is fatal', async (t) => {
  const kv = await LevelKvStore.open({ directory: temporaryDirectory(), cacheBytes: MiB, writeBufferBytes: MiB })
  t.after(() => kv.close())
  const deleted: string[] = []
  let finish = (): void => {}
  t.mock.method(kv, 'compact', () => new Promise<void>((resolve) => (finish = resolve)))
  t.mock.method(kv, 'batch', () => ({
    delete: (key: string) => deleted.push(key),
    write: async () => assert.ok(deleted.length < 5),
  }))
  const fatal = new Error('fatal')
  const onWriteFailed = (): Error => {
    finish()
    return fatal
  }
  const after = (_delayMs: number, run: () => void) => testClock.after(0, run)
  const compactor = new RangeCompactor(kv, { ...testClock, after }, onWriteFailed)
  const timeout = testClock.after(5_000, () => finish())
  await assert.rejects(compactor.compact({ start: engineKey('a'), end: engineKey('b') }), fatal)
  timeout.cancel()
  assert.deepEqual(deleted.slice(2), [0, 1, 2].map(topKey))
})
