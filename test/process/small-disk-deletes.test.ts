/** Scattered deletes make a full LevelDB store writable again, without an operator. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { appendFileSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { FlotillaError, openStore } from '../../src/index.ts'
import { NO_SMALL_DISK, SmallDisk } from '../../tools/dev/chaos/small-disk.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'

const MiB = 1024 * 1024
const DISK_MIB = 400
const KEYS = 256_000
const BATCH_KEYS = 1_000

/** Tables store the common prefix once per block, so the keys take much less space than their length. */
const keyOf = (i: number): string => String(i).padStart(200, 'tenant/archive/')

test('deleting every second key of a full store lets it accept writes again', async (context) => {
  const disk = SmallDisk.mount(mkdtempSync(path.join(tmpdir(), 'flotilla-deletes-')), DISK_MIB)
  if (disk === undefined) {
    context.skip(`SKIPPED: ${NO_SMALL_DISK}`)
    return
  }
  context.after(() => disk.unmount())
  await using db = await openStore(disk.folder('data'))
  const batchOf = (first: number): string[] => Array.from({ length: BATCH_KEYS }, (_, i) => keyOf(first + i))
  const isWritable = (): Promise<boolean> =>
    db.put('probe', 'value').then(
      () => true,
      (error: unknown) =>
        error instanceof FlotillaError && error.code === 'DISK_FULL' ? false : Promise.reject(error),
    )
  for (let first = 0; first < KEYS; first += BATCH_KEYS)
    await db.batch(batchOf(first).map((key) => ({ op: 'put', key, value: randomBytes(200) })))
  // A store at its reserve first frees its log, so the disk is filled until that no longer helps.
  let fullChecks = 0
  await poll('the store to stay full', 120_000, async () => {
    if (!(await isWritable())) return ++fullChecks > 200
    fullChecks = 0
    const excessMiB = DISK_MIB * (0.9 - disk.usedPercent() / 100) + 1
    appendFileSync(disk.folder('other'), Buffer.alloc(Math.max(0, Math.floor(excessMiB * MiB))))
    return false
  })

  for (let first = 0; first < KEYS; first += BATCH_KEYS)
    await db.batch(batchOf(first).flatMap((key, i) => (i % 2 === 0 ? [{ op: 'delete' as const, key }] : [])))
  await poll('writes to be accepted', 120_000, isWritable)
  assert.deepEqual([await db.get(keyOf(1_000)), (await db.get(keyOf(1_001)))?.length], [undefined, 200])
})
