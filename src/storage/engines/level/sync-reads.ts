/**
 * Reads pages that LevelDB has just read. They are usually in the page cache, so a synchronous read takes microseconds,
 * where a trip to the thread pool would halve the rate of gets. They need not be, though. Once several reads in a short
 * series have been slow, the caller must use the pool for a while.
 */
import { readSync } from 'node:fs'
import type { Clock } from '../../../base/index.ts'

/** A copy from the page cache is faster, and a read from most disks slower. */
const SLOW_READ = { baseMs: 0.08, bytesPerMs: 1024 * 1024 }
/** This many short, fast reads make up for a slow one, which may only have lost its core. */
const FAST_READS_PER_SLOW = 32
const SLOW_READS_MAX = 3
/** After the time on the pool, one more slow read is enough to return there. */
export const POOL_MS_MIN = 250
/** A slower disk is tried less often, so that it blocks the loop for a hundredth of the time. */
const POOL_MS_PER_BLOCKED_MS = 100
const POOL_MS_MAX = 10_000

export class SyncReads {
  readonly #clock: Pick<Clock, 'nowMs'>
  #slowReads = 0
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
    const limitMs = SLOW_READ.baseMs + bytes / SLOW_READ.bytesPerMs
    const blockedMs = endMs - startMs
    if (blockedMs < limitMs)
      this.#slowReads = Math.max(0, this.#slowReads - limitMs / SLOW_READ.baseMs / FAST_READS_PER_SLOW)
    else if (this.#slowReads + 1 < SLOW_READS_MAX) this.#slowReads++
    else
      this.#usesPoolUntilMs = endMs + Math.min(POOL_MS_MAX, Math.max(POOL_MS_MIN, POOL_MS_PER_BLOCKED_MS * blockedMs))
  }
}
