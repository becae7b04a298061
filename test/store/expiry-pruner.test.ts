/** Pruning passes over a real data store, with time controlled by the test. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { FORMAT_TTL } from '../../src/base/index.ts'
import { MemoryDisk } from '../../src/storage/index.ts'
import { engineKey } from '../../src/storage/layout.ts'
import type { StoreContext } from '../../src/store/turn/store-context.ts'
import { ExpiryPruner } from '../../src/store/upkeep/expiry-pruner.ts'
import { countReads, describeIndex, expiring, openCountable } from '../storage/data-store/records.ts'
import { bytes } from '../storage/data-store/support.ts'

test('a pass continues past a corrupt record, and reads only overdue entries', async (t) => {
  const disk = new MemoryDisk()
  const data = await openCountable(disk)
  const low = t.mock.fn(() => 60_000)
  const pruner = new ExpiryPruner({
    options: { data },
    time: { low },
    formats: { inUse: FORMAT_TTL },
  } as unknown as StoreContext)
  let nowMs = 0
  const pass = async (): Promise<void> => {
    nowMs += 300_000
    for (let i = 0; i < 5; i++, nowMs += 500) {
      pruner.sweep(nowMs)
      await nextTurn()
    }
  }
  await pass()
  assert.equal(low.mock.callCount(), 0, 'an empty index needs no cluster time')

  data.put(7, 'corrupt', expiring(1))
  for (let dueMs = 2; dueMs < 2_500; dueMs++) data.put(7, 'a', expiring(dueMs))
  for (const dueMs of [59_000, 90_000]) data.put(7, 'a', expiring(dueMs))
  data.setState(7, bytes('state'))
  await data.flush()
  disk.corrupt(engineKey('corrupt'), bytes('?'))
  await pass()
  assert.deepEqual((await describeIndex(data)).slice(-3), ['a@1024', 'a@59000', 'a@90000'])

  disk.corrupt(engineKey('corrupt'), null)
  await pass()
  assert.deepEqual(await describeIndex(data), ['a@59000', 'a@90000'])
  const reads = countReads(t)
  await pass()
  assert.equal(reads.records, 2, 'one entry, and one of read-ahead')
})
