/** `splits: false` disables both kinds of automatic split. A store with the default options serves as the control. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { PLAN_SETTINGS_DEFAULT } from '../../shard-map/index.ts'
import { type Client, createCluster, openStore } from '../../src/index.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { withVirtualTime } from '../store/virtual-time.ts'
import { TEST_SEED } from '../support/seed.ts'

const WAIT_MS = 60_000
const THRESHOLD = PLAN_SETTINGS_DEFAULT.split

const dataShards = async (db: Client) => (await db.admin.shards()).filter(({ kind }) => kind === 'data')

async function exceedSplitSize(db: Client): Promise<void> {
  const value = new Uint8Array(1 << 20)
  for (let i = 0; i * value.length < 1.1 * THRESHOLD.bytes; i++) await db.put(`k${i}`, value)
}

test('openStore with splits: false does not split a large shard', async (t) => {
  const dir = mkdtempSync(path.join(tmpdir(), 'flotilla-splits-'))
  t.after(() => rmSync(dir, { recursive: true, force: true }))
  await using db = await openStore(path.join(dir, 'unsplit'), { engine: 'memory', splits: false })
  await exceedSplitSize(db)
  await poll('the size estimate reaches the threshold', WAIT_MS, async () => {
    return (await dataShards(db)).reduce((sum, { bytes }) => sum + (bytes ?? 0), 0) >= THRESHOLD.bytes
  })
  // The control starts only now, so the first store has more time than a split takes.
  await using control = await openStore(path.join(dir, 'control'), { engine: 'memory' })
  await exceedSplitSize(control)
  await poll('the control splits', WAIT_MS, async () => (await dataShards(control)).length > 1)
  assert.equal((await dataShards(db)).length, 1)
})

// A request rate requires virtual time, and therefore a store without a directory.
test('createCluster with splits: false does not split a busy shard', () =>
  withVirtualTime(TEST_SEED, async () => {
    const keys = Array.from({ length: THRESHOLD.opsPerSecond / 5 }, (_, i) => `k${i}`)
    const splitsUnderLoad = async (options: { splits?: boolean }): Promise<boolean> => {
      await using db = await createCluster({ stores: 1, shards: 1, ...options })
      // Twice the threshold, for 20 seconds.
      for (let round = 0; round < 200; round++) await Promise.all([...keys.map((key) => db.get(key)), delay(100)])
      return (await dataShards(db)).length > 1
    }
    assert.deepEqual([await splitsUnderLoad({}), await splitsUnderLoad({ splits: false })], [true, false])
  }))
