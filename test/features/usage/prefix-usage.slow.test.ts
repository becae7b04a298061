import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { measureUsage } from '../../../src/features/usage/store.ts'
import { encodeRecord } from '../../../src/machine/kv/record.ts'
import type { DataStore } from '../../../src/storage/index.ts'
import { bytes } from '../../support/bytes.ts'
import { engines, openStore } from '../../support/storage/data-stores.ts'

const VALUE_BYTES = 500
const RECORD_BYTES = VALUE_BYTES + 'a/100000'.length

function fill(store: DataStore, prefix: string, from: number, to: number, randomShare: number): void {
  for (let i = from; i < to; i++) {
    const value = Buffer.concat([randomBytes(randomShare * VALUE_BYTES)], VALUE_BYTES)
    store.put(1, prefix + (100_000 + i), encodeRecord(1, value))
  }
  store.setState(1, bytes('state'))
}

async function usageOf(store: DataStore, shardEnds: readonly string[]) {
  const sums = new Map<string, { keys: number; bytes: number; isEstimate: boolean }>()
  for (let next: string | undefined = ''; next !== undefined;) {
    const start: string = next
    const page = await measureUsage(
      store,
      { shard: { start, end: shardEnds.find((end) => end > start) }, changedIndex: 1 },
      { prefix: '', start, end: undefined },
    )
    for (const row of page.prefixes) {
      const { keys = 0, bytes = 0, isEstimate = false } = sums.get(row.prefix) ?? {}
      sums.set(row.prefix, {
        keys: keys + row.keys,
        bytes: bytes + row.bytes,
        isEstimate: isEstimate || row.isEstimate,
      })
    }
    next = page.next
  }
  return sums
}

for (const engine of engines.filter(({ missing }) => missing === undefined)) {
  test(`usage estimates allow for mixed values and unflushed keys, and hide no child (${engine.name})`, async (t) => {
    const place = engine.place()
    const first = await openStore(place, 128 << 20)
    fill(first, 'a/', 0, 30_000, 1)
    fill(first, 'b/', 0, 3, 1)
    fill(first, 'c/', 0, 30_000, 0.1)
    fill(first, 'd-', 0, 15_000, 1)
    fill(first, 'd-110000/', 0, 1, 1)
    // The ends of this child say nothing about its middle.
    for (let i = 0; i < 5_200; i++)
      first.put(1, `e/${100_000 + i}`, encodeRecord(1, randomBytes(i >= 2_500 && i < 2_700 ? 100_000 : 1)))
    first.setState(1, bytes('state'))
    await first.flush()
    // Reopening writes the engine's memtable to disk.
    await first.close()
    const store = await openStore(place)
    t.after(() => store.close())
    fill(store, 'a/', 30_000, 39_000, 1)

    for (const shardEnds of [[], ['a/115000', 'c/', 'c/129000']]) {
      const sums = await usageOf(store, shardEnds)
      assert.deepEqual(sums.get('b/'), { keys: 3, bytes: 3 * RECORD_BYTES, isEstimate: false })
      assert.deepEqual(sums.get(''), { keys: 15_000, bytes: 15_000 * RECORD_BYTES, isEstimate: false })
      assert.equal(sums.get('d-110000/')?.keys, 1)
      const mixed = sums.get('e/') ?? assert.fail()
      assert(Math.abs(mixed.keys - 5_200) < 200 && Math.abs(mixed.bytes - 20e6) < 2e6, JSON.stringify(mixed))
      for (const [prefix, keys] of Object.entries({ 'a/': 39_000, 'c/': 30_000 })) {
        const sum = sums.get(prefix) ?? assert.fail(prefix)
        const errors = [sum.keys / keys - 1, sum.bytes / (keys * RECORD_BYTES) - 1]
        assert(sum.isEstimate && errors.every((error) => Math.abs(error) < 0.1), prefix + JSON.stringify(sum))
      }
    }
  })
}
