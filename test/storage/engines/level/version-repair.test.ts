/** The repair of keys whose versions LevelDB has misplaced, on tables that are arranged by manual compactions. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { LevelKvStore, markChecked, repairVersions } from '../../../../src/storage/engines/level/index.ts'
import { Manifest } from '../../../../src/storage/engines/level/manifest.ts'
import { encodeRecord, readRecords } from '../../../../src/storage/engines/level/record-file.ts'
import { bytes, text } from '../../../support/bytes.ts'
import { compressionOf } from '../../../support/storage/compression.ts'
import { openStore, withCode } from '../../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const MiB = 1024 * 1024
const SMALL = { compression: false, maxFileSize: MiB, blockSize: 1024 }
/** Long enough that its first version ends a table, and with characters that take two bytes on disk. */
const KEY = 'k\xff'.repeat(1_000)
/** Spans several blocks of the write-ahead log. */
const NEW = 'new'.repeat(30_000)

async function using<T>(directory: string, run: (db: ClassicLevel) => Promise<T>): Promise<T> {
  const db = new ClassicLevel(directory, SMALL)
  await db.open()
  return await run(db).finally(() => db.close())
}

async function writeTable(db: ClassicLevel, changes: Record<string, string | undefined>): Promise<void> {
  for (const [key, value] of Object.entries(changes)) await (value === undefined ? db.del(key) : db.put(key, value))
  await db.compactRange('0', '0')
}

/** Leaves the newer version at the end of one table of level 1, and the older at the start of the next. */
async function split(db: ClassicLevel, newer: string | undefined): Promise<void> {
  // Each half overlaps another table of level 2, so that no compaction is expanded to take both.
  for (const key of ['a', 'y']) await writeTable(db, { [key]: '' })
  await writeTable(db, { a: 'a'.repeat(MiB - 1_000), [KEY]: 'old', z: '' })
  // While it is open, compactions also keep the tombstone.
  db.snapshot()
  await writeTable(db, { [KEY]: newer, z: '' })
  await db.compactRange('z', 'z')
}

/** Moves the newer version to level 2. */
const sink = (db: ClassicLevel): Promise<void> => db.compactRange('a', 'a')

/** Leaves the older version in the middle of a table, above the newer. */
async function bury(db: ClassicLevel, newer: string | undefined): Promise<void> {
  await split(db, newer)
  await sink(db)
  await writeTable(db, { j: '', z: '' })
  await db.compactRange('z', 'z')
  assert.equal(await db.get(KEY), 'old')
}

async function assertValue(directory: string, expected: string | undefined): Promise<void> {
  await using(directory, async (db) => {
    assert.equal(await db.get(KEY), expected)
    await sink(db)
    assert.equal(await db.get(KEY), expected)
    await db.compactRange('a', 'z')
    assert.equal(await db.get(KEY), expected)
  })
}

for (const [kind, newer] of [
  ['value', NEW],
  ['tombstone', undefined],
] as const) {
  for (const [place, arrange] of [
    ['beside', split],
    ['below', bury],
  ] as const) {
    test(`a ${kind} that lies ${place} an older version is repaired once`, async () => {
      const directory = temporaryDirectory()
      await using(directory, (db) => arrange(db, newer))
      assert.equal(await repairVersions(directory), 1)
      await using(directory, async () => {})
      assert.equal(await repairVersions(directory), 0)
      await assertValue(directory, newer)
    })
  }
}

test('a repair does not override a later write in the write-ahead log', async () => {
  const directory = temporaryDirectory()
  await using(directory, (db) => bury(db, NEW).then(() => db.put(KEY, 'latest')))
  assert.equal(await repairVersions(directory), 1)
  await assertValue(directory, 'latest')
})

test('a start that was interrupted after its repair does not log the version twice', async () => {
  const directory = temporaryDirectory()
  await using(directory, (db) => bury(db, NEW).then(() => db.put('b', '')))
  const log = path.join(directory, readdirSync(directory).find((name) => name.endsWith('.log')) ?? '')
  await repairVersions(directory)
  const { size } = statSync(log)
  assert.equal(await repairVersions(directory), 1)
  assert.equal(statSync(log).size, size)
  await assertValue(directory, NEW)
})

test('a repair copies nothing from a corrupt block', async () => {
  const directory = temporaryDirectory()
  await using(directory, (db) => bury(db, NEW))
  for (const name of readdirSync(directory)) {
    const file = path.join(directory, name)
    writeFileSync(file, readFileSync(file, 'latin1').replace('newnew', 'newbad'), 'latin1')
  }
  await assert.rejects(repairVersions(directory), withCode('DAMAGED'))
})

test('a checked directory is read again only after another release has opened it, or a key was split', async () => {
  const directory = temporaryDirectory()
  await using(directory, (db) => split(db, NEW))
  await using(directory, () => markChecked(directory))
  assert.equal(await repairVersions(directory), 0)
  await using(directory, async () => {})
  assert.equal(await repairVersions(directory), 1)

  const crashed = temporaryDirectory()
  await using(crashed, (db) => markChecked(crashed).then(() => bury(db, NEW)))
  assert.equal(await repairVersions(crashed), 1)
})

test('rewriting a key restores its newest version, and never overrides a concurrent write', async (t) => {
  const directory = temporaryDirectory()
  await using(directory, (db) => bury(db, undefined))
  const kv = await LevelKvStore.open({ directory, cacheBytes: MiB, writeBufferBytes: MiB })
  t.after(() => kv.close())
  const rewrite = (): Promise<void> => kv.rewrite(KEY, (error) => error as Error)
  const read = async () => text((await kv.getMany([KEY]))[0])
  assert.equal(await read(), 'old')
  await rewrite()
  assert.equal(await read(), undefined)
  for (let round = 0; round < 20; round++) {
    const batch = kv.batch()
    batch.put(KEY, bytes(String(round)))
    await Promise.all([rewrite(), batch.write(), rewrite()])
    assert.equal(await read(), String(round))
  }
})

test('a running store reports and repairs a key that is split all the same', { timeout: 60_000 }, async (t) => {
  const directory = temporaryDirectory()
  const compression = await compressionOf(undefined)
  const store = await openStore({ kind: 'classic-level', directory, tableBytes: MiB, compression })
  const intruder = new ClassicLevel(path.join(directory, 'level'), { multithreading: true })
  t.after(() => intruder.close().then(() => store.close()))
  await intruder.open()
  const snapshot = intruder.snapshot()
  const flush = async (changes: Record<string, string>): Promise<void> => {
    for (const [key, value] of Object.entries(changes)) store.put(1, key, bytes(value))
    store.setState(1, bytes('state'))
    await store.flush()
    await intruder.compactRange('~', '~')
  }
  await flush({ a: '' })
  await writeTable(intruder, { '\x10y': undefined })
  await flush({ k: 'old', z: '' })
  await flush({ k: 'new'.padEnd(MiB), z: '' })
  await intruder.compactRange('\x10z', '\x10z')
  await snapshot.close()
  await intruder.compactRange('\x10a', '\x10a')
  assert.match(intruder.getSync('\x10k') ?? '', /old$/)
  const report = await new Promise((resolve) => {
    store.watchLosses({ lost: () => true, found() {}, finished() {}, repaired: (...report) => resolve(report) })
  })
  assert.deepEqual(report, [1, 'compaction'])
  assert.match(intruder.getSync('\x10k')?.trim() ?? '', /new$/)

  await intruder.close()
  await compression.enableByDefault()
  const [checked, current] = ['CHECKED', 'CURRENT'].map((name) => readFileSync(path.join(directory, 'level', name)))
  assert.notDeepEqual(checked, current, 'the next start checks all tables, also after a reopening')
})

test('split keys are reported once, and again after a reopening, which may have lost their repair', async () => {
  const directory = temporaryDirectory()
  await using(directory, (db) => split(db, NEW))
  const manifest = await Manifest.find(directory)
  await manifest.readOn()
  assert.deepEqual([manifest.takeSplitKeys(), manifest.takeSplitKeys()], [[KEY], []])
  await using(directory, () => manifest.follow())
  assert.deepEqual([manifest.takeSplitKeys(), manifest.takeSplitKeys()], [[KEY], []])
})

test('log records survive at every distance from the end of a block', () => {
  for (let roomBytes = 0; roomBytes < 12; roomBytes++) {
    const records = [Buffer.alloc(32_768 - 7 - roomBytes, 1), Buffer.alloc(70_000, 2), Buffer.alloc(3, 3)]
    const file = records.reduce(
      (all, record) => Buffer.concat([all, encodeRecord(record, all.length)]),
      Buffer.alloc(0),
    )
    assert.deepEqual(readRecords(file, 0, true), { records, end: file.length, damage: undefined })
  }
})
