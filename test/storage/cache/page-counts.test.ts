/** Remembered counts are exact, and spare the reading of unchanged pages. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { SeededRandom } from '../../../src/base/index.ts'
import { MemoryDisk } from '../../../src/storage/engines/memory/index.ts'
import type { DataStore, KeyRange } from '../../../src/storage/index.ts'
import { bytes } from '../../support/bytes.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { openStore, runOf } from '../../support/storage/data-stores.ts'

const PAGE = { reverse: false, keysOnly: false, itemsMax: 50, bytesMax: 1 << 20 }
const VALUE = bytes('value')
const keyAt = (i: number): string => `k${String(i).padStart(5, '0')}`

function countPart(store: DataStore, range: KeyRange) {
  return store.peekCount(range) ?? store.count({ ...PAGE, ...range })
}

async function filled(t: TestContext, length: number): Promise<DataStore> {
  const store = await openStore({ kind: 'memory', disk: new MemoryDisk() }, undefined, { runKeysMin: 2 })
  t.after(() => store.close())
  for (let i = 0; i < length; i++) store.put(1, keyAt(i), VALUE)
  store.setState(1, bytes('state'))
  return store
}

test('polling a queue reads only its two ends', async (t) => {
  const store = await filled(t, 5_000)
  const recordBytes = keyAt(0).length + VALUE.length
  for (let poll = 0; poll < 200; poll++) {
    let [total, readBytes] = [0, 0]
    for (let start: string | undefined = 'k'; start !== undefined;) {
      const { count, last, bytes: read } = await countPart(store, { start, end: 'l' })
      total += count
      readBytes += read
      start = last && `${last}\0`
    }
    assert.equal(total, 5_000)
    if (poll > 0) assert(readBytes <= 3 * PAGE.itemsMax * recordBytes, `poll ${poll} read ${readBytes} bytes`)
    for (let i = 7 * poll; i < 7 * (poll + 1); i++) {
      store.delete(1, keyAt(i))
      store.put(1, keyAt(5_000 + i), VALUE)
    }
  }
})

test(`counts agree with a model while writes race with them (TEST_SEED=${TEST_SEED})`, async (t) => {
  const random = new SeededRandom(TEST_SEED)
  const keys = Array.from({ length: 600 }, (_, i) => keyAt(i))
  const store = await filled(t, keys.length)
  const model = new Set(keys)
  const toggle = (key: string): string | null => (model.delete(key) ? null : model.add(key) && 'value')
  const disturb = (): void => {
    const from = random.below(keys.length)
    const run = keys.slice(from, from + random.between(1, 3))
    const values = run.map(toggle)
    if (run.length > 1) store.writeRun(1, runOf(run, values))
    else if (values[0] === null) store.delete(1, keyAt(from))
    else store.put(1, keyAt(from), VALUE)
    store.setState(1, bytes('state'))
  }
  let remembered = 0
  for (let step = 0; step < scaled(1_000); step++) {
    const end = random.chance(700) ? undefined : keyAt(random.between(300, 600))
    for (let start: string | undefined = random.chance(700) ? '' : keyAt(random.below(300)); start !== undefined;) {
      const from: string = start
      const present = [...model]
      const counting = countPart(store, { start, end })
      if (random.chance(200)) disturb()
      const { count, last, bytes: read } = await counting
      const until = last === undefined ? (end ?? 'l') : `${last}\0`
      assert.equal(count, present.filter((key) => key >= from && key < until).length)
      assert(until <= (end ?? 'l') && (last === undefined || count > 0))
      if (read === 0 && count > 0) remembered++
      start = last === undefined || until === end ? undefined : until
    }
    if (random.chance(30)) await store.flush()
    if (random.chance(10)) {
      await store.flush()
      await store.destroyGroup(1, { start: '', end: keyAt(100) })
      for (const key of keys.slice(0, 100)) model.delete(key)
    }
  }
  assert(remembered > 100)
})
