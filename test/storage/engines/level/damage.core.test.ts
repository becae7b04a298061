/**
 * Alters, truncates and deletes real LevelDB files. The next open must yield a working engine in which each group is
 * current, at an earlier valid state, or reported as corrupt.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { before, test } from 'node:test'
import { LevelKvStore } from '../../../../src/storage/engines/level/index.ts'
import { Manifest } from '../../../../src/storage/engines/level/manifest.ts'
import {
  type Compression,
  type DataStore,
  DataStoreError,
  type KeyRange,
  type LossListener,
  openDataStore,
  UNKNOWN_GROUP,
} from '../../../../src/storage/index.ts'
import { hasOwnKeys, WHOLE_ENGINE } from '../../../../src/storage/layout.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { bytes, text } from '../../../support/bytes.ts'
import { testClock } from '../../../support/clocks/real-clock.ts'
import { compressionOf, countBlocks } from '../../../support/storage/compression.ts'
import { withCode } from '../../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const GROUPS = [1, 2, 3] as const
const ROUNDS = 12
const KEYS = 400
/** How many bytes are changed in each file, one at a time. */
const PLACES = 6
/** LevelDB begins a new file when it has collected this much. */
const WRITE_BUFFER_BYTES = 64 * 1024

/** The compression of the earlier and the last rounds. */
const SETTINGS = { none: ['none', 'none'], snappy: ['snappy', 'snappy'], mixed: ['snappy', 'none'] } as const
type Tables = keyof typeof SETTINGS

/** What a process had when it ended: tables of several levels, a write-ahead file with several flushes in it. */
const originals = temporaryDirectory()
const original = path.join(originals, 'none')

async function engineOf(directory: string, setting: Compression) {
  const compression = await compressionOf(setting)
  return { kind: 'classic-level', directory, compression, writeBufferBytes: WRITE_BUFFER_BYTES } as const
}

/** The name of the directory determines its compression. */
async function open(directory: string, clock = testClock): Promise<DataStore> {
  return await openDataStore({
    engine: await engineOf(directory, path.basename(directory) === 'snappy' ? 'snappy' : 'none'),
    overlayBytes: 32 << 20,
    clock,
    hasLog: true,
    // Leave the tables to the scrubber, as in a large store.
    startupCheckBytes: 0,
    onFatal: () => {},
  })
}

function rangeOf(group: number): KeyRange {
  return { start: `${group}-`, end: `${group}.` }
}

/** Each round writes every fourth key anew, and deletes some of the rest. */
function contentOf(group: number, round: number): Map<string, string> {
  const content = new Map<string, string>()
  for (let i = 1; i <= round; i++) {
    for (let key = i % 4; key < KEYS; key += 4) {
      const name = `${group}-${String(key).padStart(4, '0')}`
      if ((key + i) % 7 === 0) content.delete(name)
      else content.set(name, `round ${i} of ${name}`)
    }
  }
  return content
}

before(async () => {
  for (const [tables, [first, second]] of Object.entries(SETTINGS)) {
    const directory = path.join(originals, tables)
    if (first === second) await writeRounds(directory, first, 1, ROUNDS)
    else {
      await writeRounds(directory, first, 1, ROUNDS - 3)
      await writeRounds(directory, second, ROUNDS - 2, ROUNDS)
    }
  }
})

async function writeRounds(directory: string, setting: Compression, first: number, last: number): Promise<void> {
  const fresh = await openDataStore({
    engine: await engineOf(directory, setting),
    overlayBytes: 32 << 20,
    clock: testClock,
    onFatal: assert.fail,
  })
  for (let round = first; round <= last; round++) {
    for (const group of GROUPS) {
      const now = contentOf(group, round)
      const then = contentOf(group, round - 1)
      for (const [key, value] of now) if (then.get(key) !== value) fresh.put(group, key, bytes(value))
      for (const key of then.keys()) if (!now.has(key)) fresh.delete(group, key)
      fresh.setState(group, bytes(String(round)))
    }
    await fresh.flush()
  }
  await fresh.close()
}

function copy(tables: Tables = 'none'): string {
  const directory = path.join(temporaryDirectory(), tables)
  cpSync(path.join(originals, tables), directory, { recursive: true })
  return directory
}

function filesOf(directory: string): string[] {
  return readdirSync(path.join(directory, 'level')).map((name) => path.join(directory, 'level', name))
}

/** Ends groups as a store does. */
class Ended implements LossListener {
  readonly groups = new Set<number>()
  readonly reasons: string[] = []
  hasFinished = false

  lost(range: KeyRange): boolean {
    for (const group of GROUPS) {
      const { start, end = '' } = rangeOf(group)
      if (start < (range.end ?? '\xff') && range.start < end) this.groups.add(group)
    }
    return true
  }

  found(reason: string): void {
    this.reasons.push(reason)
  }

  finished(): void {
    this.hasFinished = true
  }
}

/** What the store knows of a group once it serves: damaged, or its round, with exactly the keys of that. */
async function judge(store: DataStore, ended: Ended): Promise<Map<number, number | 'damaged'>> {
  const found = new Map<number, number | 'damaged'>()
  const named = new Set(store.damaged().map(({ group }) => group))
  for (const group of GROUPS) {
    const state = text(store.state(group))
    if (state === undefined)
      assert.ok(named.has(group) || named.has(UNKNOWN_GROUP), `group ${group} is gone without a word`)
    if (state === undefined || named.has(group) || ended.groups.has(group)) {
      found.set(group, 'damaged')
      continue
    }
    try {
      const page = await store.scan({
        ...rangeOf(group),
        reverse: false,
        itemsMax: 10_000,
        bytesMax: 1 << 24,
        keysOnly: false,
      })
      const content = new Map(page.items.map(({ key, value }) => [key, text(value)]))
      assert.deepEqual(content, contentOf(group, Number(state)), `group ${group} is whole at round ${state}`)
      found.set(group, Number(state))
    } catch (error) {
      if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED') throw error
      found.set(group, 'damaged')
    }
  }
  return found
}

/** Opens the directory, waits for a full scrub, and rebuilds every corrupt group. */
async function reopen(
  directory: string,
): Promise<{ readonly found: Map<number, number | 'damaged'>; readonly reasons: string[] }> {
  const store = await open(directory)
  const ended = new Ended()
  store.setScrubRate(2 ** 40)
  store.watchLosses(ended)
  await poll('everything was looked at', 30_000, async () => ended.hasFinished)
  const found = await judge(store, ended)
  const reasons = [...store.damaged().map(({ reason }) => reason), ...ended.reasons]
  const damaged = GROUPS.filter((group) => found.get(group) === 'damaged')
  await Promise.all(damaged.map((group) => store.destroyGroup(group, rangeOf(group), bytes('here it lay'))))
  for (const group of damaged) {
    const page = await store.scan({ ...rangeOf(group), reverse: false, itemsMax: 1, bytesMax: 1000, keysOnly: false })
    assert.deepEqual(page.items, [], 'nothing of it comes back')
  }
  await store.close()
  return { found, reasons }
}

/** The same at each run. */
function places(size: number): number[] {
  const count = Math.min(size, PLACES)
  return Array.from({ length: count }, (_, i) => Math.floor(((i + 0.5) * size) / count))
}

test('an unmodified directory is intact', async () => {
  for (const tables of ['none', 'snappy', 'mixed'] as const) {
    const { snappy, none } = countBlocks(path.join(originals, tables))
    assert.deepEqual([snappy > 0, none > 0], [tables !== 'none', tables !== 'snappy'], tables)
    const { found, reasons } = await reopen(copy(tables))
    assert.deepEqual([...found.values()], [ROUNDS, ROUNDS, ROUNDS])
    assert.deepEqual(reasons, [])
  }
})

test('every kind of file is there to be damaged', () => {
  const kinds = new Set(filesOf(original).map((file) => path.basename(file).replace(/[0-9]+/, '#')))
  assert.deepEqual([...kinds].sort(), ['#.ldb', '#.log', 'CHECKED', 'CURRENT', 'LOCK', 'LOG', 'MANIFEST-#'])
})

for (const [kind, tables] of [
  ...[/\.ldb$/, /\.log$/, /MANIFEST/, /CHECKED/, /CURRENT/, /LOCK$/, /LOG$/].map((each) => [each, 'none'] as const),
  [/\.ldb$/, 'snappy'],
  [/\.ldb$/, 'mixed'],
] as const) {
  const files = (): string[] => filesOf(path.join(originals, tables)).filter((name) => kind.test(name))

  test(`a changed bit or byte in ${kind} is never served (compression: ${tables})`, async () => {
    for (const file of files()) {
      const { size } = statSync(file)
      for (const [i, place] of places(size).entries()) {
        const directory = copy(tables)
        const damaged = path.join(directory, 'level', path.basename(file))
        const content = readFileSync(damaged)
        content[place] = i % 2 === 0 ? (content[place] ?? 0) ^ (1 << (i % 8)) : (content[place] ?? 0) ^ 0xff
        writeFileSync(damaged, content)
        const { reasons } = await reopen(directory)
        // The end of a table has room that means nothing.
        if (file.endsWith('.ldb') && place < size - 48) assert.notDeepEqual(reasons, [], `${file} at ${place}`)
        rmSync(path.dirname(directory), { recursive: true })
      }
    }
  })

  test(`${kind}, cut short or gone, is noticed or does not matter (compression: ${tables})`, async () => {
    for (const file of files()) {
      const { size } = statSync(file)
      for (const length of new Set([undefined, 0, size >> 1, Math.max(0, size - 1)])) {
        const directory = copy(tables)
        const damaged = path.join(directory, 'level', path.basename(file))
        if (length === undefined) rmSync(damaged)
        else truncateSync(damaged, length)
        await reopen(directory)
        rmSync(path.dirname(directory), { recursive: true })
      }
    }
  })
}

test('an engine that cannot open is moved aside, and the loss is recorded', async () => {
  const directory = copy()
  rmSync(path.join(directory, 'level', 'CURRENT'))
  const names = readdirSync(path.join(directory, 'level'))
  for (let start = 0; start < 2; start++) {
    const store = await open(directory)
    const [lost] = store.damaged()
    assert.equal(lost?.group, UNKNOWN_GROUP)
    assert.match(lost.reason, /CURRENT.*put aside.*level\.damaged-1/)
    assert.deepEqual([...store.groups()], [])
    if (start === 1) store.forgetLostEngine()
    await store.close()
  }
  assert.deepEqual(readdirSync(path.join(directory, 'level.damaged-1')), names)
  const store = await open(directory)
  assert.deepEqual(store.damaged(), [])
  await store.close()
})

test('an engine that is gone although there are logs is one that was lost', async () => {
  const directory = copy()
  rmSync(path.join(directory, 'level'), { recursive: true })
  const store = await open(directory)
  assert.deepEqual(
    store.damaged().map(({ group }) => group),
    [UNKNOWN_GROUP],
  )
  await store.close()
})

test('a new table is scrubbed only after some minutes', async (t) => {
  // The clock stands still, because the scrubber slows down when its timers are late, as on a busy machine.
  let nowMs = 0
  const store = await open(copy(), { ...testClock, nowMs: () => nowMs })
  t.after(() => store.close())
  const ended = new Ended()
  store.setScrubRate(2 ** 40)
  store.watchLosses(ended)
  await poll('everything that was there was looked at', 30_000, async () => ended.hasFinished)
  for (const round of ['one', 'two']) {
    for (let i = 0; i < LARGE_KEYS; i++) store.put(1, `1-${round}-${i}`, largeValue(1, i))
    store.setState(1, bytes(round))
    await store.flush()
  }
  await poll('the new tables were met', 30_000, async () => store.scrub.unseen > 0)
  const { bytes: read } = store.scrub
  // Long enough for some more looks at what is due.
  await new Promise((resolve) => setTimeout(resolve, 2_500))
  assert.equal(store.scrub.bytes, read)
  assert.ok(store.scrub.unseen > 0)
  nowMs = 11 * 60_000
  await poll('they were looked at, too', 30_000, async () => store.scrub.unseen === 0)
})

test('a table that is cut short while the engine has it mapped ends no process', async () => {
  const directory = copy()
  const store = await open(directory)
  const ended = new Ended()
  store.setScrubRate(2 ** 40)
  store.watchLosses(ended)
  await poll('everything was looked at', 30_000, async () => ended.hasFinished)
  // The engine has all tables open by now.
  assert.deepEqual([...(await judge(store, ended)).values()], [ROUNDS, ROUNDS, ROUNDS])
  const tables = filesOf(directory).filter((file) => file.endsWith('.ldb'))
  const sizes = tables.map((file) => statSync(file).size)
  for (const file of tables) truncateSync(file, 100)
  await poll('the files have their length again', 10_000, async () =>
    tables.every((file, i) => statSync(file).size === sizes[i]),
  )
  await poll('the damage was found', 30_000, async () => ended.groups.size === GROUPS.length)
  await store.close().catch((error: unknown) => assert.ok(withCode('DAMAGED')(error), String(error)))
  await reopen(directory)
})

/** Values large enough for tables that have keys of users and nothing else; answers those tables. */
async function largeStore(directory: string): Promise<string[]> {
  mkdirSync(directory)
  const store = await open(directory)
  store.forgetLostEngine()
  for (const group of GROUPS) {
    for (let i = 0; i < LARGE_KEYS; i++) store.put(group, `${group}-${i}`, largeValue(group, i))
    store.setState(group, bytes('large'))
    await store.flush()
  }
  await store.close()
  const level = path.join(directory, 'level')
  const compression = path.basename(directory) === 'snappy' ? 'snappy' : 'none'
  const raw = await LevelKvStore.open({
    directory: level,
    cacheBytes: 1 << 20,
    writeBufferBytes: 1 << 20,
    compression,
    tableBytes: compression === 'snappy' ? 1 << 20 : 8 << 20,
  })
  await raw.compact(WHOLE_ENGINE)
  await raw.close()
  const manifest = await Manifest.find(level)
  return [...(await manifest.readOn()).values()]
    .filter(({ firstKey }) => !hasOwnKeys({ start: Buffer.from(firstKey).toString('latin1'), end: '' }))
    .map(({ number }) => `${String(number).padStart(6, '0')}.ldb`)
}

const LARGE_KEYS = 200
/** Requests an urgent, unpaced scrub. */
const ALL: KeyRange = { start: '', end: undefined }

/** Even compressed, these fill several tables. */
function largeValue(group: number, i: number): Buffer {
  const noise = createHash('shake256', { outputLength: 2_500 }).update(`${group} ${i}`).digest('base64')
  return Buffer.alloc(40_000, `${group} ${i} ${noise}`)
}

const TABLE_DAMAGES: Readonly<Record<string, (file: string) => void>> = {
  'is gone': (file) => rmSync(file),
  'is cut short': (file) => truncateSync(file, statSync(file).size >> 1),
  'has a changed value': (file) => flipAt(file, statSync(file).size >> 1),
  'has a changed end': (file) => flipAt(file, statSync(file).size - 1),
  'has a changed index': (file) => flipAt(file, statSync(file).size - 100),
}

function flipAt(file: string, place: number): void {
  const content = readFileSync(file)
  content[place] = (content[place] ?? 0) ^ 16
  writeFileSync(file, content)
}

for (const name of ['none', 'snappy']) {
  test(`a corrupt table of user keys affects only the groups with keys in it (compression: ${name})`, async () => {
    const large = path.join(temporaryDirectory(), name)
    const tables = await largeStore(large)
    assert.ok(tables.length >= 2, `${tables.length} tables`)
    for (const [what, damage] of Object.entries(TABLE_DAMAGES)) {
      const directory = path.join(temporaryDirectory(), name)
      cpSync(large, directory, { recursive: true })
      damage(path.join(directory, 'level', tables.at(-1) ?? ''))
      const store = await open(directory)
      const ended = new Ended()
      store.setScrubRate(2 ** 40)
      store.watchLosses(ended)
      store.examine(ALL)
      await poll('everything was looked at', 30_000, async () => ended.hasFinished)
      assert.deepEqual(store.damaged(), [], what)
      assert.notDeepEqual(ended.reasons, [], what)
      assert.ok(
        ended.groups.has(3) && !ended.groups.has(1),
        `a table that ${what} ended ${[...ended.groups].join()}: ${ended.reasons}`,
      )
      for (const group of GROUPS) {
        if (ended.groups.has(group)) {
          // As when it is rebuilt.
          await store.destroyGroup(group, rangeOf(group), bytes('gone'))
          for (let i = 0; i < LARGE_KEYS; i++) store.put(group, `${group}-${i}`, largeValue(group, i))
          store.setState(group, bytes('large'))
          await store.flush()
        }
        const keys = Array.from({ length: LARGE_KEYS }, (_, i) => `${group}-${i}`)
        const values = await store.getMany(keys)
        for (const [i, value] of values.entries())
          assert.ok(value && largeValue(group, i).equals(value), `${what}: ${keys[i]}`)
      }
      await poll('nothing is noted any more', 10_000, async () => !existsSync(path.join(directory, 'damage.json')))
      await store.close()
      // The excised table stays valid.
      const again = await open(directory)
      const quiet = new Ended()
      again.setScrubRate(2 ** 40)
      again.watchLosses(quiet)
      again.examine(ALL)
      await poll('everything was looked at again', 30_000, async () => quiet.hasFinished)
      assert.deepEqual([quiet.reasons, again.damaged()], [[], []], what)
      await again.close()
      rmSync(path.dirname(directory), { recursive: true })
    }
  })
}
