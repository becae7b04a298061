/** Snapshots and backups of a LevelDB store whose disk cannot hold the values that are overwritten or deleted. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdtempSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, FlotillaError, openStore } from '../../src/index.ts'
import { UNFINISHED } from '../../tools/backup/folders.ts'
import { NO_SMALL_DISK, SmallDisk } from '../../tools/dev/chaos/small-disk.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { run } from '../support/cli/run.ts'
import { withCluster } from '../support/process-cluster.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const DISK_MIB = 400
const KEYS = 4_000
const VALUE_BYTES = 40_000
const WRITERS = 10

function mount(context: TestContext): SmallDisk | undefined {
  const disk = SmallDisk.mount(mkdtempSync(path.join(tmpdir(), 'flotilla-views-')), DISK_MIB)
  if (disk === undefined) context.skip(`SKIPPED: ${NO_SMALL_DISK}`)
  else context.after(() => disk.unmount())
  return disk
}

/** Writes every key in scattered order, waiting while the disk is full. Each value starts with `round`. */
async function writeAll(db: Client, round: number): Promise<void> {
  const put = (key: string) =>
    db.put(key, randomBytes(VALUE_BYTES).fill(round, 0, 1)).then(
      () => true,
      (error: unknown) =>
        error instanceof FlotillaError && error.code === 'DISK_FULL' ? false : Promise.reject(error),
    )
  let next = 0
  const writer = async () => {
    while (next < KEYS) {
      const key = `large/${(next++ * 7_919) % KEYS}`
      if (!(await put(key))) await poll('writes to be accepted', 60_000, () => put(key))
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, writer))
}

function backupStarted(folder: string): Promise<unknown> {
  return poll('the backup to start', 30_000, () =>
    readdirSync(folder).some((name) => existsSync(path.join(folder, name, UNFINISHED))),
  )
}

test('overwrites at full speed beside a snapshot do not stop the store', async (context) => {
  const disk = mount(context)
  if (disk === undefined) return
  const db = await openStore(disk.folder('s1'))
  try {
    await writeAll(db, 0)
    await db.snapshot()
    await writeAll(db, 1)
    await writeAll(db, 2)
    for (let i = 0; i < KEYS; i++) assert.equal((await db.get(`large/${i}`))?.[0], 2)
  } finally {
    await db.close()
  }
})

test('a backup finishes beside a range delete that exceeds the free space', async (context) => {
  const disk = mount(context)
  if (disk === undefined) return
  const folder = temporaryDirectory(context)
  const options = { broker: ANY_BROKER, stores: 1, shards: 1, expectedErrors: [/disk_reserve_reached/] }
  await withCluster({ ...options, directoryOf: (id) => disk.folder(id) }, async (cluster) => {
    const url = `http://${cluster.address('s1')}`
    const db = await connect(url)
    context.after(() => db.close())
    await writeAll(db, 0)
    await db.put('kept', 'value')
    assert.equal((await run(['store', 'compact', 's1', '--wait', '-e', url])).exitCode, 0)
    disk.fill(0.15 * DISK_MIB * 1024 * 1024)

    const backup = run(['backup', folder, '--rate', '4MiB', '-e', url])
    await backupStarted(folder)
    await db.deleteRange({ prefix: 'large/' })
    const { exitCode, stderr } = await backup
    assert.equal(exitCode, 0, stderr)
    assert.match(stderr, /restarting the backup/)
    assert.equal((await run(['backup-verify', folder])).exitCode, 0)
    await poll('the space to return', 90_000, () => disk.usedPercent() < 60)
  })
})

/** Runs a store with 160 MB of data, beside another file that leaves this much of its disk free. */
async function withCrowdedStore(
  context: TestContext,
  engine: string,
  freeMiB: number,
  prepare: (db: Client) => Promise<unknown>,
  scenario: (db: Client, url: string, folder: string, disk: SmallDisk) => Promise<void>,
): Promise<void> {
  const disk = mount(context)
  if (disk === undefined) return
  const folder = temporaryDirectory(context)
  const options = { broker: ANY_BROKER, stores: 1, shards: 1, expectedErrors: [/disk_reserve_reached/] }
  await withCluster(
    { ...options, config: { storage: { engine } }, directoryOf: (id) => disk.folder(id) },
    async (cluster) => {
      const url = `http://${cluster.address('s1')}`
      const db = await connect(url)
      context.after(() => db.close())
      await writeAll(db, 0)
      // RocksDB's own compactions briefly fill most of the disk, which leaves no room for another.
      await poll('the engine to finish its compactions', 60_000, async () => {
        const before = disk.usedPercent()
        await sleep(1_000)
        return Math.abs(disk.usedPercent() - before) < 1
      })
      const compaction = await run(['store', 'compact', 's1', '--wait', '-e', url])
      assert.equal(compaction.exitCode, 0, compaction.stderr)
      await prepare(db)
      disk.fill(freeMiB * 1024 * 1024)
      await scenario(db, url, folder, disk)
    },
  )
}

// The new values are empty, so only the backup's old values take space. Large ones would race with the compactions.
test('a backup finishes beside overwrites on a disk that is 79% full, and no put fails', (context) =>
  withCrowdedStore(
    context,
    'classic-level',
    0.21 * DISK_MIB,
    async () => {},
    async (db, url, folder, disk) => {
      let skippedMs = 0
      const backup = run(['backup', folder, '--rate', '1MiB', '-e', url], {
        nowMs: () => performance.now() + skippedMs,
      })
      try {
        await backupStarted(folder)
        // The backup reads these last. Their 53 MiB take a quarter of the reserve, which begins at 90%.
        const keys = Array.from({ length: KEYS }, (_, i) => `large/${i}`).sort()
        await Promise.all(keys.slice(-1_400).map((key) => db.put(key, '')))
        await poll('the old values to reach the reserve', 60_000, () => disk.usedPercent() > 90)
        // The store measures its disk every second.
        for (let i = 0; i < 30; i++) await Promise.all([db.put('probe', ''), sleep(100)])
        assert.ok(disk.usedPercent() > 90)
      } finally {
        // The backup is now behind its rate, and finishes at full speed.
        skippedMs = 160_000
        await backup
      }
      const { exitCode, stderr } = await backup
      assert.deepEqual([exitCode, stderr], [0, ''])
      assert.equal((await run(['backup-verify', folder])).exitCode, 0)
    },
  ))

for (const engine of ['classic-level', 'rocksdb'])
  test(`${engine} can be backed up and exported with 15 MiB free, while keys expire`, (context) => {
    const putExpiring = (db: Client) =>
      Promise.all(Array.from({ length: 600 }, (_, i) => db.put(`ttl/${i}`, randomBytes(1_000), { ttl: 2 + (i % 30) })))
    return withCrowdedStore(context, engine, 15, putExpiring, async (db, url, folder) => {
      await poll('writes to be rejected', 30_000, () =>
        db.put('probe', '').then(
          () => false,
          () => true,
        ),
      )
      for (const command of [
        ['backup', folder, '--rate', '40MiB'],
        ['export', path.join(folder, 'keys.ndjson')],
      ]) {
        const { exitCode, stderr } = await run([...command, '-e', url])
        assert.equal(exitCode, 0, stderr)
        assert.doesNotMatch(stderr, /warning/)
      }
    })
  })
