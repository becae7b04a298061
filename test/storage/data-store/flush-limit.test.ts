/** The size of LevelDB's flushes follows the size of the disk. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { flushBytesFor } from '../../../src/storage/index.ts'
import { openStore, temporaryDirectory } from './support.ts'

const MiB = 1024 * 1024

test('the overlay is full at 1% of the disk, between 4 MiB and its configured limit', async () => {
  const limits: number[] = []
  for (const diskMiB of [100, 800, 100_000]) {
    const flushBytes = flushBytesFor(diskMiB * MiB)
    const store = await openStore({ kind: 'classic-level', directory: temporaryDirectory(), flushBytes }, 12 * MiB)
    let puts = 0
    while (!store.overFull) store.put(2, `key${puts++}`, new Uint8Array(MiB))
    limits.push(puts)
    await store.close()
  }
  assert.deepEqual(limits, [4, 8, 12])
})
