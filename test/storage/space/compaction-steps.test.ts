/** The room checks between the steps of a compaction, while concurrent writes change the engine. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock, DiskState } from '../../../src/base/index.ts'
import type { SpaceContext } from '../../../src/storage/data-store.ts'
import { MemoryDisk, MemoryKvStore } from '../../../src/storage/engines/memory/index.ts'
import { ChecksummedKvStore } from '../../../src/storage/integrity/checksummed-kv-store.ts'
import { engineKey } from '../../../src/storage/layout.ts'
import { ExpiryIndex } from '../../../src/storage/space/expiry-index.ts'
import { ExpiryPruner } from '../../../src/storage/space/expiry-pruner.ts'
import { RangeLedger } from '../../../src/storage/space/range-ledger.ts'
import { SpaceReclaimer, type SpaceReclaimerOptions } from '../../../src/storage/space/space-reclaimer.ts'
import { testClock } from '../../support/clocks/real-clock.ts'

const MiB = 1024 * 1024
const VALUE = new Uint8Array(MiB / 4)

function contextOf(availableMiB: number, state: DiskState = 'ample'): SpaceContext {
  return {
    disk: () => ({ capacityBytes: 100 * MiB, availableBytes: availableMiB * MiB, reserveBytes: 0, state }),
    ranges: () => [{ start: '', end: undefined }],
    hasDamagedReplicas: () => false,
  }
}

/** A memory engine with LevelDB's backlog and overlap. Each step leaves a backlog, which lasts for one poll. */
class Engine {
  /** `wait` for each poll that finds a backlog, and `step` for each step that rewrites records. */
  readonly events: ('wait' | 'step')[] = []
  overlapMiB = 4
  /** Each step takes a second. */
  nowMs = 0
  /** Runs during each wait. */
  onWait = (): void => {}
  #hasBacklog = false
  readonly #kv = new ChecksummedKvStore(
    new MemoryKvStore(new MemoryDisk({ onCompaction: (rewrittenBytes) => this.#compacted(rewrittenBytes) })),
    false,
  )

  #compacted(rewrittenBytes: number): void {
    if (rewrittenBytes < VALUE.length) return
    this.events.push('step')
    this.nowMs += 1_000
    this.#hasBacklog = true
  }

  #pollBacklog(): boolean {
    if (!this.#hasBacklog) return false
    this.#hasBacklog = false
    this.events.push('wait')
    this.onWait()
    return true
  }

  /** The write is visible when this returns. */
  put(prefix: string, sizeMiB: number): Promise<void> {
    const batch = this.#kv.batch()
    for (let i = 0; i < (sizeMiB * MiB) / VALUE.length; i++) batch.put(engineKey(`${prefix}${100 + i}`), VALUE)
    return batch.write()
  }

  compact(availableMiB: number): Promise<string | undefined> {
    return this.reclaimer(() => {}).compactAll(contextOf(availableMiB))
  }

  reclaimer(track: SpaceReclaimerOptions['track']): SpaceReclaimer {
    const clock: Clock = { ...testClock, nowMs: () => this.nowMs, after: (_delayMs, run) => testClock.after(0, run) }
    const pollBacklog = (): boolean => this.#pollBacklog()
    const level = {
      undoLog: { hasSnapshots: false },
      reopenings: 0,
      memtableBytes: async () => 0,
      mayFillMemtable: async (_bytes) => false,
      get hasBacklog() {
        return pollBacklog()
      },
    } as SpaceReclaimerOptions['level']
    const parts = {
      kv: this.#kv,
      clock,
      ledger: new RangeLedger(),
      flushed: () => undefined,
      unflushedBytes: () => 0,
      lacksRoom: async () => false,
    }
    const onWriteFailed = (error: unknown): Error => assert.fail(String(error))
    const pruner = new ExpiryPruner({ ...parts, index: new ExpiryIndex(parts.kv, parts.ledger, onWriteFailed) })
    const measureOverlap = async () => {
      const bytes = this.overlapMiB * MiB
      return () => bytes
    }
    return new SpaceReclaimer({ ...parts, level, pruner, measureOverlap, onWriteFailed, track })
  }
}

test("each slice waits for the engine's backlog", async () => {
  const engine = new Engine()
  await engine.put('a', 9)
  assert.equal(await engine.compact(10), undefined)
  assert.match(engine.events.join(' '), /^(step wait ){4}step/)
})

test('a slice needs room for the overlap that it has after its wait', async () => {
  const engine = new Engine()
  await engine.put('a', 12)
  engine.onWait = () => {
    engine.overlapMiB = 9
  }
  assert.match((await engine.compact(10)) ?? '', /needs another 4 MiB/)
  assert.deepEqual(engine.events, ['step', 'wait'])
})

test('live data that was written during a wait counts in the next step', async () => {
  const engine = new Engine()
  engine.overlapMiB = 20
  // Mostly garbage, so only the live data makes the first step fit.
  for (let version = 0; version < 4; version++) await engine.put('a', 6)
  engine.onWait = () => void engine.put('b', 6)
  assert.match((await engine.compact(10)) ?? '', /needs another 5 MiB/)
  assert.deepEqual(engine.events, ['step', 'wait'])
})

test('the long pause after a round without room ends when the missing space is free', async () => {
  const engine = new Engine()
  await engine.put('a', 12)
  engine.onWait = () => {
    engine.overlapMiB = 9
  }
  const work: Promise<unknown>[] = []
  const reclaimer = engine.reclaimer((each) => work.push(each))
  const stepsWith = async (availableMiB: number): Promise<number> => {
    engine.nowMs += 2_000
    reclaimer.reclaim(contextOf(availableMiB, 'full'))
    await Promise.all(work)
    return engine.events.splice(0).filter((event) => event === 'step').length
  }
  assert.equal(await stepsWith(10), 1)
  // A round would now succeed, which shows that none starts.
  Object.assign(engine, { overlapMiB: 4, onWait: () => {} })
  assert.equal(await stepsWith(11), 0)
  assert.equal(await stepsWith(30), 1)
})
