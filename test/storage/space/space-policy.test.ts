/** The space policy, and the ledger that supplies its counts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { DiskStats } from '../../../src/base/index.ts'
import { MemoryDisk, MemoryKvStore } from '../../../src/storage/engines/memory/index.ts'
import { assessDisk, compactionRoomBytes, UNKNOWN_DISK } from '../../../src/storage/index.ts'
import { ChecksummedKvStore } from '../../../src/storage/integrity/checksummed-kv-store.ts'
import { engineKey, engineRange, LEDGER_RANGE } from '../../../src/storage/layout.ts'
import { RangeLedger } from '../../../src/storage/space/range-ledger.ts'
import { type Extent, planSpace } from '../../../src/storage/space/space-policy.ts'
import { measureExtent } from '../../../src/storage/space/surveyor.ts'
import { scaled } from '../../support/scale.ts'

const MiB = 1024 * 1024
const ALL = engineRange({ start: '', end: undefined })
const LEFT = engineRange({ start: '', end: 'm' })
const RIGHT = engineRange({ start: 'm', end: undefined })

function diskWith(availableMiB: number, capacityMiB = 1_000): DiskStats {
  const state = availableMiB < 100 ? 'full' : 'ample'
  return { capacityBytes: capacityMiB * MiB, availableBytes: availableMiB * MiB, reserveBytes: 100 * MiB, state }
}

function extentOf(counts: Partial<Extent>): Extent {
  const clean = { garbageBytes: 0, suspectBytes: 0, tombstones: 0, isUncounted: false }
  return { start: 'a', end: 'b', bytes: 60 * MiB, ...clean, ...counts }
}

function compactions(disk: DiskStats, ...extents: Extent[]): string[] {
  return planSpace({ disk, engine: { bytes: 500 * MiB, extents } }).compactions.map(({ start, end }) => start + end)
}

test('the less space is free, the less garbage a range may keep', () => {
  const isDueAt = (counts: Partial<Extent>): boolean[] =>
    [500, 250, 150, 50].map((availableMiB) => compactions(diskWith(availableMiB), extentOf(counts)).length > 0)
  assert.deepEqual(isDueAt({ garbageBytes: 30 * MiB }), [true, true, true, true])
  assert.deepEqual(isDueAt({ garbageBytes: 12 * MiB }), [false, true, true, true])
  assert.deepEqual(isDueAt({ suspectBytes: 12 * MiB }), [false, false, true, true])
  assert.deepEqual(isDueAt({ isUncounted: true }), [false, false, true, true])
  assert.deepEqual(isDueAt({ garbageBytes: MiB }), [false, false, false, true])
  assert.deepEqual(isDueAt({ suspectBytes: MiB }), [false, false, false, false])
  assert.deepEqual(isDueAt({ bytes: 4 * MiB, garbageBytes: 4 * MiB }), [false, false, true, true])
})

test('evenly spread overwrites are compacted before they use up the spare space', () => {
  const isDue = (availableMiB: number, suspectMiB: number): boolean =>
    compactions(diskWith(availableMiB), extentOf({ bytes: 800 * MiB, suspectBytes: suspectMiB * MiB })).length > 0
  assert.deepEqual([isDue(180, 39), isDue(180, 41), isDue(101, 24), isDue(101, 26)], [false, true, false, true])
})

test('a small store on a large, crowded disk is not rewritten on suspicion', () => {
  const engine = { bytes: 60 * MiB, extents: [extentOf({ isUncounted: true })] }
  assert.deepEqual(planSpace({ disk: diskWith(20_000, 1_000_000), engine }).compactions, [])
})

test('removed replicas wait for the next removal only while the disk has room', () => {
  const garbage = { bytes: 60 * MiB, garbageBytes: 60 * MiB, tombstones: 100_000 }
  const extents = [extentOf({ ...garbage, isGap: true }), extentOf({ ...garbage, start: 'c', end: 'd' })]
  const startsAt = (availableMiB: number, expectsRemovals: boolean): string[] =>
    planSpace({ disk: diskWith(availableMiB), engine: { bytes: 500 * MiB, extents }, expectsRemovals }).compactions.map(
      ({ start }) => start,
    )
  assert.deepEqual([startsAt(500, true), startsAt(500, false), startsAt(250, true)], [['c'], ['a', 'c'], ['a', 'c']])
})

test('a range counts as garbage from three times its live records, until it is compacted', async () => {
  const ledger = new RangeLedger()
  const garbageMiB = async (diskMiB: number): Promise<number> =>
    (await measureExtent({ approximateBytes: async () => diskMiB * MiB }, ledger.countsOf(ALL), undefined))
      .garbageBytes / MiB
  assert.equal(await garbageMiB(30), 0)
  ledger.recordShrunk(ALL, 10 * MiB)
  assert.deepEqual([await garbageMiB(30), await garbageMiB(29)], [20, 0])
  ledger.beginCompaction(ALL)()
  assert.equal(await garbageMiB(30), 0)
})

test('a reserve of 0 also disables the check of the pending compaction', () => {
  const space = { capacityBytes: 100 * MiB, availableBytes: 10 * MiB }
  const stateWith = (bytes: number) =>
    assessDisk(space, { reserve: { bytes }, warnAt: [] }, UNKNOWN_DISK, { compactingBytes: 0, pendingBytes: 20 * MiB })
      .state
  assert.deepEqual([stateWith(MiB), stateWith(0)], ['exhausted', 'ample'])
  assert.equal(compactionRoomBytes(0, 20 * MiB), Number.NEGATIVE_INFINITY)
})

test('neighbours share a compaction, and the ranges with the most garbage come first', () => {
  const extents = [
    extentOf({ start: 'a', end: 'b', bytes: 20 * MiB, garbageBytes: 11 * MiB }),
    extentOf({ start: 'b', end: 'c', bytes: 20 * MiB, garbageBytes: 11 * MiB }),
    extentOf({ start: 'c', end: 'd' }),
    extentOf({ start: 'd', end: 'e', garbageBytes: 60 * MiB }),
  ]
  assert.deepEqual(compactions(diskWith(500), ...extents), ['de', 'ac'])
  assert.deepEqual(compactions(diskWith(50), ...extents), ['de', 'ab', 'bc'])
})

test('logs keep the entries of absent members until the disk is close to its reserve', () => {
  const planAt = (availableMiB: number, logMiB: number): boolean[] => {
    const plan = planSpace({ disk: diskWith(availableMiB), log: { bytes: logMiB * MiB, limitBytes: 40 * MiB } })
    return [plan.shortensLogs, plan.dropsRetainedEntries]
  }
  assert.deepEqual(planAt(111, 40), [false, false])
  assert.deepEqual(planAt(111, 41), [true, false])
  assert.deepEqual(planAt(109, 40), [false, true])
  assert.deepEqual(planAt(99, 1), [true, true])
})

test('until the index is pruned, its live entries outnumber those that may be stale', async () => {
  await fc.assert(
    fc.property(fc.nat(1_000), fc.nat(1_000), fc.nat(1_000), (kept, added, removed) => {
      const { prunesIndex } = planSpace({ disk: undefined, index: { kept, added, removed, sincePassMs: 5_000 } })
      // At worst, each added entry has replaced a live one, and each removed entry was live.
      if (!prunesIndex) assert.ok(added <= Math.max(0, kept - removed))
      if (added + removed < kept / 2) assert.equal(prunesIndex, false)
    }),
    { numRuns: scaled(200) },
  )
})

test('only the dense tombstones of a large shard are compacted', async () => {
  const ledger = new RangeLedger()
  for (let i = 0; i < 24_000; i++)
    ledger.recordTombstone(engineKey(i % 4 === 0 ? `data/${i % 97}` : `queue/${100_000 + i}`))
  // All live data lies under `data/`.
  const kv = { approximateBytes: async ({ start }: { start: string }) => (start < engineKey('queue/') ? 90 * MiB : 0) }
  const extents = [await measureExtent(kv, ledger.countsOf(ALL), undefined)]
  const [planned, ...others] = planSpace({ disk: undefined, engine: { bytes: 90 * MiB, extents } }).compactions
  assert(planned !== undefined && others.length === 0)
  assert.ok(planned.start >= engineKey('queue/') && planned.tombstones > 12_000, JSON.stringify(planned))

  const { deletedBytes } = ledger.countsOf(ALL)
  ledger.beginCompaction(planned)()
  assert.ok(ledger.countsOf(ALL).tombstones < 10_000)
  assert.equal(ledger.countsOf(ALL).deletedBytes, deletedBytes, 'the rest of the shard may have all of them')
})

test('garbage is scaled by the compression of its range', async () => {
  const ledger = new RangeLedger()
  ledger.countsOf(ALL)
  ledger.recordLiveBytes(ALL, 90 * MiB)
  ledger.recordDeleted(engineKey('a'), 10 * MiB)
  const extent = await measureExtent({ approximateBytes: async () => 5 * MiB }, ledger.countsOf(ALL), undefined)
  assert.deepEqual([extent.garbageBytes, extent.suspectBytes], [0.5 * MiB, 4.5 * MiB])
})

test('a compaction clears the counts from before its start, unless its range has been merged since', () => {
  const ledger = new RangeLedger()
  ledger.countsOf(LEFT)
  ledger.recordDeleted(engineKey('a'), 700)
  const clear = ledger.beginCompaction(LEFT)
  ledger.recordDeleted(engineKey('b'), 30)
  ledger.recordDeleted(engineKey('x'), 5)
  clear()
  const summary = (range: typeof ALL) => [ledger.countsOf(range).deletedBytes, ledger.countsOf(range).isUncounted]
  assert.deepEqual(
    [summary(LEFT), summary(RIGHT)],
    [
      [30, false],
      [5, true],
    ],
  )

  const clearLate = ledger.beginCompaction(LEFT)
  assert.deepEqual(summary(ALL), [35, true])
  clearLate()
  assert.deepEqual(summary(ALL), [35, true])
  assert.deepEqual(
    [summary(LEFT), summary(RIGHT)],
    [
      [35, true],
      [35, true],
    ],
  )
})

function ledgerStorage() {
  const disk = new MemoryDisk()
  const raw = new MemoryKvStore(disk)
  const kv = new ChecksummedKvStore(raw, false)
  const saveAndLoad = async (ledger: RangeLedger): Promise<RangeLedger> => {
    const batch = kv.batch()
    ledger.addToBatch(batch)
    await batch.write()
    return await RangeLedger.load(raw, kv)
  }
  return { disk, raw, kv, saveAndLoad }
}

test('counts survive a restart, a merge deletes a record, and a corrupt record counts as missing', async () => {
  const { disk, raw, kv, saveAndLoad } = ledgerStorage()
  const keys = (): string[] => [...disk.table.entries(LEDGER_RANGE, false)].map(([key]) => key)
  const first = new RangeLedger()
  first.countsOf(LEFT)
  first.recordDeleted(engineKey('a'), MiB)
  first.recordDeleted(engineKey('x'), 2 * MiB)
  first.recordLiveBytes(RIGHT, 3 * MiB)
  const second = await saveAndLoad(first)
  const { deletedBytes, liveBytes, isUncounted } = second.countsOf(RIGHT)
  assert.deepEqual([deletedBytes, liveBytes, isUncounted], [2 * MiB, 3 * MiB, true])
  assert.deepEqual(
    disk.table.get(`\x05${RIGHT.start}`)?.subarray(6),
    Buffer.from('0200000020000000000000000000000030000100000000000111', 'hex'),
  )

  second.countsOf(ALL)
  assert.equal((await saveAndLoad(second)).countsOf(ALL).deletedBytes, 3 * MiB)
  assert.equal(keys().length, 1)

  disk.corrupt(keys()[0] ?? '', Buffer.from('?'))
  const third = await RangeLedger.load(raw, kv)
  assert.equal(third.countsOf(ALL).deletedBytes, 0)
  await saveAndLoad(third)
  assert.deepEqual(keys(), [])
})

test('a record is saved again after 64 KiB of deletions, or 16 times its own size', async () => {
  for (const [keyBytes, deletedKiB] of [
    [10, 64],
    [4_000, 2_002],
  ] as const) {
    const { saveAndLoad } = ledgerStorage()
    const ledger = new RangeLedger()
    for (let i = 0; i < 32; i++) ledger.recordTombstone(engineKey(`${i}`.padEnd(keyBytes, 'k')))
    ledger.recordDeleted(engineKey('a'), 100 * MiB)
    await saveAndLoad(ledger)
    ledger.recordDeleted(engineKey('a'), (deletedKiB - 1) * 1024)
    assert.equal(ledger.hasUnsaved, false)
    ledger.recordDeleted(engineKey('a'), 1024)
    assert.equal(ledger.hasUnsaved, true)
  }
})

test('a compaction clears the saved counts of a range with long keys', async () => {
  const { saveAndLoad } = ledgerStorage()
  const ledger = new RangeLedger()
  for (let i = 0; i < 32; i++) ledger.recordTombstone(engineKey(`${i}`.padEnd(4_000, 'k')))
  assert.equal((await saveAndLoad(ledger)).countsOf(ALL).deletedBytes, 32 * 4_001)
  ledger.beginCompaction(ALL)()
  assert.equal((await saveAndLoad(ledger)).countsOf(ALL).deletedBytes, 0)
})

test('short-lived processes sample the same keys as one process', async () => {
  const { saveAndLoad } = ledgerStorage()
  const single = new RangeLedger()
  let restarted = new RangeLedger()
  for (let i = 1; i <= 15_000; i++) {
    for (const ledger of [single, restarted]) ledger.recordTombstone(engineKey(`${i}`.padStart(300, '0')))
    if (i % 300 === 0) {
      restarted.recordDeleted(engineKey('0'), MiB)
      restarted = await saveAndLoad(restarted)
    }
  }
  assert.equal(single.countsOf(ALL).samples.length, 29)
  assert.deepEqual(restarted.countsOf(ALL).samples, single.countsOf(ALL).samples)
})

test("a survey's samples stay within its range when that is merged", () => {
  const ledger = new RangeLedger()
  ledger.countsOf(LEFT)
  ledger.recordTombstone(engineKey('x'))
  const surveyed = [ledger.countsOf(LEFT), ledger.countsOf(RIGHT)]
  ledger.countsOf(ALL)
  ledger.recordTombstone(engineKey('a'))
  assert.deepEqual(
    surveyed.map(({ samples }) => samples),
    [[], [engineKey('x')]],
  )
})

test('a merge keeps the samples of the range with more tombstones', () => {
  for (const [many, few] of ['ax', 'xa']) {
    const ledger = new RangeLedger()
    ledger.countsOf(LEFT)
    for (let i = 0; i < 1_000; i++) ledger.recordTombstone(engineKey(`${i < 100 ? few : many}${i}`))
    const { samples, stride } = ledger.countsOf(many === 'a' ? LEFT : RIGHT)
    const merged = ledger.countsOf(ALL)
    assert.deepEqual([merged.samples, merged.stride, merged.tombstones], [samples, stride, 1_000])
  }
})

test('the samples of tombstones survive a restart, until their part is compacted', async () => {
  const { saveAndLoad } = ledgerStorage()
  const range = engineRange({ start: '', end: '\xff' })
  const summary = (ledger: RangeLedger) => {
    const { samples, stride, tombstones } = ledger.countsOf(range)
    return { samples, stride, tombstones }
  }
  const ledger = new RangeLedger()
  ledger.countsOf(range)
  for (let i = 0; i < 20_480; i++) ledger.recordTombstone(engineKey(`\0\xc4\x80/${100_000 + i}`))
  const restarted = await saveAndLoad(ledger)
  const samples = Array.from({ length: 20 }, (_, i) => engineKey(`\0\xc4\x80/${101_023 + 1_024 * i}`))
  assert.deepEqual(summary(restarted), { samples, stride: 1_024, tombstones: 20_480 })

  restarted.beginCompaction({ start: range.start, end: samples[7] ?? '' })()
  assert.deepEqual(summary(await saveAndLoad(restarted)), {
    samples: samples.slice(8),
    stride: 1_024,
    tombstones: 12_288,
  })
})
