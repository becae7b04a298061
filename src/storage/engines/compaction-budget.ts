/**
 * Decides whether the disk has room for a compaction, which writes before it deletes. Running out of space stops the
 * store. Both engines may rewrite a whole range in one step, together with the tables that overlap its ends.
 */
import { type DiskStats, isBelowReserve } from '../../base/index.ts'
import type { EngineRange } from '../kv-store.ts'
import { WHOLE_ENGINE } from '../layout.ts'
import type { Slice } from './live-slices.ts'

/** Room for the memtable and for concurrent log writes. */
const MARGIN_BYTES = 2 * 1024 * 1024
/** While the store accepts new data, a compaction leaves this share of the reserve for it. */
const WRITERS_SHARE = 0.25
/** The rest of a large reserve is meant for compactions. */
const WRITERS_DISK_SHARE_MAX = 0.025
/** Flushing the memtable can start a compaction of level 0, which takes about this share of the overlap. */
const LEVEL_0_SHARE = 0.75
/** The live data of a slice, as a share of the overlap. */
const SLICE_SHARE = 0.1

/** The most that a step of compacting the range rewrites outside it. */
export type Overlap = (range: EngineRange) => number

export interface SizedRange extends EngineRange {
  readonly bytes: number
  readonly garbageBytes: number
}

export class CompactionBudget {
  readonly #disk: () => DiskStats | undefined
  readonly #hasUndoLog: () => boolean
  #extents: readonly SizedRange[] | undefined
  #overlap: Overlap = () => 0
  /** The part of the overlap that applies to every range. */
  #overlapBytes = 0

  /** `hasUndoLog` returns whether a snapshot is open for which compactions do not wait. */
  constructor(disk: () => DiskStats | undefined, hasUndoLog = () => false) {
    this.#hasUndoLog = hasUndoLog
    this.#disk = disk
  }

  /** `extents` cover all data. */
  update(extents: readonly SizedRange[], overlap: Overlap): void {
    this.#extents = extents
    this.#overlap = overlap
    this.#overlapBytes = overlap(WHOLE_ENGINE)
  }

  /** The live bytes that a range may have without its compaction reaching the reserve. May be negative. */
  get spareBytes(): number {
    const disk = this.#disk()
    if (disk === undefined) return Number.POSITIVE_INFINITY
    return disk.availableBytes - disk.reserveBytes - this.#overlapBytes - MARGIN_BYTES
  }

  get sliceBytes(): number {
    return SLICE_SHARE * this.#overlapBytes
  }

  get canFlushMemtable(): boolean {
    const availableBytes = this.#disk()?.availableBytes ?? Number.POSITIVE_INFINITY
    return availableBytes >= Math.min(this.outputBytes(WHOLE_ENGINE), LEVEL_0_SHARE * this.#overlapBytes)
  }

  /** The temporary space that compacting the range takes. With `isPinned`, a snapshot may retain the garbage. */
  outputBytes(range: EngineRange | Slice, isPinned = false): number {
    let inside = 0
    let outside = 0
    for (const { start, end, bytes, garbageBytes } of this.#extents ?? []) {
      const keptBytes = isPinned ? bytes : bytes - garbageBytes
      if (start < range.end && range.start < end) inside += keptBytes
      else outside += keptBytes
    }
    const rangeBytes = 'liveBytes' in range && !isPinned ? Math.min(inside, range.liveBytes) : inside
    return MARGIN_BYTES + Math.min(inside + outside, rangeBytes + this.#overlap(range))
  }

  /** The free space that the disk lacks for compacting the range, or 0. Infinite before the first `update`. */
  missingBytes(range: EngineRange | Slice, isPinned = false): number {
    const disk = this.#disk()
    if (disk === undefined) return 0
    if (this.#extents === undefined) return Number.POSITIVE_INFINITY
    const writersBytes = isBelowReserve(disk.state)
      ? 0
      : Math.min(WRITERS_SHARE * disk.reserveBytes, WRITERS_DISK_SHARE_MAX * disk.capacityBytes)
    // Using the second half of the reserve would end the snapshot, which may be a backup's.
    const snapshotBytes = this.#hasUndoLog() ? disk.reserveBytes / 2 : 0
    return Math.max(0, this.outputBytes(range, isPinned) + writersBytes + snapshotBytes - disk.availableBytes)
  }
}
