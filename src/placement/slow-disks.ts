/**
 * Slow-disk detection, based on a moving average of each store's log write latency. A slow follower does not delay
 * commits, but a slow leader does, so leaders are moved off such stores. A store is slow only relative to the median of
 * the others: if all disks are busy, moving leaders would not help.
 */
import type { StoreId } from '../../shard-map/index.ts'

/** The weight of a new sample. It is low, so that a two-second burst from a snapshot or compaction has no effect. */
const SAMPLE_WEIGHT = 0.1
/**
 * Samples are capped at this value or a multiple of the average, whichever is larger. Startup or a brief stall can
 * produce a single sample of a second or more.
 */
const SAMPLE_CAP_MS = 100
const SAMPLE_CAP_FACTOR = 3
const SLOW_MS = 30
const SLOW_TIMES_OTHERS = 5
/** Hysteresis: a slow store recovers when it falls below either of these thresholds. */
const FAST_MS = 10
const FAST_TIMES_OTHERS = 2
/** Stores without a sample for this long are excluded from the median. */
const SAMPLE_AGE_MS_MAX = 60_000

export class SlowDisks {
  readonly #disks = new Map<StoreId, { readonly typicalMs: number; readonly sampledMs: number }>()
  readonly #slow = new Set<StoreId>()

  /** Records a store's recent log write latency. */
  record(store: StoreId, syncMs: number, nowMs: number): void {
    const before = this.#disks.get(store)?.typicalMs ?? Math.min(syncMs, FAST_MS)
    const sampleMs = Math.min(syncMs, Math.max(SAMPLE_CAP_MS, SAMPLE_CAP_FACTOR * before))
    const typicalMs = before + SAMPLE_WEIGHT * (sampleMs - before)
    this.#disks.set(store, { typicalMs, sampledMs: nowMs })
    const othersMs = this.#othersMs(store, nowMs)
    if (typicalMs >= SLOW_MS && typicalMs >= SLOW_TIMES_OTHERS * othersMs) this.#slow.add(store)
    else if (typicalMs < FAST_MS || typicalMs < FAST_TIMES_OTHERS * othersMs) this.#slow.delete(store)
  }

  reset(): void {
    this.#disks.clear()
    this.#slow.clear()
  }

  /** The store's average latency if it is slow, otherwise undefined. */
  slowSyncMs(store: StoreId): number | undefined {
    return this.#slow.has(store) ? this.#disks.get(store)?.typicalMs : undefined
  }

  /** The upper median latency of the other stores, or Infinity if there are none. */
  #othersMs(store: StoreId, nowMs: number): number {
    const others = [...this.#disks].flatMap(([id, { typicalMs, sampledMs }]) =>
      id === store || nowMs - sampledMs > SAMPLE_AGE_MS_MAX ? [] : [typicalMs],
    )
    return others.sort((a, b) => a - b)[Math.floor(others.length / 2)] ?? Number.POSITIVE_INFINITY
  }
}
