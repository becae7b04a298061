/**
 * Measures disk usage and emits events at the thresholds. It measures once per second, and at each flush, because a bulk
 * load can use up a small reserve within a second. If usage cannot be measured, as for an in-memory store, the state is
 * `ample`. `DiskReserve` acts on the state. The monitor also runs the `StallDetector`.
 *
 * Each measurement also decides which views end, so that their space never causes a rejection; see `view-space.ts`.
 */

import { alignedDelayMs, type DiskState, type DiskStats, isBelowReserve, type Timer } from '../../base/index.ts'
import {
  assessDisk,
  type CompactionSpace,
  compactionRoomBytes,
  type DiskAssessment,
  type DiskLimits,
  type DiskSpace,
  reserveBytes,
  type SpaceReclamation,
  UNKNOWN_DISK,
  type ViewPinning,
} from '../../storage/index.ts'
import type { StoreService } from '../service.ts'
import { type DiskStall, StallDetector, type StallDetectorOptions } from './stall-detector.ts'
import { freeableBytes, planViews, type ViewPlan } from './view-space.ts'

const INTERVAL_MS = 1_000

export interface DiskMonitorOptions extends StallDetectorOptions {
  /** Must resolve with undefined instead of rejecting. Absent if there is no disk. */
  readonly diskSpace?: (() => Promise<DiskSpace | undefined>) | undefined
  readonly diskLimits: DiskLimits
  readonly data: Pick<SpaceReclamation, 'compactingBytes' | 'pendingCompactionBytes'> & Pick<ViewPinning, 'viewSpace'>
}

export class DiskMonitor implements StoreService {
  readonly #options: DiskMonitorOptions
  /** Called after each successful measurement. */
  readonly #onMeasured: (plan: ViewPlan) => void
  readonly #stalls: StallDetector
  #figures: DiskStats | undefined
  #assessment: DiskAssessment = UNKNOWN_DISK
  /** Defined while `#figures` describe the log disk. */
  #dataFigures: DiskStats | undefined
  #awaitsCompaction = false
  #spareBytes = Number.POSITIVE_INFINITY
  #timer: Timer | undefined
  #stopped = false

  constructor(options: DiskMonitorOptions, onMeasured: (plan: ViewPlan) => void) {
    this.#options = options
    this.#onMeasured = onMeasured
    this.#stalls = new StallDetector(options)
  }

  /** Defined while a durable write has hung for several seconds. */
  get stall(): DiskStall | undefined {
    return this.#stalls.stall
  }

  /** The last successful measurement, if any. */
  get figures(): DiskStats | undefined {
    return this.#figures
  }

  /** True if `figures` describe a separate disk for the Raft log. */
  get isLogDisk(): boolean | undefined {
    return this.#dataFigures === undefined ? undefined : true
  }

  /** The last measurement of the disk that holds the storage engine. */
  get dataFigures(): DiskStats | undefined {
    return this.#dataFigures ?? this.#figures
  }

  get state(): DiskState {
    return this.#assessment.state
  }

  /** Whether writes are rejected only because the engine's pending compaction lacks room. */
  get awaitsCompaction(): boolean {
    return this.#awaitsCompaction
  }

  /** The free space beyond what the engine's pending compaction needs. Writes are rejected once it is negative. */
  get spareBytes(): number {
    return this.#spareBytes
  }

  start(): void {
    this.#stalls.start()
    void this.#measure()
  }

  /** Brings the next measurement forward, unless one is running. */
  measure(): void {
    if (this.#timer === undefined || this.#stopped) return
    this.#timer.cancel()
    void this.#measure()
  }

  /** `expectedBytes` is the presumed free space. If that is ample, the engine only bounds its pending compaction. */
  async #measure(expectedBytes = this.dataFigures?.availableBytes ?? Number.POSITIVE_INFINITY): Promise<void> {
    const { diskSpace, clock, data } = this.#options
    if (diskSpace === undefined) return
    this.#timer = undefined
    // A compaction or a view may start or end during the measurement.
    const { compactingBytes } = data
    // Before the disk. In the other order, the output of a compaction that ends in between would count twice.
    const pendingBytes = await data.pendingCompactionBytes(expectedBytes)
    const viewBytes = this.#viewBytes()
    const space = await diskSpace()
    if (this.#stopped) return
    // On a disk with far less room than presumed, that bound could reject writes for which there is room.
    const availableBytes = (space?.dataDisk ?? space)?.availableBytes ?? expectedBytes
    if (availableBytes < Math.min(expectedBytes / 2, 2 * pendingBytes)) return await this.#measure(availableBytes)
    this.#timer = clock.after(alignedDelayMs(clock, INTERVAL_MS), () => void this.#measure())
    // A failed measurement keeps the previous state.
    if (space === undefined) return
    const compactions = { compactingBytes: Math.max(compactingBytes, data.compactingBytes), pendingBytes }
    this.#take(space, compactions, Math.max(viewBytes, this.#viewBytes()))
  }

  stop(): void {
    this.#stalls.stop()
    this.#stopped = true
    this.#timer?.cancel()
  }

  /** `viewBytes` is the part of the used space that views free at once when they end. */
  #take(space: DiskSpace, compactions: CompactionSpace, viewBytes: number): void {
    const { diskLimits, data } = this.#options
    const before = this.#assessment
    const { dataDisk } = space
    const { capacityBytes, availableBytes } = dataDisk ?? space
    const assessEngineDisk = (extraBytes: number): DiskAssessment => {
      const disk = { capacityBytes, availableBytes: availableBytes + extraBytes }
      return assessDisk(disk, diskLimits, dataDisk ? UNKNOWN_DISK : before, compactions)
    }
    // The space of views counts towards the warning thresholds, but not against writers.
    const actual = assessEngineDisk(0)
    const engine = isBelowReserve(actual.state) ? { ...actual, state: assessEngineDisk(viewBytes).state } : actual
    // The log disk stands for the store, so it must also show what the engine's disk lacks.
    const pendingBytes = compactions.pendingBytes - (availableBytes + viewBytes - space.availableBytes)
    const now = dataDisk ? assessDisk(space, diskLimits, before, { compactingBytes: 0, pendingBytes }) : engine
    this.#assessment = now
    this.#awaitsCompaction = isBelowReserve(now.state) && !isBelowReserve(assessDisk(space, diskLimits, before).state)
    const reserve = reserveBytes(diskLimits, capacityBytes)
    this.#spareBytes = availableBytes + viewBytes - compactionRoomBytes(reserve, compactions.pendingBytes)
    this.#figures = this.#figuresOf(space, now)
    this.#dataFigures = dataDisk && this.#figuresOf(dataDisk, engine)
    this.#emitEvents(this.#figures, before, now)

    const { viewSpace } = data
    // The measurement may include the files of views that have already ended.
    const endedBytes = viewBytes - freeableBytes(viewSpace)
    const disk = {
      availableBytes: availableBytes + endedBytes,
      reserveBytes: reserve,
      stateWith: (bytes: number) => assessEngineDisk(endedBytes + bytes).state,
    }
    this.#onMeasured(planViews(disk, viewSpace))
  }

  #viewBytes(): number {
    const { viewSpace } = this.#options.data
    return freeableBytes(viewSpace) + viewSpace.freeingBytes
  }

  #figuresOf({ capacityBytes, availableBytes }: DiskSpace, { state }: DiskAssessment): DiskStats {
    const reserve = Math.round(reserveBytes(this.#options.diskLimits, capacityBytes))
    return { capacityBytes, availableBytes, reserveBytes: reserve, state }
  }

  #emitEvents(
    { capacityBytes, availableBytes, reserveBytes }: DiskStats,
    before: DiskAssessment,
    now: DiskAssessment,
  ): void {
    const { events } = this.#options
    if (now.mark > before.mark) {
      const markPercent = Math.round(now.mark * 1000) / 10
      events.emit({ type: 'disk_filling', data: { markPercent, availableBytes, capacityBytes } })
    }
    const data = { availableBytes, reserveBytes, capacityBytes }
    const isShort = isBelowReserve(now.state)
    if (isShort === isBelowReserve(before.state)) return
    events.emit({ type: isShort ? 'disk_reserve_reached' : 'disk_reserve_restored', data })
  }
}
