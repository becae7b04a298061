/** An embedded cluster splits busy shards if that is enabled and can help. Virtual time makes the request rate exact. */
// Runs in a process of its own: virtual time would affect the timers of other embedded stores.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createEvents } from '../../../src/diagnostics/index.ts'
// Virtual time cannot wait for the files that `createCluster` loads on first use.
import { startCluster } from '../../../src/embed/in-process/in-process-cluster.ts'
import { withVirtualTime } from '../../support/clocks/virtual-time.ts'
import { TEST_SEED } from '../../support/seed.ts'

const KEYS = Array.from({ length: 1_000 }, (_, i) => `key ${i}`)
/** Twice the default split threshold, for 15 seconds. */
const ROUND_MS = 250
const ROUNDS = 60

async function splitsUnderLoad(options: { splits?: boolean; stores?: number }): Promise<boolean> {
  let hasSplit = false
  const write = (): void => {
    hasSplit = true
  }
  await withVirtualTime(TEST_SEED, async () => {
    const events = createEvents({
      source: 'test',
      outputs: [{ output: { name: 'seen', write }, types: ['split_applied'] }],
    })
    const db = await startCluster({ stores: 3, replicas: 1, shards: 1, events, ...options })
    try {
      for (let round = 0; round < ROUNDS && !hasSplit; round++) {
        await Promise.all([...KEYS.map((key) => db.get(key)), new Promise((resolve) => setTimeout(resolve, ROUND_MS))])
      }
    } finally {
      await db.close()
      await events.close()
    }
  })
  return hasSplit
}

test('a busy shard splits, except with `splits: false` or on a single store', async () => {
  assert.equal(await splitsUnderLoad({}), true)
  assert.equal(await splitsUnderLoad({ splits: false }), false)
  assert.equal(await splitsUnderLoad({ stores: 1 }), false)
})
