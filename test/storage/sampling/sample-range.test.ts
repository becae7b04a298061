/** The cost of sampling, for one range and for a whole store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KeyRange, ScanOptions, ScanPage } from '../../../src/storage/index.ts'
import { KeyCounts } from '../../../src/storage/sampling/key-counts.ts'
import { sampleRange } from '../../../src/storage/sampling/sample-range.ts'

const MiB = 1024 * 1024
const VALUES = Buffer.alloc(64 * 1024)
const keyOf = (i: number): string => String(i).padStart(8, '0')

/** Generates `count` records of one size, and counts the bytes read. */
class Records {
  count: number
  bytesRead = 0
  isOnDisk = true
  readonly #value: Uint8Array

  constructor(count: number, valueBytes: number) {
    this.count = count
    this.#value = VALUES.subarray(0, valueBytes)
  }

  async scan(options: ScanOptions): Promise<ScanPage> {
    const [from, to] = this.#positions(options)
    const length = Math.min(to - from, options.itemsMax, Math.floor(options.bytesMax / this.#value.length))
    this.bytesRead += length * this.#value.length
    const itemAt = (i: number) => ({ key: keyOf(options.reverse ? to - 1 - i : from + i), value: this.#value })
    return { items: Array.from({ length }, (_, i) => itemAt(i)), more: length < to - from }
  }

  async diskBytes(range: KeyRange): Promise<number> {
    const [from, to] = this.#positions(range)
    return this.isOnDisk ? (to - from) * this.#value.length : 0
  }

  async settle(): Promise<void> {
    this.isOnDisk = true
  }

  #positions({ start, end = '~' }: KeyRange): [number, number] {
    return [this.#countBelow(start), this.#countBelow(end)]
  }

  #countBelow(key: string): number {
    let low = 0
    for (let high = this.count; low < high;) {
      const middle = (low + high) >>> 1
      if (keyOf(middle) < key) low = middle + 1
      else high = middle
    }
    return low
  }
}

const ALL = { start: '', end: undefined }
const markOf = (version: number) => ({ version, sequence: 0, writtenBytes: 0, deletedBytes: 0, unflushedBytes: 0 })
const sample = (records: Records) => sampleRange(records, ALL, { sizeOf: ({ value }) => value.length })

test('a small range is counted exactly, and ten million keys are sampled', async () => {
  for (const count of [0, 1, 256, 257, 513, 1_500]) {
    const { keys, bytes, isEstimate } = await sample(new Records(count, 1_024))
    assert.deepEqual({ keys, bytes, isEstimate }, { keys: count, bytes: count * 1_024, isEstimate: false })
  }
  const records = new Records(10_000_000, 1_024)
  const { keys, isEstimate } = await sample(records)
  assert.deepEqual({ keys, isEstimate }, { keys: 10_000_000, isEstimate: true })
  assert(records.bytesRead < 8 * MiB, String(records.bytesRead))
})

test('records that are not on disk yet are read up to the budget, and otherwise written to it', async () => {
  const records = Object.assign(new Records(16_000, 1_024), { isOnDisk: false })
  assert.equal((await sample(records)).keys, 16_000)
  Object.assign(records, { count: 1_000_000, bytesRead: 0 })
  assert.equal(records.isOnDisk, false)
  const { keys, isEstimate } = await sample(records)
  assert.deepEqual({ keys, isEstimate }, { keys: 1_000_000, isEstimate: true })
  assert(records.bytesRead < 36 * MiB, String(records.bytesRead))
})

test('a range is sampled again only after it has changed', async () => {
  const records = new Records(10_000, 10_000)
  let nowMs = 0
  const counts = new KeyCounts(records, { nowMs: () => nowMs })
  const estimate = async (range: KeyRange, version: number) => {
    const { keys, growth, isCurrent } =
      (await counts.estimate(range, markOf(version), await records.diskBytes(range))) ?? assert.fail('no sample')
    return { keys: keys * growth, isCurrent }
  }
  assert.deepEqual(await estimate(ALL, 1), { keys: 10_000, isCurrent: true })
  records.bytesRead = 0
  nowMs += 1_000
  records.count = 5_000
  assert.deepEqual(await estimate(ALL, 2), { keys: 5_000, isCurrent: false })
  assert.equal(records.bytesRead, 0, 'the old sample is scaled while writes continue')
  assert.deepEqual(await estimate(ALL, 2), { keys: 5_000, isCurrent: true })
  records.bytesRead = 0
  nowMs += 86_400_000
  assert.deepEqual(await estimate(ALL, 2), { keys: 5_000, isCurrent: true })
  assert.equal(records.bytesRead, 0)
  assert.deepEqual(await estimate(ALL, 3), { keys: 5_000, isCurrent: true })
  assert.deepEqual(await estimate({ start: '', end: keyOf(2_000) }, 3), { keys: 2_000, isCurrent: true })
})

test('many changing shards share one rate, and each gets a sample', async () => {
  const shards = 100
  const records = new Records(shards * 1_000, 64 * 1_024)
  let nowMs = 0
  const counts = new KeyCounts(records, { nowMs: () => nowMs })
  const sampled = new Set<number>()
  for (; sampled.size < shards; nowMs += 5_000) {
    for (let shard = 0; shard < shards; shard++) {
      const range = { start: keyOf(shard * 1_000), end: keyOf((shard + 1) * 1_000) }
      if ((await counts.estimate(range, markOf(nowMs), await records.diskBytes(range))) !== undefined)
        sampled.add(shard)
    }
    assert(records.bytesRead < 48 * MiB + (nowMs / 1_000) * 2.2 * MiB, `${records.bytesRead} bytes after ${nowMs} ms`)
    assert(nowMs < 600_000, `${sampled.size} shards have a sample`)
  }
})
