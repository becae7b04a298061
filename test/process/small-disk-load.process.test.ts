/** A bulk load does not fill a small disk, and a store that has run out of space starts again. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { openStore } from '../../src/index.ts'
import { NO_SMALL_DISK, SmallDisk } from '../../tools/dev/chaos/small-disk.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'

const MiB = 1024 * 1024
const DISK_MIB = 400
const CALLERS = 8
const BATCH_KEYS = 50

type Store = Awaited<ReturnType<typeof openStore>>

function mountOrSkip(context: TestContext): SmallDisk | undefined {
  const disk = SmallDisk.mount(mkdtempSync(path.join(tmpdir(), 'flotilla-load-')), DISK_MIB)
  if (disk === undefined) context.skip(`SKIPPED: ${NO_SMALL_DISK}`)
  else context.after(() => disk.unmount())
  return disk
}

/** Loads 4 kB values under random keys, and retries after DISK_FULL. Returns the number of acknowledged keys. */
async function load(db: Store, isDone: (keys: number, rejections: number) => boolean): Promise<number> {
  let [keys, rejections] = [0, 0]
  const newPut = () => ({ op: 'put' as const, key: randomBytes(8).toString('hex'), value: randomBytes(4_096) })
  const call = async (): Promise<void> => {
    while (!isDone(keys, rejections)) {
      const results = await db.batch(Array.from({ length: BATCH_KEYS }, newPut))
      const errors = results.flatMap((result) => (result.ok ? [] : [result.error]))
      keys += results.length - errors.length
      for (const error of errors) if (error.code !== 'DISK_FULL') throw error
      rejections = errors.length === 0 ? 0 : rejections + 1
      if (errors.length > 0) await sleep(50)
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, call))
  return keys
}

test('a bulk load that retries after DISK_FULL fills the store without stopping it', async (context) => {
  const disk = mountOrSkip(context)
  if (disk === undefined) return
  let keys: number
  {
    await using db = await openStore(disk.folder('data'))
    keys = await load(db, (_, rejections) => rejections > 100 * CALLERS)
  }
  assert.ok(keys * 4_096 > 0.75 * DISK_MIB * MiB, `only ${keys} keys were accepted`)
  await using db = await openStore(disk.folder('data'))
  assert.equal(await db.count({}), keys)
})

test('a store starts on a disk that the output of a compaction has filled to the last byte', async (context) => {
  const disk = mountOrSkip(context)
  if (disk === undefined) return
  const directory = disk.folder('data')
  let keys: number
  {
    await using db = await openStore(directory)
    keys = await load(db, (loaded) => loaded > 50_000)
  }
  writeFileSync(path.join(directory, 'level', '999999.ldb'), Buffer.alloc(36 * MiB))
  disk.fill(0)
  assert.equal(statfsSync(directory).bavail, 0)

  await using db = await openStore(directory)
  assert.equal(await db.count({}), keys)
  await db.deleteRange({ start: '0', end: '4' })
  await poll(
    'writes to be accepted',
    120_000,
    async () => (await db.batch([{ op: 'put', key: 'a', value: '' }]))[0]?.ok,
  )
})
