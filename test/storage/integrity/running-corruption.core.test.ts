/** Corrupts the tables of a running LevelDB store, whose scrubber reads nothing by itself. No read may be wrong. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'
import { describe, type TestContext, test } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { SeededRandom } from '../../../src/base/index.ts'
import { FlotillaError, openStore } from '../../../src/index.ts'
import { decodeFooter, encodeVarint } from '../../../src/storage/engines/level/block.ts'
import { LevelKvStore } from '../../../src/storage/engines/level/index.ts'
import { ReadVerifier, TRUST_MS } from '../../../src/storage/engines/level/read-verifier.ts'
import {
  type Compression,
  type DataStore,
  type KeyRange,
  openDataStore,
  UNKNOWN_GROUP,
} from '../../../src/storage/index.ts'
import { firstPage, readAll } from '../../../src/storage/kv-reads.ts'
import { DATA_RANGE, engineKey } from '../../../src/storage/layout.ts'
import { RecordCounter } from '../../../src/storage/sampling/record-counter.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { bytes, text } from '../../support/bytes.ts'
import { testClock } from '../../support/clocks/real-clock.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { blocksOf, blockWith, compressionOf, fileHandlePrototype, flipBit } from '../../support/storage/compression.ts'
import { withCode } from '../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import type { FlipTask } from './flipped-bits-fixture.ts'

const FIXTURE = path.join(import.meta.dirname, `flipped-bits-fixture${path.extname(import.meta.filename)}`)

/** The suffix of one key survives prefix compression and Snappy, so it can be found in a table. */
const MARK = '<hidden>'
const keyOf = (i: number): string => `\xe9${String(i).padStart(4, '0')}${i === 1_000 ? MARK : `<${i}>`}`
const valueFor = (i: number, version: string): string => `${version} ${i}`.padEnd(300)
const KEYS = Array.from({ length: 2_000 }, (_, i) => keyOf(i))
const HIT = keyOf(1_000)
const ALL = { start: '', end: undefined }
const PAGE = { ...ALL, reverse: false, itemsMax: 5, bytesMax: 1 << 24, keysOnly: false }
const isDamaged = withCode('DAMAGED')

interface Running {
  readonly store: DataStore
  readonly engine: LevelKvStore
  readonly directory: string
  /** Ends the trust in the checks of indexes and in measurements of the disk. */
  age(): void
  /** Starts to contain corruption. */
  watchLosses(): (key: string) => boolean
}

/** Writes one table per version of all keys. The store caches no record. */
async function running(t: TestContext, setting: Compression, versions = ['old', 'new']): Promise<Running> {
  const directory = temporaryDirectory()
  let agedMs = 0
  const open = t.mock.method(LevelKvStore, 'open')
  const store = await openDataStore({
    engine: { kind: 'classic-level', directory, compression: await compressionOf(setting) },
    overlayBytes: 32 << 20,
    cacheBytes: 0,
    clock: { ...testClock, nowMs: () => agedMs },
    onFatal: () => {},
  })
  t.after(() => store.close())
  const engine = (await open.mock.calls[0]?.result) ?? assert.fail('no engine')
  open.mock.restore()
  store.setScrubRate(0)
  for (const version of versions) {
    for (const [i, key] of KEYS.entries()) store.put(1, key, bytes(valueFor(i, version)))
    store.setState(1, bytes(version))
    await store.flush()
    await engine.settle()
  }
  // The overlay retains the last flush.
  store.setState(1, bytes('last'))
  await store.flush()
  const watchLosses = () => {
    const lost: KeyRange[] = []
    store.watchLosses({ lost: (range) => lost.push(range) > 0, found: () => {}, finished: () => {} })
    return (key: string) => lost.some(({ start, end }) => start <= key && (end === undefined || key < end))
  }
  const age = (): void => {
    agedMs += TRUST_MS
  }
  return { store, engine, directory, age, watchLosses }
}

function hideKey(directory: string): string {
  const { file } = blockWith(directory, valueFor(1_000, 'new'))
  flipBit(file, fs.readFileSync(file).indexOf(MARK.slice(1)))
  return file
}

async function exportAll(store: DataStore, onChunk = () => {}): Promise<void> {
  const exported = store.exportSnapshot(1, ALL)
  while (await exported.next()) onChunk()
}

for (const setting of ['none', 'snappy'] as const) {
  describe(`compression: ${setting}`, () => {
    test('every kind of read fails at a hidden key in a new table', async (t) => {
      const { store, directory } = await running(t, setting)
      hideKey(directory)
      const forward = { ...PAGE, start: HIT, end: `${HIT}\0` }
      for (const read of [
        () => store.getMany([HIT]),
        () => store.scan(forward),
        () => store.scan({ ...PAGE, end: forward.end, reverse: true }),
        () => store.pin(ALL).getMany([HIT]),
        () => store.pin(ALL).scan(forward),
        () => store.pin(ALL).scan({ ...PAGE, start: keyOf(998), end: `${keyOf(1_001)}\0` }),
        () => store.scan({ ...PAGE, start: keyOf(998) }),
        () => exportAll(store),
      ])
        await assert.rejects(read(), isDamaged, String(read))
      assert.deepEqual((await store.getMany([keyOf(500)])).map(text), [valueFor(500, 'new')])
    })

    test('a block that was just verified is verified again, and its loss is reported', async (t) => {
      const { store, directory, watchLosses } = await running(t, setting)
      const isLost = watchLosses()
      assert.deepEqual((await store.getMany([HIT])).map(text), [valueFor(1_000, 'new')])
      hideKey(directory)
      assert.deepEqual((await store.getMany([keyOf(500)])).map(text), [valueFor(500, 'new')])
      await assert.rejects(store.getMany([HIT]), isDamaged)
      await poll('the loss is reported', 30_000, () => isLost(HIT))
      assert.equal(isLost(keyOf(500)), false)
    })

    test('a compaction does not hide the corruption of a table that was just verified', async (t) => {
      const { store, engine, directory, watchLosses } = await running(t, setting)
      await store.getMany(KEYS)
      const file = hideKey(directory)
      await engine.compact(DATA_RANGE)
      assert.equal(fs.existsSync(file), false)
      await assert.rejects(store.getMany([HIT]), isDamaged)
      const isLost = watchLosses()
      await poll('the loss is reported', 30_000, () => isLost(HIT))
    })

    test('a flipped bit anywhere in a table gives an error, the right values, or a crash in LevelDB', async (t) => {
      const { store, directory } = await running(t, setting, ['new'])
      await store.close()
      const { file, offset: lastOffset, bytes: lastBytes } = blockWith(directory, valueFor(KEYS.length - 1, 'new'))
      const table = fs.readFileSync(file)
      const random = new SeededRandom(TEST_SEED)
      let flips = Array.from({ length: scaled(40) }, (_, round) => {
        // Half of them are in the filter, the index and the footer.
        const from = round % 2 === 0 ? 0 : lastOffset + lastBytes
        return { offset: from + random.below(table.length - from), bit: random.below(8) }
      })
      const values = KEYS.map((_, i) => valueFor(i, 'new'))
      while (flips.length > 0) {
        const input = JSON.stringify({ directory, setting, file, flips, keys: KEYS, values } satisfies FlipTask)
        const { status, signal, stdout, stderr } = spawnSync(process.execPath, [FIXTURE], { input, encoding: 'utf8' })
        const last = Number.parseInt(stdout.trim().split('\n').at(-1) ?? '', 10)
        const { offset, bit } = flips[last] ?? assert.fail(stderr)
        const place = `TEST_SEED=${TEST_SEED}: bit ${bit} at ${offset} of ${table.length}`
        const hasCrashed = signal === 'SIGSEGV' || (signal === 'SIGABRT' && /leveldb.*Assertion/.test(stderr))
        assert.ok(status === 0 || hasCrashed, `${place}: ${signal ?? status} ${stderr}`)
        fs.writeFileSync(file, table)
        flips = flips.slice(last + 1)
      }
    })
  })
}

/** Gives the first filters of the newest table, which cover `HIT`, sixteen probes and few bits. */
function corruptFilter(directory: string): string {
  const { file, offset, bytes: length } = blocksOf(directory).at(-1) ?? assert.fail('no block')
  const fd = fs.openSync(file, 'r+')
  fs.writeSync(fd, Buffer.alloc(2_000, 16), 0, 2_000, offset + length + 5)
  fs.closeSync(fd)
  return file
}

for (const [versions, wrong] of [
  [['new'], 'hides its key'],
  [['old', 'new'], 'exposes an older version'],
] as const) {
  for (const wasRead of [false, true]) {
    test(`a get fails if the filter ${wrong}${wasRead ? ' just after a read' : ''}`, async (t) => {
      const { store, directory } = await running(t, 'snappy', [...versions])
      if (wasRead) assert.deepEqual((await store.getMany([HIT])).map(text), [valueFor(1_000, 'new')])
      corruptFilter(directory)
      await assert.rejects(store.getMany([HIT]), isDamaged)
    })
  }
}

test('a corrupt filter in the input of a compaction fails only the reads that may have used it', async (t) => {
  const { engine, directory } = await running(t, 'none')
  const view = engine.snapshot([DATA_RANGE])
  t.after(() => view.close())
  corruptFilter(directory)
  await engine.compact(DATA_RANGE)
  await assert.rejects(view.getMany([engineKey(HIT)]), isDamaged)
  assert.notEqual((await engine.getMany([engineKey(HIT)]))[0], undefined)
})

for (const kind of ['get', 'scan']) {
  test(`an index that points beyond its file is corruption to a ${kind}, even if it was just verified`, async (t) => {
    const { store, directory } = await running(t, 'none', ['new'])
    await store.getMany(KEYS)
    const { file, offset } = blockWith(directory, valueFor(1_000, 'new'))
    flipBit(file, fs.readFileSync(file).lastIndexOf(encodeVarint(offset)) + encodeVarint(offset).length - 1, 6)
    const read = kind === 'get' ? store.getMany([HIT]) : store.scan({ ...PAGE, start: HIT, end: `${HIT}\0` })
    await assert.rejects(read, isDamaged)
  })
}

for (const kind of ['get', 'scan']) {
  test(`an uncompressed index that sends a ${kind} to another block is found, even if it was just verified`, async (t) => {
    const { store, directory } = await running(t, 'none', ['new'])
    await store.getMany(KEYS)
    const { file } = blockWith(directory, valueFor(1_000, 'new'))
    const { index = assert.fail('no footer') } = decodeFooter(fs.readFileSync(file).subarray(-48), Infinity) ?? {}
    const table = fs.readFileSync(file)
    // All separators now sort below the keys, so a seek ends at once.
    const block = table.subarray(index.offset, index.offset + index.bytes)
    for (let at = block.indexOf('\xe9'); at >= 0; at = block.indexOf('\xe9', at + 1))
      flipBit(file, index.offset + at, 1)
    const read = kind === 'get' ? store.getMany([HIT]) : store.scan({ ...PAGE, start: HIT, end: `${HIT}\0` })
    await assert.rejects(read, isDamaged)
  })
}

test('without its MANIFEST, the store reads on and keeps no compacted table', async (t) => {
  const { store, engine, directory } = await running(t, 'none')
  const open = t.mock.method(fs.promises, 'open')
  await store.getMany([HIT])
  const level = path.join(directory, 'level')
  for (const name of fs.readdirSync(level)) if (name.startsWith('MANIFEST')) fs.rmSync(path.join(level, name))
  await engine.compact(DATA_RANGE)
  assert.deepEqual((await store.getMany([keyOf(500)])).map(text), [valueFor(500, 'new')])
  const handles = await Promise.all(open.mock.calls.map(({ result }) => result?.catch(() => undefined)))
  assert.deepEqual(handles.filter((handle) => handle !== undefined && handle.fd >= 0).length, 0)
  assert.deepEqual(fs.readdirSync(path.join(directory, 'level.unverified')), [])
})

function fillDisk(t: TestContext): void {
  const { statfs } = fs.promises
  t.mock.method(fs.promises, 'statfs', async (folder: string) => ({ ...(await statfs(folder)), bavail: 1 }))
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
}

test('on a nearly full disk, a write that can start a merge waits until levels 0 to 2 have no links', async (t) => {
  // LevelDB puts these tables in levels 2, 1, 0, 0 and 0.
  const { engine, directory, age } = await running(t, 'none', ['a', 'b', 'c', 'd', 'e'])
  const countLinks = async (): Promise<number> => {
    let count = -1
    await engine.exclusively(async () => {
      count = fs.readdirSync(path.join(directory, 'level.unverified')).length
    })
    return count
  }
  assert.equal(await countLinks(), 5)
  fillDisk(t)
  age()
  assert.equal(await countLinks(), 0)
})

test('a count that is taken in steps does not pass a hidden key', async (t) => {
  const { engine, directory } = await running(t, 'none')
  hideKey(directory)
  const counter = new RecordCounter(engine)
  // 1,500 records cover the key, but end before the range does.
  const mark = { version: 1, sequence: 1, writtenBytes: 0, deletedBytes: 0, unflushedBytes: 0 }
  for (let i = 0; i < 2; i++) await assert.rejects(counter.advance(ALL, 1_500, mark), isDamaged)
})

test('a scan retains no tables of the engine while they are checked', async (t) => {
  const { store, directory, age } = await running(t, 'none')
  age()
  const iterator = t.mock.method(ClassicLevel.prototype, 'iterator')
  const prototype = await fileHandlePrototype(blockWith(directory, valueFor(0, 'new')).file)
  const { read } = prototype
  const codes = new Set<string>()
  t.mock.method(prototype, 'read', async function (this: FileHandle, ...call: unknown[]) {
    const native = iterator.mock.calls.at(-1)?.result ?? assert.fail('no iterator')
    codes.add((await native.nextv(1).catch((error) => error)).code)
    return await Reflect.apply(read, this, call)
  })
  assert.equal((await store.scan({ ...PAGE, itemsMax: 1_500, bytesMax: 200_000 })).more, true)
  assert.deepEqual([...codes], ['LEVEL_ITERATOR_NOT_OPEN'])
})

test('a nearly full disk has no links to the inputs of a compaction, unless they are corrupt', async (t) => {
  const { engine, directory, store } = await running(t, 'none')
  const corrupt = String(Number.parseInt(path.basename(hideKey(directory)), 10))
  fillDisk(t)
  const { compactRange } = ClassicLevel.prototype
  let linked: string[] = []
  t.mock.method(ClassicLevel.prototype, 'compactRange', function (this: ClassicLevel, ...range: [string, string]) {
    linked = fs.readdirSync(path.join(directory, 'level.unverified'))
    return Reflect.apply(compactRange, this, range)
  })
  await engine.compact(DATA_RANGE)
  assert.deepEqual(linked, [corrupt])
  await assert.rejects(store.getMany([HIT]), isDamaged)
})

test('reads and writes wait for the check of a compaction', async (t) => {
  const { store, engine, directory } = await running(t, 'none')
  hideKey(directory)
  const held = new Set<string>()
  const { promise: released, resolve: release } = Promise.withResolvers<void>()
  const { open } = fs.promises
  t.mock.method(fs.promises, 'open', async (file: string, flags: string) => {
    if (file.includes('level.unverified') && held.add(file)) await released
    return await open(file, flags)
  })
  const compaction = engine.compact(DATA_RANGE)
  await poll('both inputs are being checked', 30_000, () => held.size >= 2)
  let hasWritten = false
  const write = engine.exclusively(async () => {
    hasWritten = true
  })
  // A failure before the release would leave the store unable to close.
  const get = store.getMany([HIT]).catch(isDamaged)
  // These keys are outside the compaction.
  for (let i = 0; i < 20; i++) await engine.getMany([`\x7f${i}`])
  const wroteEarly = hasWritten
  release()
  await Promise.all([compaction, write])
  assert.deepEqual({ isDamaged: await get, wroteEarly }, { isDamaged: true, wroteEarly: false })
})

test('an engine whose state record was corrupt when it was compacted is set aside at the next start', async (t) => {
  const { store, engine, directory, watchLosses } = await running(t, 'none')
  const { file, offset, content } = blockWith(directory, valueFor(0, 'new'))
  // The block's checksum. As with a hidden record, the compaction's output then has no trace of the corruption.
  flipBit(file, offset + content.length + 1)
  const isLost = watchLosses()
  await engine.compact(DATA_RANGE)
  await poll('the loss is reported', 30_000, () => isLost(HIT))
  await poll('it is contained', 30_000, () => store.getMany([HIT]))
  await store.close()
  const options = { overlayBytes: 1 << 20, clock: testClock, onFatal: assert.fail }
  const reopened = await openDataStore({ ...options, engine: { kind: 'classic-level', directory } })
  t.after(() => reopened.close())
  assert.deepEqual([reopened.damaged().map(({ group }) => group), reopened.state(1)], [[UNKNOWN_GROUP], undefined])
})

test('a tombstone that corruption has moved beyond its table deletes no key unnoticed', async (t) => {
  const directory = path.join(temporaryDirectory(), 'level')
  const engine = await LevelKvStore.open(
    { directory, cacheBytes: 0, writeBufferBytes: 1 << 20 },
    new ReadVerifier(directory, testClock),
  )
  t.after(() => engine.close())
  const older = engine.batch()
  for (const key of ['a', 'key-0', 'key-1', 'z']) older.put(key, bytes('value'))
  await older.write()
  await engine.settle()
  const newer = engine.batch()
  newer.delete('key-0')
  await newer.write()
  await engine.settle()
  const { file, offset, content } = blocksOf(path.dirname(directory)).at(-1) ?? assert.fail('no block')
  flipBit(file, offset + content.indexOf('key-0') + 4)
  await engine.compact({ start: 'a', end: 'z' })
  await assert.rejects(engine.getMany(['key-1']), isDamaged)
})

/** Writes one table per list. A key that starts with `-` is deleted. */
async function engineWith(t: TestContext, tables: readonly (readonly string[])[]) {
  const root = temporaryDirectory()
  const directory = path.join(root, 'level')
  const options = { directory, cacheBytes: 0, writeBufferBytes: 1 << 20 }
  const engine = await LevelKvStore.open(options, new ReadVerifier(directory, testClock))
  t.after(() => engine.close())
  for (const keys of tables) {
    const batch = engine.batch()
    for (const key of keys) {
      if (key.startsWith('-')) batch.delete(key.slice(1))
      else batch.put(key, bytes('v'))
    }
    await batch.write()
    await engine.settle()
  }
  const flip = (key: string, at: number, bit: number): void => {
    const { file, offset, content } = blockWith(root, key)
    flipBit(file, offset + content.indexOf(key) + at, bit)
  }
  return { engine, root, flip }
}

test('a tombstone that corruption has moved out of its compaction deletes no key unnoticed', async (t) => {
  const { engine, flip } = await engineWith(t, [['a', 'key-3', 'z'], ['a', 'key-2'], ['-key-1']])
  flip('key-1', 4, 1)
  // The first call empties level 1, so that the tombstone is the only input of the second.
  await engine.compact({ start: 'a', end: 'b' })
  await engine.compact({ start: 'key-1', end: 'key-2' })
  await assert.rejects(engine.getMany(['key-3']), isDamaged)
})

test('a scan fails if a corrupt key beside it is copied by a compaction meanwhile', async (t) => {
  const { engine, flip } = await engineWith(t, [['m1-key', 'm2'], ['~1', '~2'], ['}', '~1'], ['-}1-key']])
  // The tombstone now hides m1-key.
  flip('}1-key', 0, 4)
  const scan = engine.iterate({ start: 'm', end: 'n' }, { reverse: false, keysOnly: false, pageBytes: 1 << 20 })
  await engine.compact({ start: '}', end: '}~' })
  await assert.rejects(firstPage(scan, 10), isDamaged)
})

const LARGE = 'v'.repeat(40_000)
/** A key beside the range from `m` to `n`, and the keys of its table. A key that ends with `!` fills its block. */
const NEIGHBOURS = [
  ['in the next block', 'x-marked', ['m1', 'm2!', 'x-marked'], [false, true]],
  ['in the next table', 'x-marked', ['x-marked', 'y'], [false, true]],
  ['in the previous block', '9-marked!', ['9-marked!', 'x'], [true]],
  ['in the previous table', '9-marked', ['9-marked'], [true]],
] as const

for (const [place, key, keys, directions] of NEIGHBOURS) {
  test(`a scan fails if it may have ended at a corrupt key ${place}`, async (t) => {
    const directory = path.join(temporaryDirectory(), 'level')
    const options = { directory, cacheBytes: 0, writeBufferBytes: 1 << 20 }
    const engine = await LevelKvStore.open(options, new ReadVerifier(directory, testClock))
    t.after(() => engine.close())
    // The first table spans the others, which therefore enter higher levels.
    for (const table of [['0!', 'm1', 'm2!', 'z'], keys]) {
      const batch = engine.batch()
      for (const each of table) batch.put(each, bytes(each.endsWith('!') ? LARGE : 'v'))
      await batch.write()
      await engine.settle()
    }
    const scan = (reverse: boolean) =>
      firstPage(engine.iterate({ start: 'm', end: 'n' }, { reverse, keysOnly: false, pageBytes: 1 << 20 }), 10)
    for (const reverse of directions) assert.equal((await scan(reverse)).length, 2)
    const { file, offset, content } = blockWith(path.dirname(directory), key)
    // A corrupt value or checksum does not concern this range.
    flipBit(file, offset + content.length + 1)
    for (const reverse of directions) assert.equal((await scan(reverse)).length, 2)
    // This moves the key to the other side of the range.
    flipBit(file, offset + content.indexOf(key), 6)
    for (const reverse of directions) await assert.rejects(scan(reverse), isDamaged)
  })
}

test('a scan fails if a restart offset of the next block is corrupt', async (t) => {
  const keys = Array.from({ length: 40 }, (_, i) => `x${10 + i}`)
  const { engine, root } = await engineWith(t, [
    ['a', 'm1', 'z'],
    ['x-marked', ...keys],
  ])
  const { file, offset, content } = blockWith(root, 'x-marked')
  const scan = () => readAll(engine, { start: 'm', end: 'n' })
  flipBit(file, offset + content.length + 1)
  assert.equal((await scan()).length, 1)
  // The last of three offsets, which this scan does not use.
  flipBit(file, offset + content.length - 8)
  await assert.rejects(scan(), isDamaged)
})

test('a scan fails if a corrupt tombstone has entered its range from a lower table of level 0', async (t) => {
  const { engine, flip } = await engineWith(t, [['a', 'key-3', 'key-4', 'z'], ['a', 'z'], ['-key-1']])
  flip('key-1', 4, 1)
  await assert.rejects(readAll(engine, { start: 'key-3', end: 'key-9' }), isDamaged)
})

test('a Raft snapshot fails if a table becomes corrupt during its export', async (t) => {
  const { store, directory } = await running(t, 'none')
  let chunks = 0
  await exportAll(store, () => chunks++)
  // At the last chunk, because a worker, unlike this thread, does not verify what it reads.
  const corrupt = (): void => {
    if (--chunks === 0) hideKey(directory)
  }
  await assert.rejects(exportAll(store, corrupt), isDamaged)
})

test('a view fails if the index of its saved values hides a key', async (t) => {
  const { store, directory } = await running(t, 'none', ['old'])
  const open = t.mock.method(LevelKvStore, 'open')
  const view = store.pin(ALL)
  for (const key of KEYS) store.put(1, key, bytes('later'))
  store.setState(1, bytes('later'))
  await store.flush()
  await (await open.mock.calls[0]?.result)?.settle()
  assert.deepEqual((await view.getMany([HIT])).map(text), [valueFor(1_000, 'old')])
  const undo = path.join(directory, 'level.undo')
  const tables = fs.readdirSync(undo, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ldb'))
  const file = path.join(undo, tables[0] ?? assert.fail('no table'))
  flipBit(file, fs.readFileSync(file).indexOf(MARK.slice(1)))
  await assert.rejects(view.getMany([HIT]), (error: Error) => isDamaged(error.cause))
  await view.close()
  await poll('its files are deleted', 30_000, () => fs.readdirSync(undo).length === 0)
})

test('the links of sound tables are removed', async (t) => {
  const { store, engine, directory } = await running(t, 'none')
  await engine.compact(DATA_RANGE)
  const numbers = (folder: string, name: RegExp): number[] =>
    fs.readdirSync(path.join(directory, folder)).flatMap((each) => (name.test(each) ? [Number.parseInt(each, 10)] : []))
  assert.deepEqual(new Set(numbers('level.unverified', /./)), new Set(numbers('level', /\.ldb$/)))
  await store.close()
  assert.equal(fs.existsSync(path.join(directory, 'level.unverified')), false)
})

test('openStore neither misses nor overwrites a key whose table has become corrupt', async () => {
  const directory = temporaryDirectory()
  await using db = await openStore(directory, { cacheBytes: 1 << 20 })
  const random = new SeededRandom(TEST_SEED)
  const key = (i: number): string => `${String(i).padStart(3, '0')}${i === 20 ? MARK : ''}`
  const value = Buffer.from(Uint8Array.from({ length: 70_000 }, () => random.below(256)))
  for (let i = 0; i < 800; i++) await db.put(key(i), value)
  // The record cache does not take values of this size.
  assert.deepEqual(Buffer.from((await db.get(key(20))) ?? []), value)
  const files = (): string[] =>
    fs.readdirSync(path.join(directory, 'level')).map((name) => path.join(directory, 'level', name))
  const tablesWithKey = () => files().filter((file) => file.endsWith('.ldb') && fs.readFileSync(file).includes(MARK))
  // A compaction can delete a file between its listing and its use.
  await poll('the key is corrupt in every table', 30_000, () => {
    const tables = tablesWithKey()
    for (const file of tables) flipBit(file, fs.readFileSync(file).indexOf(MARK) + 1)
    return tables.length > 0
  })
  await Promise.all([
    assert.rejects(db.get(key(20)), FlotillaError),
    assert.rejects(db.put(key(20), 'other', { ifAbsent: true }), FlotillaError),
  ])
})
