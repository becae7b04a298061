/**
 * Bounds the garbage of the whole engine, which frees space by itself only where writes continue. A survey compares each
 * range's size on disk with its live records. Between the replicas, everything is garbage. Nothing has to be stored, so
 * the survey also finds the garbage of earlier processes.
 */
import { type Clock, type DiskStats, isBelowReserve, isMetadataRow } from '../../base/index.ts'
import { EXPIRY_INDEX, metadataRowsOf } from '../data-keys.ts'
import type { DataKey, KeyRange, SpaceContext } from '../data-store.ts'
import type { EngineKey, EngineRange, KvStore } from '../kv-store.ts'
import { DATA_RANGE, engineRange, STATE_RANGE } from '../layout.ts'
import type { CompactionBudget, Overlap, SizedRange } from './compaction-budget.ts'
import type { LevelKvStore } from './level/index.ts'
import { liveSlices, type RawReader, type Slice } from './live-slices.ts'
import type { RangeCompactor } from './range-compactor.ts'
import { SharedRange } from './shared-range.ts'
import type { SizeScanner } from './size-scanner.ts'
import { UnownedData } from './unowned-data.ts'

const MiB = 1024 * 1024
/** Garbage is tolerated up to the smaller of these, in total. */
const TOLERATED_BYTES = 64 * MiB
const TOLERATED_DISK_SHARE = 0.01
/** The engines' estimates are accurate to a few blocks. */
const GARBAGE_BYTES_MIN = 128 * 1024
/** With less of the disk free, compaction may rewrite more per freed byte, and take more of the time. */
const SHORT_DISK_SHARE = 0.3
const RELAXED = { rewriteRatio: 1, pauseRatio: 10 }
const SHORT = { rewriteRatio: 4, pauseRatio: 1 }
/** Below the reserve, a twentieth of a settled range is worth freeing. */
const FULL_REWRITE_RATIO = 19
const ROUND_MS = 1_000
const PAUSE_MS_PER_RANGE = 25
/** Neighbouring ranges share a compaction up to this size. */
const JOINED_BYTES_MAX = 64 * MiB
/** Near the reserve, they share one only up to this much live data. */
const JOINED_LIVE_BYTES_MIN = MiB
/** The disk is measured once per second. */
const MEASUREMENT_MS = 1_200

interface Extent extends SizedRange {
  /** Whether it has not been written since its records were counted. */
  readonly isSettled: boolean
}

interface Owned {
  readonly range: KeyRange
  readonly version: number | undefined
  readonly shared?: SharedRange
}

interface Part extends EngineRange {
  readonly owner?: Owned
}

export interface SpaceReclaimerOptions {
  readonly kv: KvStore & RawReader
  /** The same engine, if it is LevelDB. */
  readonly level?: Pick<LevelKvStore, 'undoLog'> | undefined
  readonly clock: Clock
  readonly scanner: SizeScanner
  readonly compactor: RangeCompactor
  readonly budget: CompactionBudget
  /** The most that one step of a compaction rewrites outside its range. Undefined if the engine leaves no garbage. */
  readonly measureOverlap: (() => Promise<Overlap>) | undefined
}

export class SpaceReclaimer {
  readonly #options: SpaceReclaimerOptions
  readonly #installing = new Set<KeyRange>()
  readonly #metadataRows = new SharedRange(metadataRowsOf({ start: '', end: undefined }))
  readonly #expiryIndex = new SharedRange(EXPIRY_INDEX)
  readonly #unowned: UnownedData
  /** Whether the last survey could not read the data of a damaged replica. */
  #hasCorruptTables = false
  /** By start key, what still looked like garbage after a compaction. It is an error of the estimates. */
  #residues = new Map<EngineKey, number>()
  #context: SpaceContext | undefined
  /** Counts the changes of the engine's contents. */
  #version = 0
  /** Identifies the inputs of the last survey, if that left nothing to do. */
  #idleAt: string | undefined
  #nextRoundMs = 0
  /** Until then, the disk's figures may include the output of a finished compaction. */
  #staleUntilMs = 0
  #round: Promise<unknown> | undefined
  #stopped = false

  constructor(options: SpaceReclaimerOptions) {
    this.#options = options
    this.#unowned = new UnownedData(options.kv)
  }

  get #isShort(): boolean {
    const { disk } = this
    return this.#isFull || (disk !== undefined && disk.availableBytes < disk.capacityBytes * SHORT_DISK_SHARE)
  }

  get #isFull(): boolean {
    return isBelowReserve(this.disk?.state ?? 'ample')
  }

  get disk(): DiskStats | undefined {
    return this.#context?.disk()
  }

  /** Call it after the engine has written or deleted these rows. */
  rowsChanged(rows: readonly DataKey[]): void {
    this.#version++
    for (const row of rows) {
      if (row.charCodeAt(0) > 0xff) (isMetadataRow(row) ? this.#metadataRows : this.#expiryIndex).changed()
    }
  }

  /** Call it after a range has been installed or destroyed. */
  rangeChanged(range: KeyRange): void {
    this.#version++
    this.#metadataRows.invalidate()
    this.#expiryIndex.invalidate()
    this.#unowned.forget(engineRange(range))
  }

  /** Keeps a range from counting as garbage while a snapshot is installed in it. */
  async whileInstalling(range: KeyRange, install: () => Promise<void>): Promise<void> {
    this.#installing.add(range)
    try {
      await install()
    } finally {
      this.#installing.delete(range)
    }
  }

  stop(): void {
    this.#stopped = true
  }

  /** Starts a survey and its compactions, if they are due. */
  reclaim(context: SpaceContext): Promise<void> | undefined {
    const { clock, measureOverlap, level } = this.#options
    // Snapshots may use the first half of the reserve. The rest is needed to free space.
    if (level !== undefined) level.undoLog.freeBytesMin = (context.disk()?.reserveBytes ?? 0) / 2
    if (measureOverlap === undefined || this.#stopped) return undefined
    if (this.#round !== undefined || clock.nowMs() < this.#nextRoundMs) return undefined
    return this.#exclusively(context, () => this.#reclaim(context))
  }

  /** See `DataStore.compact`. */
  async compactAll(context: SpaceContext): Promise<string | undefined> {
    if (this.#options.measureOverlap === undefined) return undefined
    while (this.#round !== undefined) await Promise.allSettled([this.#round])
    return await this.#exclusively(context, () => this.#compactAll(context))
  }

  #exclusively<T>(context: SpaceContext, run: () => Promise<T>): Promise<T> {
    this.#context = context
    const round = run().finally(() => {
      this.#round = undefined
    })
    this.#round = round
    return round
  }

  async #reclaim(context: SpaceContext): Promise<void> {
    const { clock, scanner, compactor, budget } = this.#options
    await compactor.deleteObsoleteTables()
    const isShort = this.#isShort
    const inputs = [this.#version, scanner.scans, isShort, this.#isFull, context.hasDamagedReplicas()].join()
    if (inputs === this.#idleAt) return
    const extents = await this.#survey(context)
    const { rewriteRatio, pauseRatio } = isShort ? SHORT : RELAXED
    const due = extents.filter(({ bytes, garbageBytes, isSettled }) => {
      const ratio = isSettled && this.#isFull ? FULL_REWRITE_RATIO : rewriteRatio
      return (isSettled || isShort) && garbageBytes >= Math.max(GARBAGE_BYTES_MIN, (bytes - garbageBytes) / ratio)
    })
    const capacityBytes = context.disk()?.capacityBytes ?? Number.POSITIVE_INFINITY
    const isTolerated = sum(due, 'garbageBytes') <= Math.min(TOLERATED_BYTES, capacityBytes * TOLERATED_DISK_SHARE)
    this.#idleAt = isTolerated ? inputs : undefined
    const startedMs = clock.nowMs()
    for (const run of isTolerated ? [] : joinNeighbours(due, budget.spareBytes)) {
      if (this.#stopped || clock.nowMs() - startedMs > ROUND_MS) break
      const isPinned = compactor.hasSnapshots
      if (budget.missingBytes(this.#smallestStep(run)) > 0 || !compactor.isReady(run[0].start)) continue
      if ((await this.#compact(run, false)) === 0) await this.#recordCompacted(run, isPinned)
    }
    const nowMs = clock.nowMs()
    this.#nextRoundMs = nowMs + Math.max(extents.length * PAUSE_MS_PER_RANGE, (nowMs - startedMs) * pauseRatio)
  }

  async #compactAll(context: SpaceContext): Promise<string | undefined> {
    const { compactor, budget } = this.#options
    // The scrubber may have repaired a table since it was read.
    if (this.#hasCorruptTables) this.#unowned.forget(DATA_RANGE)
    const extents = await this.#survey(context)
    if (this.#hasCorruptTables) return 'the engine has corrupt tables; wait until the damaged replicas are rebuilt'
    if (this.#unowned.hasUnreadGap) return 'the store has large damaged replicas; wait until they are rebuilt'
    const states = { start: STATE_RANGE.start, end: DATA_RANGE.start, bytes: 0, garbageBytes: 0, isSettled: true }
    let isPinned = false
    let missingMax = 0
    for (const run of joinNeighbours([states, ...extents], budget.spareBytes)) {
      const { hasSnapshots } = compactor
      isPinned ||= hasSnapshots
      const missingBytes = await this.#compact(run, hasSnapshots)
      if (this.#stopped) return 'the store is stopping'
      missingMax = Math.max(missingMax, missingBytes)
      if (missingBytes === 0) await this.#recordCompacted(run, isPinned)
    }
    if (missingMax > 0) return `compaction needs another ${Math.ceil(missingMax / MiB)} MiB of free disk space`
    const isRetained = isPinned || this.#options.level?.undoLog.hasSnapshots === true
    return isRetained ? 'an open snapshot, a backup or a replica move may have retained deleted data' : undefined
  }

  #smallestStep(run: Run): Slice {
    return { ...spanOf(run), liveBytes: this.#options.budget.sliceBytes }
  }

  /** Compacts a run, in slices if the disk has no room for all of it. Returns the space that was missing, or 0. */
  async #compact(run: Run, isPinned: boolean): Promise<number> {
    const { kv, clock, compactor, budget } = this.#options
    const span = spanOf(run)
    const missingAtStart = await this.#missingBytes(this.#smallestStep(run), isPinned)
    if (missingAtStart > 0) return missingAtStart
    const steps = budget.missingBytes(span, isPinned) === 0 ? [span] : liveSlices(kv, span, budget.sliceBytes)
    for await (const step of steps) {
      const missingBytes = await this.#missingBytes(step, isPinned)
      if (missingBytes > 0 || this.#stopped) return missingBytes
      await compactor.compactNext(step)
      this.#staleUntilMs = clock.nowMs() + MEASUREMENT_MS
    }
    return 0
  }

  async #missingBytes(step: EngineRange | Slice, isPinned: boolean): Promise<number> {
    const { clock, compactor, budget } = this.#options
    if (budget.missingBytes(step, isPinned) > 0 && clock.nowMs() < this.#staleUntilMs) {
      await compactor.deleteObsoleteTables()
      await new Promise<void>((resolve) => clock.after(MEASUREMENT_MS, resolve))
    }
    return budget.missingBytes(step, isPinned)
  }

  async #recordCompacted(run: readonly Extent[], isPinned: boolean): Promise<void> {
    const { kv, scanner } = this.#options
    this.#version++
    for (const extent of run) {
      scanner.forgetGarbage(extent.start)
      if (isPinned || !extent.isSettled) continue
      const leftBytes = extent.garbageBytes - (extent.bytes - (await kv.approximateBytes(extent)))
      this.#residues.set(extent.start, Math.max(0, (this.#residues.get(extent.start) ?? 0) + leftBytes))
    }
  }

  /** Returns extents that cover all data, in key order. */
  async #survey(context: SpaceContext): Promise<Extent[]> {
    const { kv, scanner, budget, measureOverlap } = this.#options
    const owned: Owned[] = [
      ...context.ranges(),
      ...[...this.#installing].map((range) => ({ range, version: undefined })),
      ...[this.#metadataRows, this.#expiryIndex].map((shared) => ({ range: shared.range, version: undefined, shared })),
    ]
    const parts = [...partition(owned)]
    const liveInGaps = await this.#measureGaps(context, parts)
    // Surveys of many ranges are rare, so each counts more of the shared rows.
    const steps = Math.ceil((parts.length * PAUSE_MS_PER_RANGE) / ROUND_MS)
    const residues = new Map<EngineKey, number>()
    const extents: Extent[] = []
    for (const { start, end, owner } of parts) {
      if (this.#stopped) break
      const bytes = await kv.approximateBytes({ start, end })
      if (bytes >= GARBAGE_BYTES_MIN) await owner?.shared?.advance(scanner, this.#isFull, steps)
      const isCounted = owner === undefined || scanner.isCounted(owner.range, owner.shared?.version ?? owner.version)
      const isSettled = isCounted || owner?.shared?.isSettled === true
      const unownedBytes = this.#hasCorruptTables ? 0 : Math.max(0, bytes - (liveInGaps.get(start) ?? 0))
      const estimate = owner === undefined ? unownedBytes : scanner.garbageIn(owner.range, bytes, isCounted)
      const residue = Math.min(estimate, this.#residues.get(start) ?? 0)
      if (residue > 0) residues.set(start, residue)
      extents.push({ start, end, bytes, garbageBytes: estimate - residue, isSettled })
    }
    this.#residues = residues
    budget.update(extents, (await measureOverlap?.()) ?? (() => 0))
    return extents
  }

  /** Returns the bytes of damaged replicas, by the start of their gap. Compacting a corrupt table stops the store. */
  async #measureGaps(context: SpaceContext, parts: readonly Part[]): Promise<Map<EngineKey, number>> {
    const measured = new Map<EngineKey, number>()
    this.#hasCorruptTables = false
    if (!context.hasDamagedReplicas()) {
      this.#unowned.forget(DATA_RANGE)
      return measured
    }
    for (const gap of parts) {
      if (gap.owner !== undefined || this.#stopped) continue
      const liveBytes = await this.#unowned.liveBytesIn(gap)
      if (liveBytes === undefined) this.#hasCorruptTables = true
      else measured.set(gap.start, liveBytes)
    }
    return measured
  }
}

/** Sorts the ranges, removes their overlaps, and adds the gaps between them. */
function* partition(owned: readonly Owned[]): Generator<Part> {
  const sorted = owned.map((owner) => ({ ...engineRange(owner.range), owner }))
  let next = DATA_RANGE.start
  for (const { start, end, owner } of sorted.sort((a, b) => (a.start < b.start ? -1 : 1))) {
    if (end <= next || end <= start) continue
    if (start > next) yield { start: next, end: start }
    yield { start: start > next ? start : next, end, owner }
    next = end
  }
}

type Run = [Extent, ...Extent[]]

/** The runs with the largest share of garbage come first, because they make room for the others. */
function joinNeighbours(extents: readonly Extent[], spareBytes: number): Run[] {
  const runs: Run[] = []
  let bytes = 0
  let liveBytes = 0
  for (const extent of extents) {
    const run = runs.at(-1)
    bytes += extent.bytes
    liveBytes += extent.bytes - extent.garbageBytes
    const fits = bytes <= JOINED_BYTES_MAX && liveBytes <= Math.max(JOINED_LIVE_BYTES_MIN, spareBytes)
    if (run?.at(-1)?.end === extent.start && fits) run.push(extent)
    else {
      runs.push([extent])
      bytes = extent.bytes
      liveBytes = extent.bytes - extent.garbageBytes
    }
  }
  return runs.sort((a, b) => garbageShare(b) - garbageShare(a))
}

function spanOf(run: Run): EngineRange {
  return { start: run[0].start, end: (run.at(-1) ?? run[0]).end }
}

function garbageShare(extents: readonly Extent[]): number {
  return sum(extents, 'garbageBytes') / Math.max(1, sum(extents, 'bytes'))
}

function sum(extents: readonly Extent[], field: 'bytes' | 'garbageBytes'): number {
  return extents.reduce((total, extent) => total + extent[field], 0)
}
