/**
 * Space reclamation. The engines free space by themselves only where writes continue, so a range that was deleted or
 * moved away could keep its space forever. Compacting everything periodically would mostly rewrite live data, and needs
 * room that a full disk lacks. A store therefore counts garbage when it is made, and compacts only where that pays.
 *
 * Life cycle of garbage:
 * 1. Flushes, installations and removals count it in the ledger (`range-ledger.ts`).
 * 2. `reclaim`, which is called every second, starts a *round* if one is due. `surveyor.ts` combines the counts with
 *    the sizes on disk, and `planSpace` (`space-policy.ts`) chooses the ranges.
 * 3. A range waits for the engine snapshots that would retain its garbage. Those of LevelDB retain none.
 * 4. `range-compactor.ts` compacts it, and its counts are cleared.
 *
 * Invariants:
 * - Rounds and their compactions run one at a time, because each occupies a libuv thread that the log also needs
 *   (`UV_THREADPOOL_SIZE`).
 * - A compaction writes before it deletes, and running out of space stops the store. It therefore starts only if the
 *   disk has room for its range, the memtable and the tables that overlap them. That check never relies on the counts.
 * - A range is left out of surveys while it is installed or destroyed.
 *
 * When space is short:
 * - If a range's size on disk does not fit, its live records are read, and it is compacted in slices. If not even a
 *   slice fits, it waits for a later round.
 * - Concurrent writes enlarge the overlap, so each slice first waits for LevelDB's own compactions.
 * - After a change from `snappy` to `none`, tables count with their uncompressed size, which is read from their blocks.
 *
 * Corruption ends one compaction, and the scrubber reports it. A failed write is fatal, like that of a flush.
 */
import { assert, type Clock, isBelowReserve, sleep } from '../../base/index.ts'
import { DataStoreError, type KeyRange, type SpaceContext } from '../data-store.ts'
import type { LevelKvStore } from '../engines/level/index.ts'
import type { EngineKey, EngineRange, Expansion, KvStore, MeasureExpansion, Overlap } from '../kv-store.ts'
import { DATA_RANGE, engineRange, STATE_RANGE, WHOLE_ENGINE } from '../layout.ts'
import type { ExpiryPruner } from './expiry-pruner.ts'
import { liveBytesIn, liveSlices, type RawReader } from './live-data.ts'
import { RangeCompactor } from './range-compactor.ts'
import type { RangeLedger } from './range-ledger.ts'
import { byReward, joinNeighbours, missingBytes, outputBytes, planSpace, spareBytes } from './space-policy.ts'
import { type Survey, Surveyor } from './surveyor.ts'

/** A round starts no compaction after this time, so that the next one has new figures. Surveys lengthen it. */
const ROUND_MS = 1_000
const SURVEY_MS_PER_RANGE = 20
/** While the disk stays full, written ranges are compacted again after this time, and then at doubling intervals. */
const RECOMPACT_MS_MIN = 10_000
/** The pause after a round that found no room, as a multiple of its duration. It ends early once there is room. */
const STUCK_PAUSE_RATIO = 10
/** The disk is measured once per second. */
const MEASUREMENT_MS = 1_200
/** The live data of the smallest step, as a share of the overlap. */
const SLICE_SHARE = 0.1
/** The share of the overlap that writing the memtable leaves free for the engine's own compactions. */
const BACKGROUND_SHARE = 0.75
/** Writes can enlarge the overlap severalfold. With more spare room than this multiple, that does not matter. */
const OVERLAP_GROWTH_MAX = 8
/** A step waits at most this long for the engine's own compactions. */
const BACKLOG = { pollMs: 50, pollsMax: 200 }
/** The moves off a store that is being emptied count as blocked if none has ended for this long. */
const REMOVAL_INTERVAL_MS_MAX = 120_000
/** Reads and writes wait while the engine reopens, so it does that at most this often. */
const REOPENING_INTERVAL_MS = 10_000
const STOPPING = 'the store is stopping'

export interface SpaceReclaimerOptions {
  readonly kv: KvStore & RawReader
  /** The same engine, if it is LevelDB. */
  readonly level?:
    | Pick<LevelKvStore, 'undoLog' | 'reopenings' | 'memtableBytes' | 'mayFillMemtable' | 'hasBacklog'>
    | undefined
  readonly clock: Clock
  readonly ledger: RangeLedger
  readonly pruner: ExpiryPruner
  /** Undefined if the engine leaves no garbage. */
  readonly measureOverlap: (() => Promise<Overlap>) | undefined
  /** Returns the largest merge that writing a memtable of this size can start, or 0. */
  readonly measureMerge?: ((memtableBytes: number) => Promise<number>) | undefined
  /** See `Reopener.shrinkMerge`. */
  readonly shrinkMerge?: (() => Promise<boolean>) | undefined
  /** Defined if compactions write compressed tables uncompressed, so that their output exceeds their input. */
  readonly measureExpansion?: MeasureExpansion | undefined
  /** Resolves when the flush that is running, if any, has reached the engine. */
  readonly flushed: () => Promise<void> | undefined
  /** The size of the overlay. */
  readonly unflushedBytes: () => number
  readonly onWriteFailed: (error: unknown) => Error
  /** Receives background work, which must end before the engine closes. */
  readonly track: (work: Promise<unknown>) => void
}

interface Round extends Survey {
  readonly context: SpaceContext
  overlap: Overlap
  /** A bound of the engine's live data, read on demand. */
  liveBytes?: number | undefined
  /** The time spent waiting for the engine, which does not count as work. */
  waitedMs: number
  /** Whether the memtable has been written to make room. Each attempt waits for the disk's next measurement. */
  hasSettled?: boolean
}

interface Job extends EngineRange {
  /** Clears the counts that the range had when the job was created. */
  readonly clear: () => void
}

export class SpaceReclaimer {
  readonly #options: SpaceReclaimerOptions
  readonly #compactor: RangeCompactor
  readonly #surveyor: Surveyor
  /** The open snapshots that retain garbage in the engine, numbered in ascending order. */
  readonly #snapshots = new Set<number>()
  #lastSnapshot = 0
  /** The compactions that wait for the snapshots up to `lastReader`, which would retain their garbage. */
  readonly #waiting = new Map<EngineKey, Job & { readonly lastReader: number }>()
  #round: Promise<unknown> | undefined
  /** `neededBytes` is the free space that the round would have needed to compact a range, or 0 if it has. */
  #last = { endedMs: 0, workedMs: 0, surveyMs: 0, neededBytes: 0 }
  /** Identifies the inputs of the last round, if that had nothing to do. */
  #idleAt: string | undefined
  #engineBytes = 0
  #storedBytes: number | undefined
  /** When a replica was last installed or destroyed. */
  #changedMs = Number.NEGATIVE_INFINITY
  /** The part of the overlap that applies to every range. */
  #overlapBytes = 0
  #expanded: Expansion = (bytes) => bytes
  #context: SpaceContext | undefined
  /** The size of the live tables when obsolete ones were last deleted, or undefined after a compaction. */
  #settledBytes: number | undefined = 0
  /** Until then, the disk's figures may include the output of a finished compaction. */
  #staleUntilMs = 0
  #compactingBytes = 0
  /** Infinite during an attempt. */
  #shrinkAfterMs = Number.NEGATIVE_INFINITY
  #full: { readonly sinceMs: number; recompactMs: number } | undefined
  #stopped = false

  constructor(options: SpaceReclaimerOptions) {
    this.#options = options
    this.#compactor = new RangeCompactor(options.kv, options.clock, options.onWriteFailed)
    this.#surveyor = new Surveyor(options.kv, options.ledger)
  }

  /** See `SpaceReclamation.compactingBytes`. */
  get compactingBytes(): number {
    return this.#compactingBytes
  }

  /** See `SpaceReclamation.storedBytes`. */
  get storedBytes(): number | undefined {
    return this.#storedBytes
  }

  /** Registers an engine snapshot. Returns the function to call when it has closed. */
  trackSnapshot(): () => void {
    // A snapshot of LevelDB keeps its old values outside the engine.
    if (this.#options.level !== undefined) return () => {}
    const snapshot = ++this.#lastSnapshot
    this.#snapshots.add(snapshot)
    return () => {
      this.#snapshots.delete(snapshot)
      if (this.#snapshots.size === 0) this.#waiting.clear()
    }
  }

  /** Keeps a range from being compacted while it is installed or destroyed. */
  whileChanging(range: KeyRange, change: () => Promise<void>): Promise<void> {
    return this.#surveyor.without(engineRange(range), () =>
      change().finally(() => {
        this.#changedMs = this.#options.clock.nowMs()
      }),
    )
  }

  /** Lets a running compaction finish. With `hasFailed`, it also writes nothing more. */
  stop(hasFailed: boolean): void {
    this.#stopped = true
    this.#options.pruner.stop()
    if (hasFailed) this.#compactor.stop()
  }

  /** See `SpaceReclamation.reclaim`. */
  reclaim(context: SpaceContext): void {
    const { clock, ledger, pruner, measureOverlap, level, track } = this.#options
    const disk = context.disk()
    this.#context = context
    if (level !== undefined) {
      // Snapshots may use the first half of the reserve. The rest is needed to free space.
      level.undoLog.freeBytesMin = (disk?.reserveBytes ?? 0) / 2
      level.undoLog.rejectsWrites = isBelowReserve(disk?.state ?? 'ample')
    }
    if (this.#stopped) return
    if (isBelowReserve(disk?.state ?? 'ample')) track(this.#shrinkMerge())
    const plan = planSpace({ disk, index: pruner.counts, engine: { bytes: this.#engineBytes, extents: [] } })
    if (plan.prunesIndex) track(pruner.run())
    const nowMs = clock.nowMs()
    this.#full = plan.pressure === 'full' ? (this.#full ?? { sinceMs: nowMs, recompactMs: nowMs }) : undefined
    if (this.#full !== undefined && nowMs >= this.#full.recompactMs) {
      this.#full.recompactMs = nowMs + Math.max(RECOMPACT_MS_MIN, nowMs - this.#full.sinceMs)
      ledger.distrustWrites()
    }
    const { endedMs, workedMs, surveyMs, neededBytes } = this.#last
    const isStuck = (disk?.availableBytes ?? 0) < neededBytes
    const isDue = nowMs >= endedMs + Math.max(surveyMs, workedMs * (isStuck ? STUCK_PAUSE_RATIO : plan.pauseRatio))
    if (measureOverlap === undefined || this.#round !== undefined || !isDue) return
    const inputs = [ledger.version, plan.pressure, context.hasDamagedReplicas(), this.#expectsRemovals(context)].join()
    track(this.#exclusively(() => this.#runRound(context, inputs, plan.isUrgent)))
  }

  async #shrinkMerge(): Promise<void> {
    const { clock, shrinkMerge, onWriteFailed } = this.#options
    // A requested compaction has checked its room, and takes level 0 with it.
    if (shrinkMerge === undefined || this.#compactingBytes > 0 || clock.nowMs() < this.#shrinkAfterMs) return
    this.#shrinkAfterMs = Number.POSITIVE_INFINITY
    const hasReopened = await shrinkMerge().catch((error: unknown) => Promise.reject(onWriteFailed(error)))
    this.#shrinkAfterMs = clock.nowMs() + (hasReopened ? REOPENING_INTERVAL_MS : 0)
  }

  #expectsRemovals(context: SpaceContext): boolean {
    const isMoving = this.#options.clock.nowMs() < this.#changedMs + REMOVAL_INTERVAL_MS_MAX
    return isMoving && context.isBeingEmptied?.() === true && context.ranges().length > 0
  }

  /** See `SpaceReclamation.compact`. */
  async compactAll(context: SpaceContext): Promise<string | undefined> {
    if (this.#options.measureOverlap === undefined) return undefined
    while (this.#round !== undefined) await Promise.allSettled([this.#round])
    return this.#stopped ? STOPPING : await this.#exclusively(() => this.#compactAll(context))
  }

  #exclusively<T>(run: () => Promise<T>): Promise<T> {
    assert(this.#round === undefined, 'one round runs at a time')
    const round = run().finally(() => {
      this.#round = undefined
    })
    this.#round = round
    return round
  }

  async #runRound(context: SpaceContext, inputs: string, isUrgent: boolean): Promise<void> {
    const { clock } = this.#options
    await this.#saveLedger()
    await this.#deleteObsoleteTables(context)
    if (inputs === this.#idleAt) return
    const round = await this.#beginRound(context, isUrgent)
    const { extents } = round
    const surveyMs = extents.length * SURVEY_MS_PER_RANGE
    const { compactions } = planSpace({
      disk: context.disk(),
      engine: { bytes: this.#engineBytes, extents },
      expectsRemovals: this.#expectsRemovals(context),
    })
    this.#idleAt = compactions.length === 0 ? inputs : undefined
    const startedMs = clock.nowMs()
    let missingMin = Number.POSITIVE_INFINITY
    for (const extent of compactions) {
      const isOverdue = clock.nowMs() - startedMs > ROUND_MS + surveyMs
      if (this.#stopped || (isOverdue && (missingMin === 0 || round.waitedMs > 0))) break
      const job = this.#readyJob(extent)
      if (job !== undefined) missingMin = Math.min(missingMin, await this.#compact(round, job).catch(unlessDamaged))
    }
    const endedMs = clock.nowMs()
    const workedMs = endedMs - startedMs - round.waitedMs
    const neededBytes = missingMin === 0 ? 0 : (context.disk()?.availableBytes ?? 0) + missingMin
    this.#last = { endedMs, workedMs, surveyMs, neededBytes }
  }

  async #compactAll(context: SpaceContext): Promise<string | undefined> {
    const { kv, ledger, level } = this.#options
    // The scrubber may have repaired a table since it was read.
    this.#surveyor.forgetGaps()
    const round = await this.#beginRound(context, true)
    if (round.hazard !== undefined) return round.hazard
    const states = { start: STATE_RANGE.start, end: DATA_RANGE.start }
    const counts = { garbageBytes: 0, suspectBytes: 0, tombstones: 0, isUncounted: false }
    const all = [{ ...states, ...counts, bytes: await kv.approximateBytes(states) }, ...round.extents]
    let isRetained = false
    let missingMax = 0
    for (const { start, end } of joinNeighbours(all, context.disk()).sort(byReward)) {
      isRetained ||= this.#snapshots.size > 0
      const clear = isRetained ? () => {} : ledger.beginCompaction({ start, end })
      missingMax = Math.max(missingMax, await this.#compact(round, { start, end, clear }))
      if (this.#stopped) return STOPPING
    }
    if (missingMax > 0) return `compaction needs another ${Math.ceil(missingMax / 2 ** 20)} MiB of free disk space`
    isRetained ||= this.#surveyor.hasOmissions || level?.undoLog.hasSnapshots === true
    return isRetained ? 'an open snapshot, a backup or a replica move may have retained deleted data' : undefined
  }

  /** An idle store has no flush that would save the changes of compactions, removals and size estimates. */
  async #saveLedger(): Promise<void> {
    const { kv, ledger, onWriteFailed } = this.#options
    if (!ledger.hasUnsaved || (await this.lacksRoomToWrite())) return
    const batch = kv.batch()
    ledger.addToBatch(batch)
    await batch.write().catch((error: unknown) => Promise.reject(onWriteFailed(error)))
  }

  async #beginRound(context: SpaceContext, isComplete: boolean): Promise<Round> {
    if (this.#overlapBytes === 0) await this.#measureTables()
    // A step rewrites the overlap and a slice of its range.
    const overlap = await this.#measureTables(
      (assumedRatio) => !this.#stopped && spareBytes(context.disk()) < assumedRatio * 2 * this.#overlapBytes,
    )
    const survey = await this.#surveyor.survey(context, isComplete)
    this.#engineBytes = await this.#options.kv.approximateBytes(WHOLE_ENGINE)
    const garbageBytes = survey.extents.reduce((sum, extent) => sum + extent.garbageBytes, 0)
    this.#storedBytes = Math.max(0, this.#engineBytes - garbageBytes)
    return { ...survey, context, overlap, waitedMs: 0 }
  }

  async #measureTables(isWorthReading: Parameters<MeasureExpansion>[0] = () => false): Promise<Overlap> {
    const { measureOverlap, measureExpansion } = this.#options
    if (measureExpansion !== undefined) this.#expanded = await measureExpansion(isWorthReading)
    const overlap = (await measureOverlap?.()) ?? (() => 0)
    this.#overlapBytes = overlap(WHOLE_ENGINE)
    return overlap
  }

  /** Returns undefined until the snapshots that were open at the first attempt have closed. */
  #readyJob({ start, end }: EngineRange): Job | undefined {
    const [oldest = Number.POSITIVE_INFINITY] = this.#snapshots
    const job = this.#waiting.get(start) ?? {
      start,
      end,
      clear: this.#options.ledger.beginCompaction({ start, end }),
      lastReader: this.#lastSnapshot,
    }
    if (oldest <= job.lastReader) this.#waiting.set(start, job)
    else this.#waiting.delete(start)
    return oldest <= job.lastReader ? undefined : job
  }

  /** Compacts a range, in slices if the disk has no room for all of it. Returns the space that was missing, or 0. */
  async #compact(round: Round, job: Job): Promise<number> {
    const { kv, clock, flushed, level } = this.#options
    await this.#waitForBacklog(round, job)
    await flushed()
    const reopenings = level?.reopenings
    const storedBytes = this.#expanded(await kv.approximateBytes(job))
    const memtableBytes = (await level?.memtableBytes()) ?? 0
    const bytes = storedBytes + memtableBytes
    // Garbage that a snapshot retains is rewritten too, so the live records are then no bound.
    const isPinned = this.#snapshots.size > 0
    const sliceBytesMin = isPinned ? bytes : Math.min(storedBytes, SLICE_SHARE * this.#overlapBytes)
    const missingAtStart = (await this.#roomFor(round, job, sliceBytesMin, isPinned)).missing
    if (missingAtStart > 0) {
      if (round.hasSettled === true || this.#stopped || missingAtStart > 2 * memtableBytes) return missingAtStart
      // Writing the memtable frees its log, and its table can be much smaller than the bound.
      const output = await this.#settleOutput()
      if (missingBytes(round.context.disk(), output, level?.undoLog.needsFreeBytes === true) > 0) return missingAtStart
      round.hasSettled = true
      await this.settle(round.context)
      this.#staleUntilMs = clock.nowMs() + MEASUREMENT_MS
      return await this.#compact(round, job)
    }
    const isSliced = !isPinned && (await this.#roomFor(round, job, bytes, isPinned)).missing > 0
    const steps = isSliced ? liveSlices(kv, job, sliceBytesMin - missingAtStart / 2) : [{ ...job, liveBytes: bytes }]
    for await (const step of steps) {
      const { missing, output } = await this.#roomFor(round, step, step.liveBytes, isPinned)
      if (missing > 0 || this.#stopped) return Math.max(0, missing)
      assert(this.#compactingBytes === 0, 'one compaction runs at a time')
      this.#compactingBytes = output
      await this.#compactor.compact(step).finally(() => {
        this.#compactingBytes = 0
        this.#settledBytes = undefined
        this.#staleUntilMs = clock.nowMs() + MEASUREMENT_MS
      })
      // Before the next slice is read, because writes change its size.
      if (step.end !== job.end) await this.#waitForBacklog(round, job)
    }
    // A corrupt block has ended the compaction, and has been excised since.
    if (level?.reopenings !== reopenings) return await this.#compact(round, job)
    job.clear()
    return 0
  }

  /**
   * Each step merges level 0 into level 1, and keeps LevelDB from draining that. Under steady writes, consecutive steps
   * would rewrite ever more. If room is short, they therefore wait for the engine, and measure their overlap again.
   */
  async #waitForBacklog(round: Round, job: Job): Promise<void> {
    const { kv, clock, level } = this.#options
    if (level === undefined) return
    const ampleBytes = this.#expanded((await kv.approximateBytes(job)) + OVERLAP_GROWTH_MAX * this.#overlapBytes)
    if (spareBytes(round.context.disk()) > ampleBytes) return
    const acceptsWrites = (): boolean => !this.#stopped && !isBelowReserve(round.context.disk()?.state ?? 'ample')
    for (let polls = 0; polls < BACKLOG.pollsMax && level.hasBacklog && acceptsWrites(); polls++) {
      const startedMs = clock.nowMs()
      await sleep(clock, BACKLOG.pollMs)
      round.waitedMs += clock.nowMs() - startedMs
      round.liveBytes = undefined
    }
    round.overlap = await this.#measureTables()
  }

  /** `engineBytes` includes the memtable, because a compaction rewrites the table that it becomes. */
  async #measureEngine(): Promise<{ readonly engineBytes: number; readonly memtableBytes: number }> {
    const { kv, level } = this.#options
    const memtableBytes = (await level?.memtableBytes()) ?? 0
    return { memtableBytes, engineBytes: memtableBytes + this.#expanded(await kv.approximateBytes(WHOLE_ENGINE)) }
  }

  /** `missing` is negative if there is room to spare. */
  async #roomFor(
    round: Round,
    range: EngineRange,
    rangeBytes: number,
    isPinned: boolean,
  ): Promise<{ readonly missing: number; readonly output: number }> {
    const { kv, clock, level } = this.#options
    const overlapBytes = this.#expanded(round.overlap(range))
    const { engineBytes: storedBytes, memtableBytes } = await this.#measureEngine()
    const room = (): { missing: number; output: number } => {
      const engineBytes = Math.min(storedBytes, (isPinned ? undefined : round.liveBytes) ?? storedBytes)
      const output = outputBytes({ rangeBytes, overlapBytes, engineBytes, memtableBytes })
      return { output, missing: missingBytes(round.context.disk(), output, level?.undoLog.needsFreeBytes === true) }
    }
    if (room().missing > 0 && clock.nowMs() < this.#staleUntilMs) {
      await this.#deleteObsoleteTables(round.context)
      await sleep(clock, MEASUREMENT_MS)
    }
    // An engine that is mostly garbage needs less than its overlap.
    if (room().missing > 0 && !isPinned && !this.#stopped)
      round.liveBytes ??= await liveBytesIn(kv, WHOLE_ENGINE, (1 + SLICE_SHARE) * overlapBytes).catch(unlessDamaged)
    return room()
  }

  /**
   * LevelDB deletes the tables that were being read during their compaction only when it next writes a table. Near the
   * reserve, that matters also after its own compactions, which show as a change of its size.
   */
  async #deleteObsoleteTables(context: SpaceContext): Promise<void> {
    const { kv, level } = this.#options
    const isWorthwhile = this.#settledBytes === undefined || spareBytes(context.disk()) < this.#overlapBytes
    if (level === undefined || this.#stopped || !isWorthwhile) return
    if ((await kv.approximateBytes(WHOLE_ENGINE)) !== this.#settledBytes) await this.settle(context)
  }

  /** Makes the engine write its memtable, unless the disk has no room for the compaction that this can start. */
  async settle(context = this.#context): Promise<void> {
    const { kv } = this.#options
    const output = await this.#settleOutput()
    const disk = context?.disk()
    if (disk !== undefined && disk.availableBytes < output) return
    await kv.settle()
    this.#settledBytes = await kv.approximateBytes(WHOLE_ENGINE)
  }

  /** See `SpaceReclamation.lacksRoomToFlush`. It applies to any write. */
  async lacksRoomToWrite(context = this.#context): Promise<boolean> {
    const { level, unflushedBytes } = this.#options
    const disk = context?.disk()
    if (level === undefined || disk === undefined || !isBelowReserve(disk.state)) return false
    try {
      if (!(await level.mayFillMemtable(unflushedBytes()))) return false
      return disk.availableBytes < (await this.#settleOutput(0)) + unflushedBytes()
    } catch (error) {
      if (!(error instanceof DataStoreError)) throw error
      // The write reports an engine that has failed.
      return false
    }
  }

  /** `overlapShare` is the share of the overlap that stays free even if no merge is due. */
  async #settleOutput(overlapShare = BACKGROUND_SHARE): Promise<number> {
    const { level, measureMerge } = this.#options
    // The overlap and the expansion are unknown until the first round.
    if (level !== undefined && this.#overlapBytes === 0) await this.#measureTables()
    const { engineBytes, memtableBytes } = await this.#measureEngine()
    const mergeBytes = (await measureMerge?.(memtableBytes)) ?? 0
    return outputBytes({
      rangeBytes: 0,
      overlapBytes: this.#expanded(Math.max(mergeBytes, overlapShare * this.#overlapBytes)),
      engineBytes: mergeBytes > 0 ? engineBytes : engineBytes - memtableBytes,
      memtableBytes,
    })
  }
}

/** Corruption ends one compaction, and not the round. The scrubber reports it. */
function unlessDamaged(error: unknown): number {
  if (error instanceof DataStoreError && error.code === 'DAMAGED') return Number.POSITIVE_INFINITY
  throw error
}
