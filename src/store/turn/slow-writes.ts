/**
 * A ring buffer of latency breakdowns for slow writes, kept on the leader until the gateway fetches them for its
 * slow-request log. A fast write costs one comparison.
 */
import { Histogram, LIMITS, SECONDS_BOUNDS } from '../../base/index.ts'
import type { RequestTiming } from '../../protocol/index.ts'
import type { Call } from '../replica/call.ts'

/** Consecutive phases of a write in milliseconds. They add up to the response's `raftMs`. */
export interface WriteParts {
  /** Waiting for the previous log write. */
  readonly waitMs: number
  /** Writing the local log, up to the commit at most. */
  readonly logMs: number
  /** Waiting for a quorum. */
  readonly replicateMs: number
}

/** One slot for every request that can be in flight. */
const RETAINED_MAX = LIMITS.inflightRequestsMax
const WIDTH = 6

export class SlowWrites {
  /** The latency of all writes at this leader, from arrival to apply. */
  readonly seconds = new Histogram(SECONDS_BOUNDS)
  /** Writes that take at least this long are recorded. */
  afterMs = Number.POSITIVE_INFINITY
  /** Rows of shard, raftMs, applyMs, waitMs, logMs, replicateMs. Allocated on first use. */
  #rows: Float64Array | undefined
  #next = 0

  keep(shard: number, { arrivedMs, logWrite }: Call, committedMs: number, { raftMs, applyMs }: RequestTiming): void {
    this.#rows ??= new Float64Array(RETAINED_MAX * WIDTH)
    const startedMs = Math.min(committedMs, logWrite?.startedMs ?? arrivedMs)
    // A quorum of followers can commit the entry before the local write completes.
    const durableMs = Math.min(committedMs, logWrite?.durableMs ?? committedMs)
    const row = [shard, raftMs, applyMs, startedMs - arrivedMs, durableMs - startedMs, committedMs - durableMs]
    this.#rows.set(row, (this.#next++ % RETAINED_MAX) * WIDTH)
  }

  /** Looks a write up by its timings. Writes to one shard with equal timings have the same breakdown. */
  find(shard: number, { raftMs, applyMs }: RequestTiming): WriteParts | undefined {
    const rows = this.#rows
    if (rows === undefined) return undefined
    for (let age = 1; age <= Math.min(this.#next, RETAINED_MAX); age++) {
      const at = ((this.#next - age) % RETAINED_MAX) * WIDTH
      if (rows[at] !== shard || rows[at + 1] !== raftMs || rows[at + 2] !== applyMs) continue
      const [waitMs = 0, logMs = 0, replicateMs = 0] = rows.subarray(at + 3, at + WIDTH)
      return { waitMs, logMs, replicateMs }
    }
    return undefined
  }
}
