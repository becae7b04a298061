/**
 * Estimates how far a store's disk measurement lags behind its replicas. Removed data occupies the disk until it is
 * compacted, and added data appears only in a later heartbeat. Without these corrections, the schedulers would keep
 * moving replicas after they have moved enough. They need no report from the store besides its free space.
 */
import type { StoreStatistics } from './statistics.ts'

/** Space that has not returned this long after the last removal counts as used. */
const RECLAIM_MS = 120_000
/** Only a removal of this fraction of the disk restarts that period, so that a trickle of deletes cannot extend it. */
const REMOVAL_MIN = 0.01
/** Stores measure their disk and send a heartbeat once per second each. */
const MEASURE_MS = 3_000
/** How long a store counts as changing after its number of replicas has changed. */
const CHANGING_MS = 600_000

interface Sample {
  readonly atMs: number
  readonly shardBytes: number
  readonly usedBytes: number
}

export interface DiskTrend {
  /** Disk space of removed replicas and deleted keys that is expected to return. */
  readonly unreclaimedBytes: number
  /** Recently added data that the measurement does not include yet. */
  readonly unmeasuredBytes: number
  /** Whether the store has recently gained or lost a replica. */
  readonly isChanging: boolean
}

export class DiskObserver implements DiskTrend {
  unreclaimedBytes = 0
  unmeasuredBytes = 0
  isChanging = false
  #capacityBytes = 0
  /** The last sample before the store's data began to shrink. */
  #peak: Sample | undefined
  #lastRemoval: Sample | undefined
  /** The lowest measurement since `#peak`. */
  #usedBytesMin = 0
  /** The samples of the last `MEASURE_MS`, oldest first. */
  #recent: Sample[] = []
  #replicas: number | undefined
  #changedMs = Number.NEGATIVE_INFINITY

  /** `shardBytes` is the size of the store's replicas, without the effect of running operators. */
  observe(
    { capacityBytes, availableBytes }: StoreStatistics,
    replicas: number,
    shardBytes: number,
    nowMs: number,
  ): void {
    if (replicas !== (this.#replicas ?? replicas)) this.#changedMs = nowMs
    this.#replicas = replicas
    this.isChanging = nowMs - this.#changedMs < CHANGING_MS
    // Samples of a different disk are not comparable. Some file systems, such as ZFS, vary their capacity slightly.
    if (Math.abs(capacityBytes - this.#capacityBytes) > REMOVAL_MIN * capacityBytes) {
      this.#peak = undefined
      this.#recent = []
    }
    this.#capacityBytes = capacityBytes
    if (capacityBytes === 0) return
    const sample = { atMs: nowMs, shardBytes, usedBytes: capacityBytes - availableBytes }
    this.unreclaimedBytes = this.#unreclaimed(sample)
    this.unmeasuredBytes = this.#unmeasured(sample)
  }

  #unreclaimed(now: Sample): number {
    const peak = this.#peak
    const removal = this.#lastRemoval ?? now
    if (peak === undefined || now.shardBytes >= peak.shardBytes || now.atMs - removal.atMs > RECLAIM_MS) {
      this.#peak = now
      this.#lastRemoval = now
      this.#usedBytesMin = now.usedBytes
      return 0
    }
    if (removal.shardBytes - now.shardBytes >= REMOVAL_MIN * this.#capacityBytes) this.#lastRemoval = now
    this.#usedBytesMin = Math.min(this.#usedBytesMin, now.usedBytes)
    // Shards that are larger than the used space are stored compressed.
    const removed = (peak.shardBytes - now.shardBytes) * Math.min(1, peak.usedBytes / peak.shardBytes)
    return Math.max(0, removed - (peak.usedBytes - this.#usedBytesMin))
  }

  #unmeasured(now: Sample): number {
    while (now.atMs - (this.#recent[0] ?? now).atMs > MEASURE_MS) this.#recent.shift()
    this.#recent.push(now)
    const [oldest = now] = this.#recent
    return Math.max(0, now.shardBytes - oldest.shardBytes - Math.max(0, now.usedBytes - oldest.usedBytes))
  }
}
