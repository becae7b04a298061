/**
 * On every engine and for any key distribution, the split key is near the middle by size and is never the first key.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import * as fc from 'fast-check'
import { keyFromText, keyToText } from '../../../shard-map/index.ts'
import { shortestSeparator } from '../../../src/base/index.ts'
import { type DataStore, MemoryDisk } from '../../../src/storage/index.ts'
import { findMiddleKey, findSplitKey } from '../../../src/store/lifecycle/middle-key.ts'
import { scaled } from '../../support/scale.ts'
import { engines, openStore } from '../../support/storage/data-stores.ts'

const RANGE = { start: 'b', end: 'y' }
const BIG_VALUES = 300
const BIG_VALUE_BYTES = 100_000

/** Returns the fraction of the range's bytes that precede the key. */
async function partBefore(store: DataStore, key: string): Promise<number> {
  const page = await store.scan({ ...RANGE, reverse: false, keysOnly: false, itemsMax: 100_000, bytesMax: 1 << 30 })
  let before = 0
  let total = 0
  for (const item of page.items) {
    if (item.key < key) before += item.key.length + item.value.length
    total += item.key.length + item.value.length
  }
  return before / total
}

/** Returns incompressible bytes. */
function noise(length: number, seed: number): Uint8Array {
  const bytes = new Uint8Array(length)
  let state = seed + 1
  for (let i = 0; i < length; i++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    bytes[i] = state >>> 24
  }
  return bytes
}

for (const engine of engines) {
  describe(`the split key on ${engine.name}`, { skip: engine.missing ?? false }, () => {
    test('is undefined for fewer than two keys, and the second of two', async (t) => {
      const store = await openStore(engine.place())
      t.after(() => store.close())
      store.put(7, 'a', noise(9, 1))
      store.put(7, 'z', noise(9, 1))
      assert.equal(await findMiddleKey(store, RANGE), undefined)
      store.put(7, 'b', noise(9, 1))
      assert.equal(await findMiddleKey(store, RANGE), undefined)
      store.put(7, 'c', noise(9_000, 1))
      assert.equal(await findMiddleKey(store, RANGE), 'c')
      assert.equal(await findMiddleKey(store, { start: 'a', end: undefined }), 'z')
    })

    test('is the nearest alternative that leaves a tenth of the bytes on each side', async (t) => {
      const store = await openStore(engine.place())
      t.after(() => store.close())
      for (let i = 0; i < 100; i++) store.put(7, `c${String(i).padStart(2, '0')}`, noise(100, i))
      const among = (...alternatives: string[]) => findSplitKey(store, RANGE, () => alternatives)
      assert.deepEqual(
        [await among('c2', 'c7'), await among('c2', 'c85'), await among('c05', 'c95')],
        ['c7', 'c2', 'c5'],
      )
    })

    test('a range larger than the scan window is narrowed first', async (t) => {
      const store = await openStore(engine.place())
      t.after(() => store.close())
      for (let i = 0; i < BIG_VALUES; i++) {
        // Long common prefixes, with three quarters of the bytes in the last tenth of the key space.
        const key = `c${'longlong'.repeat(4)}${i < BIG_VALUES / 4 ? '1' : '9'}${String(i).padStart(4, '0')}`
        store.put(7, key, noise(BIG_VALUE_BYTES, i))
        if (i % 50 === 49) {
          store.setState(7, noise(3, i))
          await store.flush()
        }
      }
      const key = await findMiddleKey(store, RANGE)
      assert(key !== undefined)
      const part = await partBefore(store, key)
      assert(part > 0.3 && part < 0.7, `${part} of the bytes come before ${key}`)
    })

    test('a much shorter key is found outside the window of the middle', async (t) => {
      const store = await openStore(engine.place())
      t.after(() => store.close())
      for (let i = 0; i < BIG_VALUES; i++)
        store.put(
          7,
          `c/${i < 0.6 * BIG_VALUES ? 'ann' : 'bob'}/${'long'.repeat(9)}/${1_000 + i}`,
          noise(BIG_VALUE_BYTES, i),
        )
      store.setState(7, noise(3, 1))
      await store.flush()
      assert.equal(await findMiddleKey(store, RANGE), 'c/b')
      assert.match((await findMiddleKey(store, RANGE, () => false)) ?? '', /^c\/ann\//, 'unless time is short')
    })
  })
}

test('the split key is the shortest one near the middle', async () => {
  const splitKeyOf = async (keys: readonly string[]): Promise<string | undefined> => {
    const store = await openStore({ kind: 'memory', disk: new MemoryDisk() })
    for (const key of keys) store.put(7, key, noise(10, 1))
    return await findMiddleKey(store, RANGE).finally(() => store.close())
  }
  const tail = 'x'.repeat(250)
  assert.equal(await splitKeyOf([`c/ann/${tail}`, `c/bob/${tail}`]), 'c/b')
  const keysOf = (owner: string, count: number): string[] =>
    Array.from({ length: count }, (_, i) => `c/${owner}/${tail}/${1_000 + i}`)
  assert.equal(await splitKeyOf([...keysOf('ann', 505), ...keysOf('bob', 495)]), 'c/b')
  assert.equal(await splitKeyOf([...keysOf('ann', 700), ...keysOf('bob', 300)]), `c/ann/${tail}/15`)
  assert.equal(await splitKeyOf([...keysOf('ann', 640), ...keysOf('bob', 360)]), 'c/b')
  assert.equal(await splitKeyOf([...keysOf('ann', 360), ...keysOf('bob', 640)]), 'c/b')
  assert.equal(await splitKeyOf([...keysOf('ann', 340), ...keysOf('bob', 660)]), `c/bob/${tail}/117`)
  assert.equal(await splitKeyOf([...keysOf('ann', 560), ...keysOf('eve', 50), ...keysOf('joe', 390)]), 'c/e')
  // Neither a small saving nor a large record justifies uneven halves.
  const short = Array.from({ length: 1_000 }, (_, i) => `c/${i < 600 ? 'ann' : 'bob'}/${1_000 + i}`)
  assert.equal(await splitKeyOf(short), 'c/ann/15')
  assert.equal(await splitKeyOf([`c/ann/${tail}/1${'x'.repeat(30)}`, `c/ann/${tail}/2`, 'd']), `c/ann/${tail}/2`)
})

test('a separator lies between its keys, is text if they are, and has no shorter alternative', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'é', 'è', '€', '₭', '😀', '😁'), maxLength: 5 })
  await fc.assert(
    fc.property(text, text, (one, other) => {
      fc.pre(one !== other)
      const [lower = '', upper = ''] = [keyFromText(one), keyFromText(other)].sort()
      const separator = shortestSeparator(lower, upper)
      assert(lower < separator && separator <= upper)
      const characters = [...(keyToText(separator) ?? assert.fail('not UTF-8'))]
      assert(keyFromText(characters.slice(0, -1).join('')) <= lower)
    }),
  )
})

test('a small range is halved to within its largest record', async () => {
  const record = fc.record({ key: fc.string({ maxLength: 6, unit: 'binary-ascii' }), bytes: fc.nat(2_000) })
  await fc.assert(
    fc.property(
      fc.uniqueArray(record, { minLength: 2, maxLength: 40, selector: ({ key }) => key }),
      async (records) => {
        const store = await openStore({ kind: 'memory', disk: new MemoryDisk() })
        try {
          for (const { key, bytes } of records) store.put(7, `m${key}`, noise(bytes, 1))
          const first = records.map(({ key }) => `m${key}`).sort()[0] ?? ''
          const key = await findMiddleKey(store, RANGE)
          assert(key !== undefined && key > first)
          const sizes = records.map((each) => 1 + each.key.length + each.bytes)
          const total = sizes.reduce((sum, bytes) => sum + bytes, 0)
          const part = await partBefore(store, key)
          assert(Math.abs(part - 0.5) <= Math.max(...sizes) / total + 1e-9, `${part} before ${key}`)
        } finally {
          await store.close()
        }
      },
    ),
    { numRuns: scaled(6) },
  )
})
