/** The cost of verifying reads, and the table index and filter that it depends on. */
import assert from 'node:assert/strict'
import fsSync, { existsSync, promises as fs } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { crc32c } from '../../../../src/storage/engines/level/crc32c.ts'
import { EarlyChecks } from '../../../../src/storage/engines/level/early-checks.ts'
import { Manifest, nameOf } from '../../../../src/storage/engines/level/manifest.ts'
import { ReadVerifier, TRUST_MS } from '../../../../src/storage/engines/level/read-verifier.ts'
import { OVERRUN_MS_MAX, POOL_MS_MIN } from '../../../../src/storage/engines/level/sync-reads.ts'
import { checkTable } from '../../../../src/storage/engines/level/table-check.ts'
import { filterHash, mayContain } from '../../../../src/storage/engines/level/table-filter.ts'
import type { TableIndex } from '../../../../src/storage/engines/level/table-index.ts'
import { TableSet } from '../../../../src/storage/engines/level/table-set.ts'
import { testClock } from '../../../support/clocks/real-clock.ts'
import { blockWith, fileHandlePrototype, flipBit } from '../../../support/storage/compression.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

/** As many as a full table has. */
const BLOCKS = 256
/** The shared prefix makes the keys longer than their index block. */
const keyOf = (i: number): string => `${'prefix/'.repeat(3)}${String(i).padStart(4, '0')}`

/** Writes one table with one record per block. */
async function writeTable(key = keyOf, valueBytes = 1024) {
  const directory = path.join(temporaryDirectory(), 'level')
  const db = new ClassicLevel(directory, { blockSize: 1024, compression: false })
  for (let i = 0; i < BLOCKS; i++) await db.put(key(i), 'v'.repeat(valueBytes))
  await db.compactRange('\0', '~')
  await db.close()
  const manifest = await Manifest.find(directory)
  const [table] = (await manifest.readOn()).values()
  assert(table !== undefined)
  return { directory, table, file: path.join(directory, nameOf(table)) }
}

test('CRC-32C gives the standard check value at any alignment, and in pieces', () => {
  for (let offset = 0; offset < 9; offset++) {
    const bytes = Buffer.from(`${'-'.repeat(offset)}123456789-`)
    assert.equal(crc32c(bytes.subarray(offset, -1)), 0xe3069283)
    assert.equal(crc32c(bytes, offset + 1, offset + 9, crc32c(bytes, offset, offset + 1)), 0xe3069283)
  }
})

test('an index locates the block of each key', async () => {
  const { table, file } = await writeTable()
  const indexes: TableIndex[] = []
  const select = (found: TableIndex) => found.entries(indexes.push(found))
  assert.deepEqual(await checkTable(file, table, { select }), [])
  const [index = assert.fail('no index')] = indexes
  const content = await fs.readFile(file)
  assert.equal(index.length, BLOCKS)
  for (let i = 0; i < BLOCKS; i++) {
    const { handle, after } = index.entry(index.blocksBelow(Buffer.from(keyOf(i))))
    assert.ok(content.subarray(handle.offset, handle.offset + handle.bytes).includes(keyOf(i)), keyOf(i))
    assert.deepEqual(after, i === 0 ? undefined : index.entry(i - 1).upTo)
  }
  assert.equal(index.blocksBelow(Buffer.from('~')), BLOCKS)
})

test('an index claims that a block reaches a key only if it does', async () => {
  for (const key of [keyOf, (i: number) => String.fromCharCode(65 + 3 * (i >> 4), 65 + 3 * (i % 16), 33)]) {
    const { table, file } = await writeTable(key)
    const indexes: TableIndex[] = []
    await checkTable(file, table, { select: (found) => found.entries(indexes.push(found)) })
    const [index = assert.fail('no index')] = indexes
    for (let block = 0; block < BLOCKS; block++) {
      assert.equal(index.reaches(block, Buffer.from(`${key(block)}\0`)), false, key(block))
      assert.equal(index.reaches(block, Buffer.from('!')), true, key(block))
    }
  }
})

test('a check finds each corrupt block, and reports a failed read', async (t) => {
  const { directory, table, file } = await writeTable()
  const corrupt = [0, 101, BLOCKS - 1].map((i) => blockWith(path.dirname(directory), keyOf(i)).offset)
  for (const offset of corrupt) flipBit(file, offset + 100)
  const defects = await checkTable(file, table, { stepBytes: 5_000 })
  assert.deepEqual(
    defects?.map((defect) => defect.kind === 'block' && defect.handle.offset),
    corrupt,
  )
  t.mock.method(await fileHandlePrototype(file), 'read', () =>
    Promise.reject(Object.assign(new Error('failed'), { code: 'EIO' })),
  )
  await assert.rejects(checkTable(file, table, {}), { code: 'IO_ERROR' })
})

test('the filter admits every key of a table, and few others', async () => {
  // All lengths modulo four, with bytes that are negative as signed characters.
  const key = (i: number): string => `${String(i).padStart(3, '0')}${'x'.repeat(i % 4)}\xe9`
  const { table, file } = await writeTable(key, 100)
  const found: { filter?: Buffer; index?: TableIndex } = {}
  await checkTable(file, table, {
    onFilter: ({ content }) => Object.assign(found, { filter: content }),
    select: (index) => Object.assign(found, { index }).index.entries(),
  })
  const { filter = assert.fail('no filter'), index = assert.fail('no index') } = found
  const admits = (text: string): boolean =>
    mayContain(filter, index.offsetOf(index.blocksBelow(Buffer.from(text))), filterHash(Buffer.from(text)))
  const keys = Array.from({ length: BLOCKS }, (_, i) => key(i))
  assert.equal(keys.filter(admits).length, BLOCKS)
  assert.ok(keys.filter((each) => admits(`${each}?`)).length < BLOCKS / 20)
})

async function verifierOf(t: TestContext, directory: string, clock = { ...testClock, nowMs: () => 0 }) {
  const verifier = new ReadVerifier(directory, clock)
  t.after(() => verifier.close())
  await verifier.tables.refresh()
  return verifier.begin()
}

/** A verifier with one table that is already open. Each synchronous read advances its clock by `disk.readMs`. */
async function countingVerifier(t: TestContext) {
  // Each block has its own filter.
  const { directory, file } = await writeTable(keyOf, 2048)
  const disk = { nowMs: 0, readMs: 0 }
  const verify = await verifierOf(t, directory, { ...testClock, nowMs: () => disk.nowMs })
  await verify([keyOf(0)])
  const pooled = t.mock.method(await fileHandlePrototype(file), 'read').mock
  const { readSync } = fsSync
  const direct = t.mock.method(fsSync, 'readSync', (...call: unknown[]) => {
    disk.nowMs += disk.readMs
    return Reflect.apply(readSync, fsSync, call)
  }).mock
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
  /** Counts the reads that verify gets, which have found values unless `isFound` is false. */
  const readsOf = async (keys: readonly string[], isFound = true) => {
    for (const mock of [pooled, direct]) mock.resetCalls()
    await verify(
      keys,
      keys.map(() => (isFound ? Buffer.of(1) : undefined)),
    )
    return { sync: direct.callCount(), pool: pooled.callCount() }
  }
  return { disk, readsOf }
}

test('each get reads its block once, and the index and the filter only if they may have hidden its key', async (t) => {
  const { disk, readsOf } = await countingVerifier(t)
  for (let i = 0; i < 2; i++) assert.deepEqual(await readsOf([keyOf(7), keyOf(7)]), { sync: 1, pool: 0 })
  assert.deepEqual(await readsOf([`${keyOf(99)}?`], false), { sync: 0, pool: 0 })
  // The uncompressed index, two parts of the filter, and the block.
  assert.deepEqual(await readsOf([keyOf(7)], false), { sync: 4, pool: 0 })
  disk.nowMs = TRUST_MS
  assert.deepEqual(await readsOf([keyOf(7)]), { sync: 1, pool: 0 })
  // Also the footer, the index, the metaindex and the filter.
  assert.deepEqual(await readsOf([keyOf(7)], false), { sync: 4, pool: 4 })
})

test('checks use the thread pool while reads are slow, and try one synchronous read after each pause', async (t) => {
  const { disk, readsOf } = await countingVerifier(t)
  const keys = Array.from({ length: 10 }, (_, i) => keyOf(20 * i))
  disk.readMs = 0.4 * OVERRUN_MS_MAX
  assert.deepEqual(await readsOf(keys), { sync: 3, pool: 7 })
  disk.nowMs += POOL_MS_MIN - 1
  assert.deepEqual(await readsOf(keys), { sync: 0, pool: 10 })
  disk.nowMs += 1
  assert.deepEqual(await readsOf(keys), { sync: 1, pool: 9 })
  Object.assign(disk, { nowMs: disk.nowMs + POOL_MS_MIN, readMs: 0 })
  assert.deepEqual(await readsOf(keys), { sync: 10, pool: 0 })
})

for (const [fastReads, cause, usesPool] of [
  [200, 'the loss of a core', false],
  [40, 'a disk', true],
] as const) {
  test(`a read of 5 ms after every ${fastReads} is taken for ${cause}`, async (t) => {
    const { disk, readsOf } = await countingVerifier(t)
    const keys = Array.from({ length: fastReads }, (_, i) => keyOf(i))
    let pooled = 0
    for (let round = 0; round < 10; round++) {
      disk.readMs = 5
      await readsOf([keyOf(7)])
      disk.readMs = 0
      for (let i = 0; i < fastReads; i += 20) pooled += (await readsOf(keys.slice(i, i + 20))).pool
    }
    assert.equal(pooled > 0, usesPool)
  })
}

test('a get passes the check of a long range, which still finds a defect in its last block', async (t) => {
  const { directory, file } = await writeTable(keyOf, 16 * 1024)
  const content = await fs.readFile(file)
  content[content.lastIndexOf('vvvvvvvv')] = 0
  await fs.writeFile(file, content)
  const verify = await verifierOf(t, directory)
  const ended: string[] = []
  const scan = assert.rejects(verify([{ start: keyOf(0), end: '~' }]), { code: 'DAMAGED' })
  await Promise.all([scan.then(() => ended.push('scan')), verify([keyOf(200)]).then(() => ended.push('get'))])
  assert.deepEqual(ended, ['get', 'scan'])
})

test('a check waits for a free file descriptor', async (t) => {
  const { directory } = await writeTable()
  const verify = await verifierOf(t, directory)
  const open = t.mock.method(fs, 'open')
  open.mock.mockImplementationOnce(() => Promise.reject(Object.assign(new Error('too many'), { code: 'EMFILE' })))
  await verify([keyOf(7)])
  assert.equal(open.mock.callCount(), 3)
})

test('a table that was checked early regains its link if it is not compacted', async (t) => {
  const { directory, table } = await writeTable()
  const { statfs } = fs
  t.mock.method(fs, 'statfs', async (folder: string) => ({ ...(await statfs(folder)), bavail: 1 }))
  syncBuiltinESMExports()
  const timers: (() => void)[] = []
  const after = (_delayMs: number, run: () => void) => ({ cancel: () => {}, at: timers.push(run) })
  const verifier = new ReadVerifier(directory, { ...testClock, after })
  t.after(() => verifier.close())
  await verifier.tables.refresh()
  await verifier.expectCompaction({ start: '', end: '~' })
  t.mock.restoreAll()
  syncBuiltinESMExports()
  assert.equal(existsSync(verifier.tables.links.fileOf(table)), false)
  for (const run of timers) run()
  await verifier.tables.refresh()
  assert.equal(existsSync(verifier.tables.links.fileOf(table)), true)
})

/** The early checks of one table in level 0, on a disk that is nearly full whenever `isFull` says so. */
async function earlyChecksOf(t: TestContext, isFull: () => boolean | Promise<boolean>) {
  const { directory, table } = await writeTable()
  const { statfs } = fs
  t.mock.method(fs, 'statfs', async (folder: string) => {
    const override = (await isFull()) && { bavail: 1 }
    return { ...(await statfs(folder)), ...override }
  })
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
  const tables = new TableSet(directory, { changed: () => {}, compacted: () => {}, truncated: () => {} })
  await tables.refresh()
  t.mock.method(tables, 'inLevel', (level: number) => (level === 0 ? [table] : []))
  let nowMs = 0
  const timers: (() => unknown)[] = []
  const after = (_delayMs: number, run: () => void) => ({ cancel: () => {}, at: timers.push(run) })
  const checks = new EarlyChecks(tables, { ...testClock, nowMs: () => nowMs, after }, TRUST_MS, () => {})
  const isLinkedAfterRenewal = async (): Promise<boolean> => {
    nowMs += TRUST_MS
    checks.onTablesChanged()
    await (timers.pop() ?? assert.fail('no timer'))()
    await tables.refresh()
    return existsSync(tables.links.fileOf(table))
  }
  await checks.expectMerge(3)
  return { table, links: tables.links, checks, isLinkedAfterRenewal }
}

test('an early check is renewed while the engine is busy and the disk stays nearly full', async (t) => {
  let isFull = true
  const { isLinkedAfterRenewal } = await earlyChecksOf(t, () => isFull)
  assert.equal(await isLinkedAfterRenewal(), false)
  isFull = false
  assert.equal(await isLinkedAfterRenewal(), true)
})

test('a table regains its link if another check ends while its renewal measures the disk', async (t) => {
  let isFull: boolean | Promise<boolean> = true
  const { table, links, checks, isLinkedAfterRenewal } = await earlyChecksOf(t, () => isFull)
  let endMeasurement = (): void => {}
  isFull = new Promise((resolve) => {
    endMeasurement = () => resolve(false)
  })
  const renewal = isLinkedAfterRenewal()
  const remove = links.remove.bind(links)
  t.mock.method(links, 'remove', async () => {
    endMeasurement()
    await renewal
    await remove([table])
  })
  isFull = true
  await checks.expect([table])
  isFull = false
  assert.equal(await isLinkedAfterRenewal(), true)
})

test('a read meets the tables that a compaction has just replaced, without a watcher', async (t) => {
  const { directory, file } = await writeTable()
  const db = new ClassicLevel(directory, { compression: false })
  await db.open()
  const verify = await verifierOf(t, directory)
  flipBit(file, (await fs.readFile(file)).lastIndexOf('vvvvvvvv'))
  await db.put(keyOf(7), 'new')
  await db.compactRange('\0', '~')
  await db.close()
  await assert.rejects(verify([keyOf(7)]), { code: 'DAMAGED' })
})

test('the manifest reports each added or deleted table once', async () => {
  const { directory, table } = await writeTable()
  const db = new ClassicLevel(directory, { compression: false })
  await db.open()
  const manifest = await Manifest.find(directory)
  await manifest.readOn()
  assert.deepEqual([[...manifest.takeChanged()], [...manifest.takeChanged()]], [[table.number], []])
  await db.put(keyOf(7), 'new')
  await db.compactRange('\0', '~')
  await db.close()
  const live = await manifest.readOn()
  const changed = manifest.takeChanged()
  assert.equal(live.has(table.number), false)
  for (const number of [table.number, ...live.keys()]) assert.ok(changed.has(number))
})

test('a scan checks the index of a level-0 table that lies wholly below it', async (t) => {
  const { directory, table, file } = await writeTable()
  const verifier = new ReadVerifier(directory, { ...testClock, nowMs: () => 0 })
  t.after(() => verifier.close())
  await verifier.tables.refresh()
  t.mock.method(verifier.tables, 'inLevel', (level: number) => (level === 0 ? [table] : []))
  const scan = () => verifier.begin()([{ start: 'x', end: 'y' }])
  await scan()
  flipBit(file, table.bytes - 100)
  await assert.rejects(scan(), { code: 'DAMAGED' })
})

test('a corrupt block beside a scan is reported, and fails the scan only if its keys are out of order', async (t) => {
  const { directory, file } = await writeTable((i) => (i < 8 ? `${i}-key` : keyOf(i)), 10)
  const suspects: number[] = []
  const verifier = new ReadVerifier(directory, testClock, {
    changed: () => {},
    truncated: () => {},
    suspect: ({ number }) => suspects.push(number),
    corruptInput: async () => assert.fail('no compaction'),
  })
  t.after(() => verifier.close())
  await verifier.tables.refresh()
  const scan = () => verifier.begin()([{ start: '!', end: '#', reverse: true }])
  const content = await fs.readFile(file)
  flipBit(file, content.indexOf('vvvv'))
  await scan()
  assert.equal(suspects.length, 1)
  // The key becomes 5-key, which is within the block's bounds.
  flipBit(file, content.indexOf('1-key'), 2)
  await assert.rejects(scan(), { code: 'DAMAGED' })
})
