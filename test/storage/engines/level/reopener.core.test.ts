/** A running LevelDB recovers from blocks that it cannot decompress, and starts to compress, by opening again. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { SeededRandom } from '../../../../src/base/index.ts'
import { LevelKvStore } from '../../../../src/storage/engines/level/index.ts'
import { Manifest } from '../../../../src/storage/engines/level/manifest.ts'
import {
  type Compression,
  type DataStore,
  DataStoreError,
  type KeyRange,
  openDataStore,
  type SpaceContext,
} from '../../../../src/storage/index.ts'
import { readAll } from '../../../../src/storage/kv-reads.ts'
import { DATA_RANGE, engineKey, engineRange, SEQUENCE_RANGE, sequenceKey } from '../../../../src/storage/layout.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { bytes, text } from '../../../support/bytes.ts'
import { testClock } from '../../../support/clocks/real-clock.ts'
import { ROOT } from '../../../support/places.ts'
import { scaled } from '../../../support/scale.ts'
import { TEST_SEED } from '../../../support/seed.ts'
import {
  blocksOf,
  blockWith,
  compressionOf,
  countBlocks,
  flipBit,
  makeUndecodable,
} from '../../../support/storage/compression.ts'
import { openKv, withCode } from '../../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const MiB = 1024 * 1024
const ALL = { start: '', end: undefined }
const GROUPS = [1, 2, 3]
const KEYS = 2_000
const rangeOf = (group: number): KeyRange => ({ start: `${group}-`, end: `${group}.` })
const keyOf = (group: number, i: number): string => `${group}-${String(i).padStart(4, '0')}`
const keysOf = (group: number): string[] => Array.from({ length: KEYS }, (_, i) => keyOf(group, i))
const valueFor = (key: string): string => `value of ${key};`.padEnd(300)
const HIT = keyOf(2, 1_000)
const PAGE = { reverse: false, itemsMax: 2 * KEYS, bytesMax: 1 << 24, keysOnly: false }
const isDamaged = withCode('DAMAGED')

/** A data store whose scrubber reads nothing by itself. */
class Running {
  readonly lost: KeyRange[] = []
  readonly failures: DataStoreError[] = []
  /** False while a replica in the lost range cannot be stopped. */
  canStop = true
  store!: DataStore
  enableCompression!: () => Promise<boolean>
  readonly directory: string

  constructor(directory = temporaryDirectory()) {
    this.directory = directory
  }

  async open(setting: Compression | undefined, startupCheckBytes = 1 << 30): Promise<this> {
    const compression = await compressionOf(setting)
    this.enableCompression = () => compression.enableByDefault()
    this.store = await openDataStore({
      engine: { kind: 'classic-level', directory: this.directory, compression },
      overlayBytes: 32 << 20,
      startupCheckBytes,
      clock: testClock,
      onFatal: (error) => this.failures.push(error),
    })
    this.store.setScrubRate(0)
    this.store.watchLosses({ lost: (range) => this.lost.push(range) > 0 && this.canStop, found() {}, finished() {} })
    return this
  }

  isLost(key: string): boolean {
    return this.lost.some(({ start, end }) => start <= key && (end === undefined || key < end))
  }

  fill(group: number, version = valueFor): Promise<void> {
    for (const key of keysOf(group)) this.store.put(group, key, bytes(version(key)))
    this.store.setState(group, bytes('state'))
    return this.store.flush()
  }

  /** Like a worker, this handle shares the open database. */
  async compact(): Promise<void> {
    const kv = await openKv({ kind: 'classic-level', directory: this.directory })
    await kv.compact(DATA_RANGE).finally(() => kv.close())
  }

  write(): Promise<void> {
    this.store.setState(1, bytes('written'))
    return this.store.flush()
  }

  async assertIntact(group: number): Promise<void> {
    const { items } = await this.store.scan({ ...PAGE, ...rangeOf(group) })
    const expected = keysOf(group).map((key) => [key, valueFor(key)])
    assert.deepEqual(
      items.map(({ key, value }) => [key, text(value)]),
      expected,
    )
  }
}

/** Has an older and a newer table of each key. */
async function filled(t: TestContext, older: Compression = 'snappy'): Promise<Running> {
  const running = new Running()
  for (const [setting, version] of [
    [older, (key: string) => `older ${key}`.padEnd(300)],
    ['snappy', valueFor],
  ] as const) {
    await running.open(setting)
    for (const group of GROUPS) await running.fill(group, version)
    await running.store.close()
    await (await running.open(setting)).store.close()
  }
  await running.open('snappy')
  t.after(() => running.store.close())
  return running
}

async function stoppedByCompaction(t: TestContext, older?: Compression): Promise<Running> {
  const running = await filled(t, older)
  makeUndecodable(blockWith(running.directory, valueFor(HIT)))
  await running.compact()
  assert.match(fs.readFileSync(path.join(running.directory, 'level', 'LOG'), 'utf8'), /Compaction error: Corruption/)
  return running
}

function contextWith(availableBytes: number): SpaceContext {
  return {
    disk: () => ({ capacityBytes: 100 * MiB, availableBytes, reserveBytes: 0, state: 'ample' }),
    ranges: () => [ALL],
    hasDamagedReplicas: () => false,
  }
}

async function chunksOf(store: DataStore, group: number): Promise<Uint8Array[]> {
  const source = store.exportSnapshot(group, rangeOf(group))
  const chunks: Uint8Array[] = []
  for (let chunk = await source.next(); chunk !== undefined; chunk = await source.next()) chunks.push(chunk)
  return chunks
}

async function install(store: DataStore, group: number, chunks: readonly Uint8Array[]): Promise<void> {
  const target = store.importSnapshot(group)
  for (const chunk of chunks) await target.write(chunk)
  await target.finish()
  await target.install(rangeOf(group), bytes('installed'))
}

/** Reads group 1 in every way until `work` has ended. */
async function whileReading(running: Running, work: () => Promise<unknown>): Promise<void> {
  const { store } = running
  const view = store.pin(rangeOf(1))
  const keys = keysOf(1).slice(0, 64)
  const bounds = { bytesMax: 1 << 20, sliceKeys: 16 }
  const assertValues = (values: (Uint8Array | undefined)[]) => assert.deepEqual(values.map(text), keys.map(valueFor))
  let isDone = false
  const readers = [
    () => running.assertIntact(1),
    async () => assertValues(await view.getMany(keys)),
    async () => assert.equal(text((await store.getMany([keyOf(1, KEYS)], bounds))[0]), undefined),
    async () => assert.equal((await view.scan({ ...PAGE, ...rangeOf(1) })).items.length, KEYS),
    async () => assert((await store.diskBytes(rangeOf(1))) >= 0),
  ].map(async (read) => {
    while (!isDone) await Promise.all([read(), new Promise(setImmediate)])
  })
  const working = work().finally(() => {
    isDone = true
  })
  await Promise.all([working, ...readers])
  await view.close()
}

for (const older of ['snappy', 'none'] as const) {
  test(`writes continue after a compaction has met a corrupt block, above a table with ${older}`, async (t) => {
    const running = await stoppedByCompaction(t, older)
    await whileReading(running, () => running.write())
    assert.deepEqual(
      [keyOf(2, 900), HIT, keyOf(2, 1_100)].map((key) => running.isLost(key)),
      [false, true, false],
    )
    await poll('the loss is settled', 30_000, () => !fs.existsSync(path.join(running.directory, 'damage.json')))
    await running.store.destroyGroup(2, rangeOf(2), bytes('removed'))
    await running.fill(2)
    await running.compact()
    await running.write()
    for (const group of GROUPS) await running.assertIntact(group)

    // The scrubber follows the new MANIFEST.
    running.lost.length = 0
    const later = keyOf(3, 1_000)
    makeUndecodable(blockWith(running.directory, valueFor(later)))
    running.store.examine(rangeOf(3))
    await poll('the scrubber reports the loss', 30_000, () => running.isLost(later))
    await running.store.close()
    await running.open('snappy')
    assert.deepEqual([running.failures, running.store.damaged(), text(running.store.state(1))], [[], [], 'written'])
  })
}

test('an excised range is unreadable until its replicas have stopped, and its loss survives a restart', async (t) => {
  const running = await stoppedByCompaction(t)
  running.canStop = false
  await running.write()
  await assert.rejects(running.store.getMany([HIT]), isDamaged)
  await assert.rejects(chunksOf(running.store, 2), isDamaged)
  await running.assertIntact(3)
  await running.store.close()
  running.lost.length = 0
  await running.open('snappy')
  assert(running.isLost(HIT))
})

test('a block that the scrubber is waiting to excise loses no more keys when a compaction meets it', async (t) => {
  const running = await stoppedByCompaction(t)
  running.canStop = false
  running.store.examine(rangeOf(2))
  await poll('the scrubber reports the loss', 30_000, () => running.isLost(HIT))
  await running.write()
  await running.compact()
  const reports = running.lost.length
  await poll('both reports are repeated', 30_000, () => running.lost.length >= reports + 2)
  running.canStop = true
  await poll('both are accepted', 30_000, () => !fs.existsSync(path.join(running.directory, 'damage.json')))
  await new Promise((resolve) => setTimeout(resolve, 1_000))
  assert.equal(running.isLost(keyOf(1, 0)), false)
})

test('the deletion of a replica continues past a corrupt block', async (t) => {
  const running = await filled(t)
  makeUndecodable(blockWith(running.directory, valueFor(HIT)))
  await whileReading(running, () => running.store.destroyGroup(2, rangeOf(2)))
  await running.write()
  await poll('the loss is settled', 30_000, () => !fs.existsSync(path.join(running.directory, 'damage.json')))
  assert.deepEqual((await running.store.scan({ ...PAGE, ...rangeOf(2) })).items, [])
  assert.deepEqual([running.failures, running.isLost(HIT), running.isLost(keyOf(3, 0))], [[], true, false])
})

test('concurrent readers continue past the same corrupt block', async (t) => {
  const running = await filled(t)
  makeUndecodable(blockWith(running.directory, valueFor(HIT)))
  const halves = [
    { start: rangeOf(2).start, end: HIT },
    { start: HIT, end: rangeOf(2).end },
  ]
  const engines = t.mock.method(LevelKvStore.prototype, 'serveWorker')
  await chunksOf(running.store, 1)
  const engine = engines.mock.calls[0]?.this as LevelKvStore
  await Promise.all(halves.map(engineRange).map((half) => engine.pastCorruption([half], () => readAll(engine, half))))
  assert.ok(running.isLost(HIT))
})

test('a view fails instead of missing the records of an excised block', async (t) => {
  const running = await filled(t)
  const [hit, other] = [running.store.pin(rangeOf(2)), running.store.pin(rangeOf(3))]
  makeUndecodable(blockWith(running.directory, valueFor(HIT)))
  await running.compact()
  await running.write()
  await assert.rejects(hit.getMany([HIT]), isDamaged)
  await assert.rejects(hit.scan({ ...PAGE, ...rangeOf(2) }), withCode('IO_ERROR'))
  await assert.rejects(hit.getMany([keyOf(2, 0)]), withCode('IO_ERROR'))
  assert.deepEqual((await other.getMany([keyOf(3, 0)])).map(text), [valueFor(keyOf(3, 0))])
})

test('the engine is not created anew if its CURRENT file has disappeared', async (t) => {
  const running = await stoppedByCompaction(t)
  const level = path.join(running.directory, 'level')
  const tables = (): string[] => fs.readdirSync(level).filter((name) => name.endsWith('.ldb'))
  const before = tables()
  fs.rmSync(path.join(level, 'CURRENT'))
  await assert.rejects(running.write())
  assert.deepEqual(tables(), before)
})

test('an installation continues when a compaction fails during it', async (t) => {
  const running = await filled(t)
  const chunks = await chunksOf(running.store, 3)
  const { bulk } = running.store
  bulk.setInstallRate(1)
  const batches = bulk.installedBatches
  const installing = install(running.store, 3, chunks)
  await poll('the installation has begun', 30_000, () => bulk.installedBatches > batches)
  makeUndecodable(blockWith(running.directory, valueFor(HIT)))
  await running.compact()
  bulk.setInstallRate(Number.POSITIVE_INFINITY)
  await installing
  assert.deepEqual([running.failures, running.isLost(HIT)], [[], true])
  await running.store.close()
  await running.open('snappy')
  assert.deepEqual(running.store.damaged(), [])
  await running.assertIntact(3)
})

test('no copy of an excised block stays readable', async (t) => {
  const running = await filled(t)
  const [cached, neighbour] = [HIT, keyOf(2, 1_001)]
  const block = blockWith(running.directory, valueFor(cached))
  assert(block.content.includes(valueFor(neighbour)))
  await running.store.getMany([cached])
  makeUndecodable(block)
  running.store.examine(rangeOf(2))
  // The deletion of the replica must see what later reads will, or this older version would outlive it.
  await poll('the older version is visible', 10_000, async () => {
    const { items } = await running.store.scan({ ...PAGE, start: neighbour, end: `${neighbour}\0` })
    return text(items[0]?.value)?.startsWith('older')
  })
})

/** Compacts a closed engine in another process, and returns whether LevelDB aborted that. */
function compactionAborts(directory: string): boolean {
  const script = `const db = new (require('classic-level').ClassicLevel)(process.argv[1])
    db.open().then(() => db.compactRange('\\x10', '\\x13')).then(() => db.close())`
  const { status, signal } = spawnSync(process.execPath, ['-e', script, path.join(directory, 'level')], { cwd: ROOT })
  assert.ok(status === 0 || signal === 'SIGABRT', `the compaction ended with ${status ?? signal}`)
  // As a store does when it opens. Otherwise the next start would read all tables, as after an earlier release.
  fs.copyFileSync(path.join(directory, 'level', 'CURRENT'), path.join(directory, 'level', 'CHECKED'))
  return signal === 'SIGABRT'
}

test('the start after a compaction has twice aborted the process checks all tables', async (t) => {
  const running = await filled(t, 'none')
  await running.store.close()
  const { file, offset } = blockWith(running.directory, `older ${HIT}`)
  // The group in the block's first key becomes 0.
  flipBit(file, offset + 5, 1)
  for (let start = 0; start < 2; start++) assert.ok(compactionAborts(running.directory))
  await running.open('snappy', 0)
  assert.ok(running.isLost(HIT))
  await running.compact()
  await running.write()
  await running.assertIntact(3)
})

test('a flipped bit that a compaction meets first never yields a wrong value outside a reported loss', async (t) => {
  const original = await filled(t)
  await original.store.close()
  const random = new SeededRandom(TEST_SEED)
  for (let round = 0; round < scaled(12); round++) {
    const running = new Running()
    fs.cpSync(original.directory, running.directory, { recursive: true })
    const blocks = blocksOf(running.directory).filter(({ content }) => content.includes('value of 2-1'))
    const { file, offset, bytes: length } = blocks[random.below(blocks.length)] ?? assert.fail()
    const [place, bit] = [offset + random.below(length + 1), random.below(8)]
    const trial = temporaryDirectory()
    fs.cpSync(running.directory, trial, { recursive: true })
    flipBit(path.join(trial, path.relative(running.directory, file)), place, bit)
    if (compactionAborts(trial)) {
      assert.ok(compactionAborts(trial))
      fs.rmSync(running.directory, { recursive: true })
      fs.cpSync(trial, running.directory, { recursive: true })
      await running.open('snappy', 0)
    } else {
      await running.open('snappy', 0)
      flipBit(file, place, bit)
    }
    await running.compact()
    await running.write()
    await poll(`the flip at ${place} is reported`, 30_000, () => running.lost.length > 0)
    for (const group of GROUPS) if (!keysOf(group).some((key) => running.isLost(key))) await running.assertIntact(group)
    assert.deepEqual(running.failures, [])
    await running.store.close()
  }
  await original.open('snappy')
})

test("a corrupt block with the data store's own records stops the store", async (t) => {
  const running = await filled(t)
  // It fills a block, so the batch sequence markers stay readable.
  const state = 'a large state'.padEnd(20_000)
  running.store.put(1, keyOf(1, 0), bytes('newer'))
  running.store.setState(1, bytes(state))
  await running.store.flush()
  await running.store.settle()
  const block = blockWith(running.directory, state)
  makeUndecodable(block)
  const table = fs.readFileSync(block.file)
  await running.compact()
  await assert.rejects(running.write(), isDamaged)
  assert.equal(running.failures.length, 1)
  assert.ok(table.equals(fs.readFileSync(block.file)), 'the block is not excised')
})

test('the engine is not reopened with a corrupt write-ahead log, whose batches it would skip', async (t) => {
  const running = await new Running().open(undefined)
  t.after(() => running.store.close())
  await running.fill(1)
  const level = path.join(running.directory, 'level')
  flipBit(path.join(level, fs.readdirSync(level).find((name) => name.endsWith('.log')) ?? assert.fail()), 100_000)
  await assert.rejects(running.enableCompression(), isDamaged)
  await assert.rejects(running.store.scan({ ...PAGE, ...rangeOf(1) }), withCode('IO_ERROR'))
})

test('the engine is not reopened with a write-ahead log that has lost its last batches', async (t) => {
  const running = await new Running().open(undefined)
  t.after(() => running.store.close())
  await running.fill(1)
  const level = path.join(running.directory, 'level')
  const log = path.join(level, fs.readdirSync(level).find((name) => name.endsWith('.log')) ?? assert.fail())
  const { size } = fs.statSync(log)
  await running.fill(2)
  fs.truncateSync(log, size)
  await assert.rejects(running.enableCompression(), isDamaged)
  await assert.rejects(running.store.scan({ ...PAGE, ...rangeOf(2) }), withCode('IO_ERROR'))
})

for (const isLogCut of [false, true]) {
  test(`an undecodable block after the markers does not hide ${isLogCut ? 'a lost one' : 'them'}`, async (t) => {
    const directory = temporaryDirectory()
    const level = path.join(directory, 'level')
    const kv = await LevelKvStore.open({
      directory: level,
      cacheBytes: 0,
      writeBufferBytes: MiB,
      compression: 'snappy',
    })
    t.after(() => kv.close())
    const put = (key: string): Promise<void> => {
      const batch = kv.batch()
      batch.put(key, bytes(valueFor(key)))
      return batch.write()
    }
    await put(engineKey(HIT))
    await kv.settle()
    makeUndecodable(blockWith(directory, HIT))
    await put(sequenceKey(1, 0))
    const log = path.join(level, fs.readdirSync(level).find((name) => name.endsWith('.log')) ?? assert.fail())
    const { size } = fs.statSync(log)
    await put(sequenceKey(1, 1))
    await assert.rejects(readAll(kv, SEQUENCE_RANGE), isDamaged)
    if (isLogCut) fs.truncateSync(log, size)
    const reopening = kv.reopen(SEQUENCE_RANGE, (open) => open())
    await (isLogCut ? assert.rejects(reopening, isDamaged) : reopening)
    assert.equal(kv.reopenings, 1)
  })
}

test('a directory that disappears while the engine is reopened is not reported as corrupt', async (t) => {
  const running = await new Running().open(undefined)
  t.after(() => running.store.close())
  const level = path.join(running.directory, 'level')
  const { follow } = Manifest.prototype
  t.mock.method(Manifest.prototype, 'follow', function (this: Manifest) {
    fs.renameSync(level, `${level}.removed`)
    return follow.call(this)
  })
  await assert.rejects(running.enableCompression(), withCode('IO_ERROR'))
})

test('a requested compaction is repeated after a corrupt block has ended it', async (t) => {
  const running = await filled(t)
  makeUndecodable(blockWith(running.directory, valueFor(HIT)))
  assert.equal(await running.store.compact(contextWith(100 * MiB)), undefined)
  assert.deepEqual([running.failures, running.isLost(HIT)], [[], true])
  assert(!blocksOf(running.directory).some(({ content }) => content.includes(`older ${keyOf(3, 0)}`)))
})

test('a write that fails with an I/O error is never repeated', async (t) => {
  const kv = await LevelKvStore.open({ directory: temporaryDirectory(), cacheBytes: 0, writeBufferBytes: 1 << 20 })
  const other = new ClassicLevel(temporaryDirectory())
  await other.open()
  t.after(() => Promise.all([kv.close(), other.close()]))
  kv.repairWith(async () => true)
  const failure = Object.assign(new Error('IO error: 000003.log: Input/output error'), { code: 'LEVEL_IO_ERROR' })
  t.mock.method(Object.getPrototypeOf(other.batch()), '_write', () => Promise.reject(failure), { times: 1 })
  const batch = kv.batch()
  batch.put('key', bytes('value'))
  await assert.rejects(batch.write(), isDamaged)
  const unreadable = (): Promise<void> => Promise.reject(new DataStoreError('DAMAGED', 'a block is unreadable'))
  await assert.rejects(kv.pastCorruption([], unreadable), isDamaged)
})

test('compression starts under reads, writes and an export', async (t) => {
  const running = await new Running().open(undefined)
  t.after(() => running.store.close())
  await running.fill(1)
  await running.compact()
  assert.equal(countBlocks(running.directory).snappy, 0)
  const expected = await chunksOf(running.store, 1)
  const source = running.store.exportSnapshot(1, rangeOf(1))
  const chunks = [await source.next()]
  await whileReading(running, () => Promise.all([running.fill(2), running.enableCompression(), running.fill(3)]))
  for (let chunk = await source.next(); chunk !== undefined; chunk = await source.next()) chunks.push(chunk)
  assert.deepEqual(chunks, expected)
  await running.compact()
  assert(blockWith(running.directory, valueFor(HIT)).isCompressed)
  for (const group of GROUPS) await running.assertIntact(group)
})
