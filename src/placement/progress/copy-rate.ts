/**
 * A moving average over completed replica copies. The window is a number of non-empty buckets instead of a duration,
 * because a copy can take milliseconds or minutes.
 */

const BUCKET_MS = 5_000
const BUCKETS_MAX = 12
/** A longer pause between copies starts a new measurement. */
const PAUSE_MS_MAX = 10_000

interface Bucket {
  /** The end of the previous bucket, or the start of the first copy. */
  readonly fromMs: number
  readonly openedMs: number
  bytes: number
  replicas: number
}

export interface Rate {
  readonly bytesPerSecond: number
  readonly replicasPerSecond: number
}

export class CopyRate {
  readonly #buckets: Bucket[] = []
  #lastEndMs = Number.NEGATIVE_INFINITY
  #lastDurationMs = 0

  record(bytes: number, startMs: number, endMs: number): void {
    if (startMs - this.#lastEndMs > PAUSE_MS_MAX || endMs < this.#lastEndMs) this.#buckets.length = 0
    let bucket = this.#buckets.at(-1)
    if (bucket === undefined || endMs - bucket.openedMs >= BUCKET_MS) {
      bucket = { fromMs: bucket === undefined ? startMs : this.#lastEndMs, openedMs: endMs, bytes: 0, replicas: 0 }
      if (this.#buckets.push(bucket) > BUCKETS_MAX) this.#buckets.shift()
    }
    bucket.bytes += bytes
    bucket.replicas++
    this.#lastEndMs = endMs
    this.#lastDurationMs = endMs - startMs
  }

  /** `busySinceMs` is the start of the oldest running copy, or `nowMs`. Undefined without a current measurement. */
  at(nowMs: number, busySinceMs: number): Rate | undefined {
    const [first] = this.#buckets
    if (first === undefined || busySinceMs - this.#lastEndMs > PAUSE_MS_MAX) return undefined
    // The rate falls only once the next copy is overdue.
    const seconds = Math.max(1, (Math.max(this.#lastEndMs, nowMs - this.#lastDurationMs) - first.fromMs) / 1000)
    const perSecond = (amount: 'bytes' | 'replicas'): number =>
      this.#buckets.reduce((sum, bucket) => sum + bucket[amount], 0) / seconds
    return { bytesPerSecond: perSecond('bytes'), replicasPerSecond: perSecond('replicas') }
  }
}
