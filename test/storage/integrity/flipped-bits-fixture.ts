/**
 * Reads all records of a data directory with one bit of a table flipped at a time. It is a process of its own, because
 * LevelDB can crash on a corrupt block. It prints the number of each flip before reading, and fails on a wrong value.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeSync } from 'node:fs'
import { type Compression, openDataStore } from '../../../src/storage/index.ts'
import { text } from '../../support/bytes.ts'
import { testClock } from '../../support/clocks/real-clock.ts'
import { compressionOf, flipBit } from '../../support/storage/compression.ts'
import { withCode } from '../../support/storage/data-stores.ts'

export interface FlipTask {
  readonly directory: string
  readonly setting: Compression
  readonly file: string
  readonly flips: readonly { readonly offset: number; readonly bit: number }[]
  readonly keys: readonly string[]
  readonly values: readonly string[]
}

const { directory, setting, file, flips, keys, values }: FlipTask = JSON.parse(readFileSync(0, 'utf8'))
const store = await openDataStore({
  engine: { kind: 'classic-level', directory, compression: await compressionOf(setting) },
  overlayBytes: 32 << 20,
  cacheBytes: 0,
  clock: { ...testClock, nowMs: () => 0 },
  onFatal: () => {},
})
store.setScrubRate(0)
// No check may be trusted afterwards.
await store.getMany(keys)
for (const [number, { offset, bit }] of flips.entries()) {
  writeSync(1, `${number}\n`)
  flipBit(file, offset, bit)
  const view = store.pin({ start: '', end: undefined })
  const read = await view.getMany(keys).catch((error: unknown) => assert.ok(withCode('DAMAGED')(error), String(error)))
  await view.close()
  for (const [i, value] of read?.entries() ?? []) assert.equal(text(value), values[i])
  flipBit(file, offset, bit)
}
await store.close()
