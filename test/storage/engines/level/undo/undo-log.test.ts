/** LevelDB's snapshots: the undo log that replaces long ones, and the write gate that hides short ones from compactions. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, promises, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import * as fc from 'fast-check'
import { LevelKvStore } from '../../../../../src/storage/engines/level/index.ts'
import { UndoFile } from '../../../../../src/storage/engines/level/undo/undo-file.ts'
import { RemoteCoordinator } from '../../../../../src/storage/engines/level/worker-link.ts'
import { WriteGate } from '../../../../../src/storage/engines/level/write-gate.ts'
import type { Compression } from '../../../../../src/storage/engines/table-compression.ts'
import type { EngineRange, EngineSnapshot, KvStore } from '../../../../../src/storage/kv-store.ts'
import { poll } from '../../../../../tools/dev/cluster/poll.ts'
import { bytes, text } from '../../../../support/bytes.ts'
import { scaled } from '../../../../support/scale.ts'
import { withCode } from '../../../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../../../support/temporary-directory.ts'

const MiB = 1024 * 1024
const ALL = { start: '0', end: '~' }
const FORWARD = { reverse: false, keysOnly: false, pageBytes: MiB }

type Change = readonly [key: string, value: string | undefined]

async function open(t: TestContext, compression: Compression = 'none') {
  const directory = path.join(temporaryDirectory(), 'level')
  const options = { directory, cacheBytes: MiB, writeBufferBytes: MiB, tableBytes: MiB, compression }
  const kv = await LevelKvStore.open(options)
  t.after(() => kv.close())
  return { kv, options, undo: `${directory}.undo` }
}

function write(kv: KvStore, changes: readonly Change[]): Promise<void> {
  const batch = kv.batch()
  for (const [key, value] of changes) {
    if (value === undefined) batch.delete(key)
    else batch.put(key, bytes(value))
  }
  return batch.write()
}

async function scan(snapshot: EngineSnapshot, range: EngineRange, reverse = false, items = 100): Promise<Change[]> {
  const iterator = snapshot.iterate(range, { reverse, pageBytes: MiB })
  const found: Change[] = []
  try {
    for (let page = await iterator.next(items); page.length > 0; page = await iterator.next(items)) {
      assert.ok(page.length <= items)
      for (const [key, value] of page) found.push([key, text(value)])
    }
  } finally {
    await iterator.close()
  }
  return reverse ? found.reverse() : found
}

function records(count: number, value: string | undefined, suffix = ''): Change[] {
  return Array.from({ length: count }, (_, i) => [`${10_000 + i}${suffix}`, value])
}

const megabyte = (version: number): Change[] => records(64, String(version).padEnd(MiB / 64))

function savedBytes(undo: string): number {
  const sizeOf = (name: string): number =>
    statSync(path.join(undo, name, 'values'), { throwIfNoEntry: false })?.size ?? 0
  return readdirSync(undo).reduce((sum, name) => sum + sizeOf(name), 0)
}

async function isPending(promise: Promise<unknown>): Promise<boolean> {
  return await Promise.race([promise.then(() => false), sleep(200, true)])
}

test('overlapping snapshots of any ranges, closed in any order, each keep their state', async (t) => {
  const { kv } = await open(t)
  const keys = [...'abcdef']
  const key = fc.constantFrom(...keys)
  const step = fc.record({
    bounds: fc.option(fc.tuple(key, key), { freq: 3 }),
    changes: fc.array(fc.tuple(key, fc.option(fc.string(), { nil: undefined })), { maxLength: 4 }),
    closes: fc.nat(7),
  })
  const model = new Map<string, string | undefined>()
  const property = fc.property(fc.array(step, { minLength: 20 }), async (steps) => {
    const views: { snapshot: EngineSnapshot; range: EngineRange; expected: Change[] }[] = []
    for (const { bounds, changes, closes } of steps) {
      if (bounds !== null) {
        const [start = '', last = ''] = bounds.toSorted()
        const range = { start, end: `${last}\0` }
        const expected = keys.filter((key) => key >= start && key <= last).map((key): Change => [key, model.get(key)])
        views.push({ snapshot: kv.snapshot([range]), range, expected })
      }
      await write(kv, changes)
      for (const [key, value] of changes) model.set(key, value)
      await views.splice(closes, 1)[0]?.snapshot.close()
      for (const { snapshot, range, expected } of views) {
        const values = await snapshot.getMany(expected.map(([key]) => key))
        assert.deepEqual(
          values.map(text),
          expected.map(([, value]) => value),
        )
        assert.deepEqual(
          await scan(snapshot, range, closes % 2 === 0, 2),
          expected.filter(([, value]) => value !== undefined),
        )
      }
    }
    for (const { snapshot } of views) await snapshot.close()
  })
  await fc.assert(property, { numRuns: scaled(8), endOnFailure: true })
})

test('a scan passes many pages of deleted and added keys in both directions', async (t) => {
  const { kv } = await open(t)
  const before = records(3_500, 'old')
  await write(kv, before)
  const snapshot = kv.snapshot([ALL])
  await write(kv, [
    ...records(3_000, undefined).filter((_, i) => i % 700 !== 0),
    ...records(6_000, 'new', '+').slice(2_500),
  ])
  for (const reverse of [false, true]) assert.deepEqual(await scan(snapshot, ALL, reverse), before)
})

test('scans match after runs of keys were added and deleted between several snapshots', async (t) => {
  const { kv } = await open(t)
  const run = fc.record({ from: fc.nat(300), count: fc.nat(120), isDeleted: fc.boolean(), reverse: fc.boolean() })
  const model = new Map(records(420, undefined))
  const property = fc.property(fc.array(run, { minLength: 6, maxLength: 6 }), async (runs) => {
    const views = new Map<EngineSnapshot, Change[]>()
    for (const { from, count, isDeleted, reverse } of runs) {
      views.set(
        kv.snapshot([ALL]),
        [...model].filter(([, value]) => value !== undefined),
      )
      const changes = records(from + count, isDeleted ? undefined : String(from)).slice(from)
      await write(kv, changes)
      for (const [key, value] of changes) model.set(key, value)
      for (const [snapshot, expected] of views) assert.deepEqual(await scan(snapshot, ALL, reverse, 9), expected)
    }
    for (const snapshot of views.keys()) await snapshot.close()
  })
  await fc.assert(property, { numRuns: scaled(8), endOnFailure: true })
})

for (const reverse of [false, true]) {
  test(`a scan ${reverse ? 'backwards' : 'forwards'} skips appended keys, and passes deleted ones once`, async (t) => {
    const { kv } = await open(t)
    const before: Change[] = [
      ['0', ''],
      ['2', ''],
      ['3', ''],
    ]
    await write(kv, before)
    const early = kv.snapshot([ALL])
    await write(kv, [['2', undefined]])
    for (let from = 0; from < 3_000; from += 500) await write(kv, records(from + 500, 'new').slice(from))
    const pages = t.mock.method(UndoFile.prototype, 'scan')
    assert.deepEqual(await scan(early, ALL, reverse, 10), before)
    assert.ok(pages.mock.callCount() <= 4)

    const late = kv.snapshot([ALL])
    await write(kv, records(3_000, undefined))
    const iterators = t.mock.method(ClassicLevel.prototype, 'iterator')
    for (const range of [
      { start: '1', end: '2' },
      { start: '10000', end: '13000' },
    ])
      assert.deepEqual(await scan(late, range, reverse), records(3_000, 'new'))
    assert.equal(
      iterators.mock.calls.filter((call) => (call.this as ClassicLevel).location.endsWith('level')).length,
      1,
    )
  })
}

test('keys that are appended slowly are skipped too, and adding keys does not scan the engine', async (t) => {
  const { kv } = await open(t)
  const snapshot = kv.snapshot([ALL])
  for (const record of records(30, 'new')) await write(kv, [record])
  const [scans, pages] = [t.mock.method(kv, 'iterate'), t.mock.method(UndoFile.prototype, 'scan')]
  await write(kv, records(2_000, 'new').slice(30))
  assert.deepEqual(await scan(snapshot, ALL, false, 10), [])
  assert.deepEqual([scans.mock.callCount(), pages.mock.callCount()], [0, 1])
})

test('large values that follow small ones are saved in bounded pieces', async (t) => {
  const { kv } = await open(t)
  const values = [...records(80, ''), ...records(140, 'x'.repeat(MiB / 8)).slice(80)]
  await write(kv, [...values, ...records(140, '', '+'), ...records(140, '', '-')])
  const snapshot = kv.snapshot([ALL])
  const [gets, appends] = [t.mock.method(kv, 'getMany'), t.mock.method(UndoFile.prototype, 'append')]
  await write(kv, records(140, undefined))
  assert.equal(Math.max(...gets.mock.calls.map(({ arguments: [keys] }) => keys.length)), 32)
  assert.equal(appends.mock.callCount(), 8)
  assert.equal((await snapshot.getMany(['10139']))[0]?.length, MiB / 8)
})

test('snapshots share one saved version of each key in their ranges, and retain no tables', async (t) => {
  const { kv, options, undo } = await open(t)
  await write(kv, megabyte(0))
  const snapshots = Array.from({ length: 50 }, () => kv.snapshot([{ start: '0', end: '10032' }]))
  await write(kv, [['outside', '']])
  assert.equal(existsSync(undo), false)
  for (let version = 1; version < 6; version++) await write(kv, megabyte(version))
  assert.ok(savedBytes(undo) < 0.51 * MiB)
  await write(kv, records(64, undefined))
  await kv.compact(ALL)
  const sizes = readdirSync(options.directory).map((name) => statSync(path.join(options.directory, name)).size)
  assert.ok(Math.max(...sizes) < 0.1 * MiB)
  for (const snapshot of snapshots) assert.equal(text((await snapshot.getMany(['10000']))[0])?.trim(), '0')
  await kv.close()
  assert.deepEqual(readdirSync(undo), [])
})

test('an endless series of overlapping snapshots beside long ones takes bounded space', async (t) => {
  const { kv, undo } = await open(t)
  await write(kv, megabyte(0))
  const long = kv.snapshot([ALL])
  let previous = kv.snapshot([ALL])
  for (let version = 1; version <= 50; version++) {
    const next = kv.snapshot([ALL])
    await write(kv, megabyte(version))
    if (version !== 7) await previous.close()
    previous = next
  }
  assert.ok(savedBytes(undo) < 35 * MiB)
  assert.deepEqual(await scan(long, ALL), megabyte(0))
})

test('without disk space, the snapshot is lost and the write succeeds', async (t) => {
  const { kv } = await open(t)
  await write(kv, records(4, 'old'.padEnd(MiB)))
  kv.undoLog.freeBytesMin = Number.POSITIVE_INFINITY
  const lost = kv.snapshot([ALL])
  await write(kv, records(4, 'new'))
  await assert.rejects(lost.getMany(['10003']), withCode('IO_ERROR'))
  await assert.rejects(scan(lost, ALL), withCode('IO_ERROR'))
  const small = kv.snapshot([ALL])
  await write(kv, records(4, undefined))
  assert.deepEqual(await scan(small, ALL), records(4, 'new'))
})

test('while writes are rejected, only clients and backups may hold a quarter of the free space', async (t) => {
  const { kv } = await open(t)
  let freeMiB = 20
  const statfs = t.mock.method(promises, 'statfs', async () => ({ frsize: MiB, blocks: 400, bavail: freeMiB }))
  syncBuiltinESMExports()
  t.after(() => {
    statfs.mock.restore()
    syncBuiltinESMExports()
  })
  await write(kv, records(3, 'old'.padEnd(MiB)))
  kv.undoLog.freeBytesMin = 30 * MiB
  kv.undoLog.rejectsWrites = true
  const [replica, backup] = [kv.snapshot([ALL]), kv.snapshot([ALL], 'backup')]
  assert.equal(kv.undoLog.needsFreeBytes, true)
  await write(kv, records(3, undefined))
  await assert.rejects(scan(replica, ALL), withCode('IO_ERROR'))
  assert.deepEqual(await scan(backup, ALL), records(3, 'old'.padEnd(MiB)))
  assert.equal(kv.undoLog.needsFreeBytes, false, 'compactions do not wait for the backup')
  freeMiB = 10
  await poll('the segment is deleted', 30_000, () => !kv.undoLog.hasSnapshots)
  await assert.rejects(scan(backup, ALL), withCode('IO_ERROR'))
})

test("closing a client's snapshot frees its space while a backup is open", async (t) => {
  const { kv, undo } = await open(t)
  await write(kv, megabyte(0))
  const client = kv.snapshot([ALL], 'client')
  await write(kv, megabyte(1))
  const backup = kv.snapshot([ALL], 'backup')
  const { heldBytes } = kv.undoLog.viewSpace
  assert.deepEqual([Math.floor(heldBytes.client / MiB), heldBytes.backup], [1, 0])
  await client.close()
  await poll('the space is free', 30_000, () => kv.undoLog.viewSpace.freeingBytes === 0)
  assert.equal(savedBytes(undo), 0)
  assert.deepEqual(await scan(backup, ALL), megabyte(1))
})

test('a lost snapshot frees its values without waiting for a running read, which then fails', async (t) => {
  const { kv, undo } = await open(t)
  await write(kv, records(4, 'old'.padEnd(MiB)))
  const snapshot = kv.snapshot([ALL])
  await write(kv, records(4, 'new'))
  const { versionsOf } = UndoFile.prototype
  t.mock.method(UndoFile.prototype, 'versionsOf', async function (this: UndoFile, keys: readonly string[]) {
    kv.undoLog.freeBytesMin = Number.POSITIVE_INFINITY
    await poll('the values are freed', 30_000, () => savedBytes(undo) === 0)
    return versionsOf.call(this, keys)
  })
  await assert.rejects(snapshot.getMany(['10003']), { code: 'IO_ERROR', message: /nearly full/ })
})

test('a snapshot releases its space if the disk fills up while nothing is written', async (t) => {
  const { kv, undo } = await open(t)
  await write(kv, records(4, 'old'.padEnd(MiB)))
  const snapshot = kv.snapshot([ALL])
  await write(kv, records(4, 'new'))
  assert.ok(savedBytes(undo) > 4 * MiB)
  kv.undoLog.freeBytesMin = Number.POSITIVE_INFINITY
  await poll('the segment is deleted', 30_000, () => readdirSync(undo).length === 0)
  await assert.rejects(snapshot.getMany(['10003']), withCode('IO_ERROR'))
})

test('a snapshot leaves the space that the next compaction needs, less what it has written', async (t) => {
  const { kv, undo } = await open(t)
  for (let table = 0; table < 2; table++) await write(kv, records(4, 'old'.padEnd(MiB))).then(() => kv.settle())
  const statfs = t.mock.method(promises, 'statfs', async () => ({ frsize: MiB, blocks: 100, bavail: 6 }))
  syncBuiltinESMExports()
  t.after(() => {
    statfs.mock.restore()
    syncBuiltinESMExports()
  })
  const snapshot = kv.snapshot([ALL])
  await write(kv, records(4, 'new'))
  await assert.rejects(snapshot.getMany(['10003']), withCode('IO_ERROR'))

  await write(kv, records(4, 'old'.padEnd(MiB)))
  const output = path.join(undo.replace(/\.undo$/, ''), '999999.ldb')
  const { readdir, stat } = promises
  t.mock.method(promises, 'readdir', async (directory: string, options?: never) =>
    directory === path.dirname(output)
      ? [...(await readdir(directory)), path.basename(output)]
      : readdir(directory, options),
  )
  t.mock.method(promises, 'stat', async (file: string) => (file === output ? { size: 100 * MiB } : stat(file)))
  const kept = kv.snapshot([ALL])
  await write(kv, records(4, 'new'))
  assert.deepEqual(await scan(kept, ALL), records(4, 'old'.padEnd(MiB)))
  t.mock.restoreAll()
})

test('a snapshot also yields to a compaction of writes that it did not save', async (t) => {
  const { kv, undo } = await open(t)
  const overwrite = () => write(kv, records(4, 'value'.padEnd(MiB))).then(() => kv.settle())
  await overwrite()
  kv.snapshot([ALL])
  await overwrite()
  assert.ok(savedBytes(undo) > 4 * MiB)
  const statfs = t.mock.method(promises, 'statfs', async () => ({ frsize: MiB, blocks: 100, bavail: 6 }))
  syncBuiltinESMExports()
  t.after(() => {
    statfs.mock.restore()
    syncBuiltinESMExports()
  })
  await overwrite()
  await poll('the segment is deleted', 30_000, () => readdirSync(undo).length === 0)
})

test('a corrupt undo file fails the read without blaming the engine', async (t) => {
  const { kv, undo } = await open(t)
  await write(kv, [['a', 'old']])
  const snapshot = kv.snapshot([ALL])
  await write(kv, [['a', 'new']])
  writeFileSync(path.join(undo, readdirSync(undo)[0] ?? '', 'values'), 'something else')
  await assert.rejects(snapshot.getMany(['a']), withCode('IO_ERROR'))
})

for (const compression of ['none', 'snappy'] as const) {
  test(`pre-images of any size and content are intact with the compression ${compression}`, async (t) => {
    const { kv } = await open(t, compression)
    const size = fc.oneof(fc.nat(2), fc.nat(3_000), fc.integer({ min: 8_190, max: 8_194 }), fc.nat(70_000))
    const value = fc
      .tuple(size, fc.boolean())
      .map(([size, isRandom]) => (isRandom ? randomBytes(size) : Buffer.alloc(size, `line ${size}`)))
    const keys = records(60, '').map(([key]) => key)
    const values = fc.array(fc.option(value, { nil: undefined }), { minLength: 60, maxLength: 60 })
    const property = fc.property(values, async (before) => {
      const batch = kv.batch()
      for (const [i, key] of keys.entries()) if (before[i] !== undefined) batch.put(key, before[i])
      await batch.write()
      const snapshot = kv.snapshot([ALL])
      const deletions = records(60, undefined)
      await write(
        kv,
        deletions.filter((_, i) => i % 3 === 0),
      )
      await write(kv, deletions)
      assert.deepEqual(await snapshot.getMany(keys), before)
      await snapshot.close()
    })
    await fc.assert(property, { numRuns: scaled(8), endOnFailure: true })
  })

  test(`pre-images follow the compression ${compression} of tables, and count with their size on disk`, async (t) => {
    const { kv, undo } = await open(t, compression)
    const lines = records(2_000, '').map(([key]): Change => [key, `GET /items/${key} 200\n`.repeat(100)])
    await write(kv, lines)
    const snapshot = kv.snapshot([ALL])
    await write(kv, records(2_000, undefined))
    const fileBytes = savedBytes(undo)
    assert.ok(compression === 'none' ? fileBytes > 4 * MiB : fileBytes < MiB / 8)
    assert.ok(Math.abs(kv.undoLog.savedBytes - fileBytes - 2_000 * 40) < 2_000 * 10)
    assert.deepEqual(await scan(snapshot, ALL), lines)
    // A message to a worker copies the whole buffer.
    assert.equal((await snapshot.getMany(['10001']))[0]?.buffer.byteLength, lines[1]?.[1]?.length)
  })

  test(`a changed byte in a block with the compression ${compression} fails the read`, async (t) => {
    const { kv, undo } = await open(t, compression)
    await write(kv, [['a', 'old'.repeat(100)]])
    const snapshot = kv.snapshot([ALL])
    await write(kv, [['a', 'new']])
    const file = path.join(undo, readdirSync(undo)[0] ?? '', 'values')
    const intact = readFileSync(file)
    for (const at of [0, intact.length >> 1, intact.length - 5, intact.length - 1]) {
      writeFileSync(
        file,
        intact.map((byte, i) => (i === at ? byte ^ 1 : byte)),
      )
      await assert.rejects(snapshot.getMany(['a']), withCode('IO_ERROR'))
    }
  })
}

test("the snapshots of the main thread and of a worker survive each other's writes", async (t) => {
  const { kv, options } = await open(t)
  const worker = await LevelKvStore.open({ ...options, link: kv.serveWorker().link })
  try {
    for (const [reader, writer] of [
      [kv, worker],
      [worker, kv],
    ] as const) {
      await write(kv, [
        ['a', 'old'],
        ['b', undefined],
      ])
      const snapshot = reader.snapshot([ALL])
      await snapshot.getMany(['a'])
      await write(writer, [
        ['a', undefined],
        ['b', 'new'],
      ])
      assert.deepEqual(await scan(snapshot, ALL), [['a', 'old']])
      await snapshot.close()
    }
  } finally {
    await worker.close()
  }
})

test('a worker that dies during its write releases the gate and its snapshot', async (t) => {
  const { kv } = await open(t)
  const { link } = kv.serveWorker()
  t.after(() => link.port.close())
  const worker = new RemoteCoordinator(link)
  await worker.retain([ALL]).started
  await new Promise<void>((granted) => void worker.write([], () => new Promise(() => granted())))
  worker.beginRead()
  const blocked = write(kv, [['a', '']])
  assert.equal(await isPending(blocked), true)
  link.port.close()
  await blocked
  assert.equal(kv.undoLog.hasSnapshots, false)
})

test("a worker's snapshot does not start during a write", async (t) => {
  const { kv } = await open(t)
  const [writer, reader] = [new RemoteCoordinator(kv.serveWorker().link), new RemoteCoordinator(kv.serveWorker().link)]
  t.after(() => Promise.all([writer.close(), reader.close()]))
  let started = Promise.resolve()
  await writer.write(['a'], async () => {
    started = reader.retain([ALL]).started
    assert.equal(await isPending(started), true)
  })
  await started
})

test('an open iterator does not make a compaction keep old versions', async (t) => {
  const { kv } = await open(t)
  await write(kv, megabyte(0))
  await kv.settle()
  const iterator = kv.iterate(ALL, FORWARD)
  await write(kv, megabyte(1))
  await kv.compact(ALL)
  assert.ok((await kv.approximateBytes(ALL)) < 1.1 * MiB)
  assert.equal(text((await iterator.next(1))[0]?.[1])?.trim(), '0')
})

test('closing the database waits for the read of an iterator, and rejects the next', async (t) => {
  const { kv } = await open(t)
  await write(kv, megabyte(0))
  const iterator = kv.iterate(ALL, FORWARD)
  const [page] = await Promise.all([iterator.next(10), kv.close()])
  assert.equal(page.length, 10)
  await assert.rejects(iterator.next(1), withCode('CLOSED'))
})

test('one write may overtake a stalled get or a brief snapshot, but nothing that could move it into a table', async (t) => {
  const { kv } = await open(t)
  const stallGet = (): (() => unknown) => {
    let resume = (): void => {}
    const stalled = () =>
      new Promise((resolve) => {
        resume = () => resolve([])
      })
    t.mock.method(ClassicLevel.prototype, 'getMany', stalled, { times: 1 })
    void kv.getMany(['a'])
    return resume
  }
  for (const stall of [stallGet, () => kv.briefSnapshot().close]) {
    for (const rotate of [() => write(kv, [['b', '']]), () => kv.settle()]) {
      const resume = stall()
      await write(kv, [['a', '']])
      const rotation = rotate()
      assert.equal(await isPending(rotation), true)
      await Promise.all([resume(), rotation])
    }
  }
})

test('the gate waits for the read of a worker, but not for reads that started after the previous write', async () => {
  const gate = new WriteGate()
  const reads = Int32Array.of(1)
  gate.workerReads.add(reads)
  gate.beginRead()
  let hasRun = false
  const running = gate.run(async () => {
    hasRun = true
  })
  await turn()
  assert.equal(hasRun, false)
  reads[0] = 0
  await running
})
