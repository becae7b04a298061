/**
 * Bounds the garbage of the whole engine, which frees space by itself only where writes continue. A survey compares each
 * range's size on disk with its live records. Between the replicas, everything is garbage. Nothing has to be stored, so
 * the survey also finds the garbage of earlier processes.
 */
import type { Clock, DiskStats } from '../../base/index.ts'
import { EXPIRY_INDEX, metadataRowsOf } from '../data-keys.ts'
import type { KeyRange, SpaceContext } from '../data-store.ts'
import type { EngineKey, EngineRange, KvStore } from '../kv-store.ts'
import { DATA_RANGE, engineRange, STATE_RANGE } from '../layout.ts'
import type { CompactionBudget, SizedRange } from './compaction-budget.ts'
import type { RangeCompactor } from './range-compactor.ts'
import type { SizeScanner } from './size-scanner.ts'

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
const ROUND_MS = 1_000
const PAUSE_MS_PER_RANGE = 25
/** Neighbouring ranges share a compaction up to this size. */
const JOINED_BYTES_MAX = 64 * MiB
/** Near the reserve, they share one only up to this much live data. */
const JOINED_LIVE_BYTES_MIN = MiB
/** No replica's size scan covers these, so each survey scans a slice of them. */
const SHARED_RANGES = [metadataRowsOf({ start: '', end: undefined }), EXPIRY_INDEX]
const SHARED_SCAN_ITEMS = 1_000

interface Extent extends SizedRange {
  /** Whether it has not been written since its records were counted. */
  readonly isSettled: boolean
}

interface Owned {
  readonly range: KeyRange
  readonly version: number | undefined
}

export interface SpaceReclaimerOptions {
  readonly kv: KvStore
  readonly clock: Clock
  readonly scanner: SizeScanner
  readonly compactor: RangeCompactor
  readonly budget: CompactionBudget
  /** The most that one step of a compaction rewrites outside its range. Undefined if the engine leaves no garbage. */
  readonly overlapBytes: (() => number) | undefined
}

export class SpaceReclaimer {
  readonly #options: SpaceReclaimerOptions
  readonly #installing = new Set<KeyRange>()
  /** By start key, what still looked like garbage after a compaction. It is an error of the estimates. */
  #residues = new Map<EngineKey, number>()
  #context: SpaceContext | undefined
  /** Counts the changes of the engine's contents. */
  #version = 0
  /** Identifies the inputs of the last survey, if that left nothing to do. */
  #idleAt: string | undefined
  #nextRoundMs = 0
  #round: Promise<unknown> | undefined
  #stopped = false

  constructor(options: SpaceReclaimerOptions) {
    this.#options = options
  }

  get isShort(): boolean {
    const { disk } = this
    return disk !== undefined && disk.availableBytes < disk.capacityBytes * SHORT_DISK_SHARE
  }

  get disk(): DiskStats | undefined {
    return this.#context?.disk()
  }

  changed(): void {
    this.#version++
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
    const { clock, overlapBytes } = this.#options
    if (overlapBytes === undefined || this.#stopped) return undefined
    if (this.#round !== undefined || clock.nowMs() < this.#nextRoundMs) return undefined
    return this.#exclusively(context, () => this.#reclaim(context))
  }

  /** See `DataStore.compact`. */
  async compactAll(context: SpaceContext): Promise<string | undefined> {
    if (this.#options.overlapBytes === undefined) return undefined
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
    const { isShort } = this
    const inputs = [this.#version, scanner.scans, isShort].join()
    if (inputs === this.#idleAt) return
    const extents = await this.#survey(context)
    const { rewriteRatio, pauseRatio } = isShort ? SHORT : RELAXED
    const due = extents.filter(
      ({ bytes, garbageBytes, isSettled }) =>
        (isSettled || isShort) && garbageBytes >= Math.max(GARBAGE_BYTES_MIN, (bytes - garbageBytes) / rewriteRatio),
    )
    const capacityBytes = context.disk()?.capacityBytes ?? Number.POSITIVE_INFINITY
    const isTolerated = sum(due, 'garbageBytes') <= Math.min(TOLERATED_BYTES, capacityBytes * TOLERATED_DISK_SHARE)
    this.#idleAt = isTolerated ? inputs : undefined
    const startedMs = clock.nowMs()
    for (const run of isTolerated ? [] : joinNeighbours(due, budget.spareBytes)) {
      if (this.#stopped || clock.nowMs() - startedMs > ROUND_MS) break
      const isPinned = compactor.hasSnapshots
      const compaction = compactor.compact(spanOf(run))
      if (compaction === undefined) continue
      await compaction
      await this.#recordCompacted(run, isPinned)
    }
    const nowMs = clock.nowMs()
    this.#nextRoundMs = nowMs + Math.max(extents.length * PAUSE_MS_PER_RANGE, (nowMs - startedMs) * pauseRatio)
  }

  async #compactAll(context: SpaceContext): Promise<string | undefined> {
    const { compactor, budget } = this.#options
    if (context.hasDamagedReplicas()) return 'the store has damaged replicas; wait until they are rebuilt'
    const states = { start: STATE_RANGE.start, end: DATA_RANGE.start, bytes: 0, garbageBytes: 0, isSettled: true }
    let isPinned = false
    let missingMax = 0
    for (const run of joinNeighbours([states, ...(await this.#survey(context))], budget.spareBytes)) {
      if (this.#stopped) return 'the store is stopping'
      const missingBytes = budget.missingBytes(spanOf(run), compactor.hasSnapshots)
      missingMax = Math.max(missingMax, missingBytes)
      if (missingBytes > 0) continue
      isPinned ||= compactor.hasSnapshots
      await compactor.compactNext(spanOf(run))
      await this.#recordCompacted(run, isPinned)
    }
    if (missingMax > 0) return `compaction needs another ${Math.ceil(missingMax / MiB)} MiB of free disk space`
    return isPinned ? 'an open snapshot, a backup or a replica move may have retained deleted data' : undefined
  }

  async #recordCompacted(run: readonly Extent[], isPinned: boolean): Promise<void> {
    const { kv, scanner } = this.#options
    this.changed()
    for (const extent of run) {
      scanner.forgetGarbage(extent.start)
      if (isPinned || !extent.isSettled) continue
      const leftBytes = extent.garbageBytes - (extent.bytes - (await kv.approximateBytes(extent)))
      this.#residues.set(extent.start, Math.max(0, (this.#residues.get(extent.start) ?? 0) + leftBytes))
    }
  }

  /** Returns extents that cover all data, in key order. */
  async #survey(context: SpaceContext): Promise<Extent[]> {
    const { kv, scanner, budget, overlapBytes } = this.#options
    const version = this.#version
    const owned: Owned[] = [
      ...context.ranges(),
      ...[...this.#installing].map((range) => ({ range, version: undefined })),
      ...SHARED_RANGES.map((range) => ({ range, version })),
    ]
    // The ranges of damaged replicas are unknown.
    const unownedShare = context.hasDamagedReplicas() ? 0 : 1
    const residues = new Map<EngineKey, number>()
    const extents: Extent[] = []
    for (const { start, end, owner } of partition(owned)) {
      if (this.#stopped) break
      const bytes = await kv.approximateBytes({ start, end })
      if (owner !== undefined && SHARED_RANGES.includes(owner.range) && bytes >= GARBAGE_BYTES_MIN) {
        if (!scanner.isCounted(owner.range, version)) await scanner.advance(owner.range, SHARED_SCAN_ITEMS, version)
      }
      const isSettled = owner === undefined || scanner.isCounted(owner.range, owner.version)
      const estimate = owner === undefined ? bytes * unownedShare : scanner.garbageIn(owner.range, bytes, isSettled)
      const residue = Math.min(estimate, this.#residues.get(start) ?? 0)
      if (residue > 0) residues.set(start, residue)
      extents.push({ start, end, bytes, garbageBytes: estimate - residue, isSettled })
    }
    this.#residues = residues
    budget.update(extents, overlapBytes?.() ?? 0)
    return extents
  }
}

/** Sorts the ranges, removes their overlaps, and adds the gaps between them. */
function* partition(owned: readonly Owned[]): Generator<EngineRange & { readonly owner?: Owned }> {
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
