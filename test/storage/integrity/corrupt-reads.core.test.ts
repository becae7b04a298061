/** Corrupts the tables of a closed store. No read may be wrong, even before the scrubber has run. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { describe, test } from 'node:test'
import { type DataEngine, type DataStore, type KeyRange, openDataStore } from '../../../src/storage/index.ts'
import { DATA_RANGE } from '../../../src/storage/layout.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { bytes, text } from '../../support/bytes.ts'
import { testClock } from '../../support/clocks/real-clock.ts'
import { blockWith, compressionOf } from '../../support/storage/compression.ts'
import { engines, openKv, withCode } from '../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

/** The suffix of one key survives prefix compression and Snappy, so it can be found in a table. */
const MARK = '<hidden>'
const keyOf = (i: number): string => `\xe9${String(i).padStart(4, '0')}${i === 1_000 ? MARK : `<${i}>`}`
const valueFor = (i: number, version: string): string => `${version} ${i}`.padEnd(300)
const KEYS = Array.from({ length: 2_000 }, (_, i) => keyOf(i))
const HIT = keyOf(1_000)
const ALL = { start: '', end: undefined }
const PAGE = { ...ALL, reverse: false, itemsMax: 5, bytesMax: 1 << 24, keysOnly: false }
const isDamaged = withCode('DAMAGED')

function open(engine: DataEngine, startupCheckBytes = 0): Promise<DataStore> {
  return openDataStore({ engine, startupCheckBytes, overlayBytes: 32 << 20, clock: testClock, onFatal: () => {} })
}

async function using(opening: Promise<DataStore>, run: (store: DataStore) => Promise<unknown>): Promise<void> {
  const store = await opening
  await run(store).finally(() => store.close())
}

/** Writes one table per version of all keys, and returns the file with the version `new`. */
async function fill(engine: DataEngine, versions: readonly string[]): Promise<string> {
  for (const version of versions) {
    await using(open(engine), async (store) => {
      for (const [i, key] of KEYS.entries()) store.put(1, key, bytes(valueFor(i, version)))
      store.setState(1, bytes(version))
    })
  }
  await (await open(engine)).close()
  assert(engine.kind !== 'memory')
  if (engine.kind === 'classic-level') return blockWith(engine.directory, valueFor(1_000, 'new')).file
  const names = fs.readdirSync(engine.directory, { recursive: true, encoding: 'utf8' })
  const tables = names.filter((name) => /\.(ldb|sst)$/.test(name)).map((name) => path.join(engine.directory, name))
  return tables.find((file) => fs.readFileSync(file).includes(valueFor(1_000, 'new'))) ?? assert.fail()
}

/** Snappy stores the first occurrence of a text as it is, so a compressed block still decodes afterwards. */
function hideKey(file: string): void {
  const content = fs.readFileSync(file)
  const at = content.indexOf(MARK.slice(1))
  assert(at >= 0)
  content.write('=', at)
  fs.writeFileSync(file, content)
}

function watchLosses(store: DataStore): (key: string) => boolean {
  const lost: KeyRange[] = []
  store.watchLosses({ lost: (range) => lost.push(range) > 0, found: () => {}, finished: () => {} })
  return (key) => lost.some(({ start, end }) => start <= key && (end === undefined || key < end))
}

async function assertOnlyBlockLost(store: DataStore): Promise<void> {
  const isLost = watchLosses(store)
  assert.deepEqual([keyOf(500), HIT, keyOf(1_500)].map(isLost), [false, true, false])
  for (const [i, value] of (await store.getMany(KEYS)).entries())
    if (!isLost(keyOf(i))) assert.equal(text(value), valueFor(i, 'new'))
  assert.deepEqual([text(store.state(1)), store.damaged()], ['new', []])
  await store.destroyGroup(1, ALL)
}

const compression = await compressionOf('snappy')

for (const { name, place } of [
  // The iterators of the legacy RocksDB binding do not verify blocks.
  ...engines.filter((engine) => ['classic-level', 'rocksdb'].includes(engine.name)),
  {
    name: 'classic-level with Snappy',
    place: (): DataEngine => ({ kind: 'classic-level', directory: temporaryDirectory(), compression }),
  },
]) {
  describe(name, () => {
    for (const versions of [['new'], ['old', 'new']]) {
      test(`every kind of read fails at a hidden key with ${versions.length - 1} older versions`, async () => {
        const engine = place()
        hideKey(await fill(engine, versions))
        const forward = { ...PAGE, start: HIT, end: `${HIT}\0` }
        const reads: ((store: DataStore) => Promise<unknown>)[] = [
          (store) => store.getMany([HIT]),
          (store) => store.scan(forward),
          (store) => store.scan({ ...PAGE, end: forward.end, reverse: true }),
          (store) => store.pin(ALL).getMany([HIT]),
          (store) => store.pin(ALL).scan({ ...forward, reverse: true }),
          async (store) => {
            const exported = store.exportSnapshot(1, forward)
            while (await exported.next());
          },
        ]
        for (const read of reads) {
          await using(open(engine), async (store) => {
            assert.deepEqual((await store.getMany([keyOf(500)])).map(text), [valueFor(500, 'new')])
            await assert.rejects(read(store), isDamaged, String(read))
            assert.equal((await store.scan({ ...PAGE, start: keyOf(1_500) })).items.length, PAGE.itemsMax)
          })
        }
      })
    }

    test('a small store is repaired at startup', async () => {
      const engine = place()
      hideKey(await fill(engine, ['old', 'new']))
      await using(open(engine, 1 << 30), assertOnlyBlockLost)
    })

    test('the scrubber finds the corrupt block of a large store, which is usable after at most one restart', async () => {
      const engine = place()
      hideKey(await fill(engine, ['new']))
      await using(open(engine), async (store) => {
        const isLost = watchLosses(store)
        await poll('a loss is reported', 30_000, () => KEYS.some((key) => isLost(`${key}\0`)))
        if (engine.kind === 'rocksdb') await assert.rejects(store.destroyGroup(1, ALL), isDamaged)
        else await poll('the block is excised', 30_000, () => store.getMany(KEYS))
      })
      await using(open(engine), async (store) => {
        await store.destroyGroup(1, ALL)
        assert.deepEqual([(await store.scan(PAGE)).items, store.damaged()], [[], []])
      })
    })

    test('a flipped bit in the index, filter or footer causes no wrong read and no failed start', async () => {
      const original = place()
      assert(original.kind !== 'memory')
      const file = path.relative(original.directory, await fill(original, ['old', 'new']))
      for (let fromEnd = 1; fromEnd < 8_000; fromEnd = Math.ceil(fromEnd * 1.8) + 20) {
        const engine = { ...original, directory: temporaryDirectory() }
        fs.cpSync(original.directory, engine.directory, { recursive: true })
        const content = fs.readFileSync(path.join(engine.directory, file))
        content.writeUInt8(content.readUInt8(content.length - fromEnd) ^ 4, content.length - fromEnd)
        fs.writeFileSync(path.join(engine.directory, file), content)
        await using(open(engine, 1 << 30), async (store) => {
          const isLost = watchLosses(store)
          for (const [i, value] of (await store.getMany(KEYS)).entries())
            if (store.damaged().length === 0 && !isLost(keyOf(i))) assert.equal(text(value), valueFor(i, 'new'))
          await store.destroyGroup(1, ALL)
        })
      }
    })
  })
}

for (const restart of [false, true]) {
  test(`LevelDB: corruption that a compaction has copied is found ${restart ? 'at the next start' : 'by the scrubber'}`, async () => {
    const engine = { kind: 'classic-level', directory: temporaryDirectory() } as const
    const file = await fill(engine, ['old', 'new'])
    hideKey(file)
    const isReported = async (store: DataStore): Promise<void> => {
      store.setScrubRate(0)
      const isLost = watchLosses(store)
      await poll('the loss is reported', 30_000, () => isLost(HIT))
    }
    await using(open(engine), async (store) => {
      // Like a worker, this handle shares the open database.
      const kv = await openKv(engine)
      await kv.compact(DATA_RANGE).finally(() => kv.close())
      assert.equal(fs.existsSync(file), false)
      await assert.rejects(store.getMany([HIT]), isDamaged)
      if (restart) return
      const view = store.pin(ALL)
      await isReported(store)
      await poll(
        'the link is removed',
        30_000,
        () =>
          !fs.existsSync(
            path.join(engine.directory, 'level.unverified', String(Number.parseInt(path.basename(file), 10))),
          ),
      )
      await assert.rejects(view.getMany([HIT]), isDamaged)
    })
    if (restart) await using(open(engine), isReported)
  })
}
