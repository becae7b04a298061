/**
 * The scrubber port. A scrubber finds corruption before a request does, and keeps the engine usable around it. It knows
 * only key ranges, which `losses.ts` reports to their owners. One adapter checks LevelDB's table files, and another the
 * records of any engine.
 */
import type { KeyRange, ScrubStats } from '../data-store.ts'
import type { EngineKey, EngineRange } from '../kv-store.ts'

/** A user key range whose records may be corrupt, missing or outdated. */
export interface Loss {
  readonly range: KeyRange
  readonly reason: string
}

export interface ScrubberHooks {
  /** Whether the engine may contain format 1 values, which have no checksum. */
  readonly allowsUnchecksummed: boolean
  /** Reports corruption, whether or not it affects a replica. */
  found(reason: string): void
  /** Reports the end of a complete pass. */
  finished(): void
  /** Resolves when all affected replicas are durably quarantined. */
  settle(loss: Loss): Promise<void>
  /** Like `settle`, but the loss is durable on return, although the engine may be unable to flush. */
  record(loss: Loss): Promise<void>
  /** Like `settle`, for one record that fails its checksum. */
  settleRecord(key: EngineKey, reason: string): Promise<void>
  /** Repairs and reports keys whose versions a compaction has split across two tables. */
  repairSplitKeys(keys: readonly EngineKey[]): Promise<void>
  /** Whether reading the range through the engine encounters corruption. */
  isDamaged(range: EngineRange): Promise<boolean>
}

export interface Scrubber {
  readonly stats: ScrubStats
  /**
   * Makes the files safe to open. Call it with the directory locked, before opening the engine. Rejects with DAMAGED if
   * that would lose the data store's internal records.
   */
  prepare(): Promise<void>
  /**
   * Call it before a worker reads the engine directly. The result rejects with DAMAGED if the completed read of these
   * ranges may have missed records.
   */
  beginRead?(): (ranges: readonly EngineRange[]) => Promise<void>
  /** Starts periodic scrubbing. */
  start(hooks: ScrubberHooks): void
  /** Limits the read rate. With 0, only ranges passed to `examine` are checked. */
  setRate(bytesPerSecond: number): void
  /** Checks a range with known corruption soon. */
  examine(range: KeyRange): void
  /** Resolves when all I/O has stopped. */
  stop(): Promise<void>
}

/** The interval between checks of the same data. */
export const SCRUB_INTERVAL_MS = 24 * 60 * 60 * 1000

/** About one terabyte in three days, at 1 to 2% of a core. */
export const SCRUB_BYTES_PER_SECOND_DEFAULT = 4 * 1024 * 1024
