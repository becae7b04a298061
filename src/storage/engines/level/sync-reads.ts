/**
 * Reads pages that are expected in the page cache, mostly because LevelDB has just read them. A synchronous read then takes
 * microseconds, where a trip to the thread pool would halve the rate of gets. Once the reads have blocked the event loop for
 * longer than they may on average, the caller must use the pool for a while.
 */
import { readSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Clock } from '../../../base/index.ts'

/** The average time that a read may take. It allows for the occasional loss of the core, but not for a disk. */
const ALLOWANCE = { baseMs: 0.04, bytesPerMs: 1024 * 1024 }
export const OVERRUN_MS_MAX = 30
/** After the time on the pool, one more slow read is enough to return there. */
export const POOL_MS_MIN = 250
/** A slower disk is tried less often, so that it blocks the loop for a twentieth of the time. */
const POOL_MS_PER_BLOCKED_MS = 20
const POOL_MS_MAX = 5_000
const SLICE_MS = { min: 2, max: 25 }

export class SyncReads {
  readonly #clock: Pick<Clock, 'nowMs'>
  #overrunMs = 0
  #usesPoolUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock
  }

  /** Returns the number of bytes read, or undefined if the caller must use the pool, which also reports any error. */
  read(fd: number, target: Buffer, length: number, offset: number): number | undefined {
    const startMs = this.#clock.nowMs()
    if (startMs < this.#usesPoolUntilMs) return undefined
    try {
      return readSync(fd, target, 0, length, offset)
    } catch {
      return undefined
    } finally {
      this.#record(length, startMs, this.#clock.nowMs())
    }
  }

  #record(bytes: number, startMs: number, endMs: number): void {
    const blockedMs = endMs - startMs
    const overrunMs = this.#overrunMs + blockedMs - ALLOWANCE.baseMs - bytes / ALLOWANCE.bytesPerMs
    this.#overrunMs = Math.min(OVERRUN_MS_MAX, Math.max(0, overrunMs))
    if (overrunMs <= OVERRUN_MS_MAX) return
    this.#usesPoolUntilMs = endMs + Math.min(POOL_MS_MAX, Math.max(POOL_MS_MIN, POOL_MS_PER_BLOCKED_MS * blockedMs))
  }
}

/**
 * Paces a long series of synchronous reads that requests wait for. In each turn of the event loop, it may take as long as all
 * other work has, within `SLICE_MS`. With a fixed amount per turn, it would take seconds in a busy store.
 */
export function timeSlices(clock: Pick<Clock, 'nowMs'>): () => Promise<void> {
  let untilMs = Number.NEGATIVE_INFINITY
  let next: Promise<void> | undefined
  const startSlice = async (): Promise<void> => {
    const yieldedMs = clock.nowMs()
    await nextTurn()
    const nowMs = clock.nowMs()
    untilMs = nowMs + Math.min(SLICE_MS.max, Math.max(SLICE_MS.min, nowMs - yieldedMs))
    next = undefined
  }
  return async () => {
    if (clock.nowMs() < untilMs) return
    next ??= startSlice()
    await next
  }
}
