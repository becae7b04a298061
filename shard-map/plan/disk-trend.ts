/**
 * Estimates how far a store's disk measurement lags behind its replicas. Removed data occupies the disk until it is
 * compacted, and added data appears only in a later heartbeat. Without these corrections, the schedulers would keep
 * moving replicas after they have moved enough. They need no report from the store besides its free space.
 * It also projects the growth that writes cause, because a small disk can fill faster than replicas move.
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
/** Growth is projected this far ahead, which allows for several slow moves and a compaction. */
const PROJECTION_MS = 120_000
/** The time constants with which the average growth and its peak decay. */
const GROWTH_MS = 30_000
const PEAK_GROWTH_MS = 600_000

interface Sample {
  readonly atMs: number
  readonly shardBytes: number
  readonly usedBytes: number
  readonly receivingBytes: number
}

export interface DiskTrend {
  /** Disk space of removed replicas and deleted keys that is expected to return. */
  readonly unreclaimedBytes: number
  /** Recently added data that the measurement does not include yet. */
  readonly unmeasuredBytes: number
  /** The staging files that the measurement may include, even if their copies have ended. */
  readonly stagedBytes: number
  /** The disk space that writes at the current rate add to an average replica in two minutes. */
  readonly growthBytes: number
  /** The recent maximum of `growthBytes`, which outlasts a pause in the writes. */
  readonly peakGrowthBytes: number
  /** Whether the store has recently gained or lost a replica. */
  readonly isChanging: boolean
}

export class DiskObserver implements DiskTrend {
  unreclaimedBytes = 0
  unmeasuredBytes = 0
  stagedBytes = 0
  growthBytes = 0
  peakGrowthBytes = 0
  isChanging = false
  #capacityBytes = 0
  /** The last sample without unreclaimed space. */
  #base: Sample | undefined
  #removedMs = 0
  /** The bytes removed since `#removedMs`. */
  #removedBytes = 0
  /** The samples of the last `MEASURE_MS`, oldest first. */
  #recent: Sample[] = []
  #replicas: number | undefined
  #changedMs = Number.NEGATIVE_INFINITY

  /**
   * `shardBytes` is the size of the store's replicas, without the effect of running operators. `writtenBytes` is the
   * growth of the cluster's average shard since the last call.
   */
  observe(
    { capacityBytes, availableBytes }: StoreStatistics,
    replicas: number,
    shardBytes: number,
    receivingBytes: number,
    writtenBytes: number,
    nowMs: number,
  ): void {
    if (replicas !== (this.#replicas ?? replicas)) this.#changedMs = nowMs
    this.#replicas = replicas
    this.isChanging = nowMs - this.#changedMs < CHANGING_MS
    // Samples of a different disk are not comparable. Some file systems, such as ZFS, vary their capacity slightly.
    if (Math.abs(capacityBytes - this.#capacityBytes) > REMOVAL_MIN * capacityBytes) {
      this.#base = undefined
      this.#recent = []
    }
    this.#capacityBytes = capacityBytes
    if (capacityBytes === 0) return
    const sample = { atMs: nowMs, shardBytes, usedBytes: capacityBytes - availableBytes, receivingBytes }
    this.#project(sample, writtenBytes)
    this.unreclaimedBytes = this.#unreclaimed(sample)
    if (this.unreclaimedBytes === 0) {
      this.#base = sample
      this.#removedMs = nowMs
      this.#removedBytes = 0
    }
    this.unmeasuredBytes = this.#unmeasured(sample)
    this.stagedBytes = this.#recent.reduce((most, each) => Math.max(most, each.receivingBytes), 0)
  }

  #project(now: Sample, writtenBytes: number): void {
    const elapsedMs = now.atMs - (this.#recent.at(-1) ?? now).atMs
    // After a long gap between samples, the bytes are spread over the gap.
    const added = (compressionRatio(now) * writtenBytes * PROJECTION_MS) / Math.max(GROWTH_MS, elapsedMs)
    this.growthBytes = Math.max(0, this.growthBytes * Math.exp(-elapsedMs / GROWTH_MS) + added)
    this.peakGrowthBytes = Math.max(this.growthBytes, this.peakGrowthBytes * Math.exp(-elapsedMs / PEAK_GROWTH_MS))
  }

  #unreclaimed(now: Sample): number {
    const base = this.#base
    if (base === undefined || now.atMs - this.#removedMs > RECLAIM_MS) return 0
    const scale = compressionRatio(base)
    const removed = scale * Math.max(0, (this.#recent.at(-1) ?? now).shardBytes - now.shardBytes)
    this.#removedBytes += removed
    if (this.#removedBytes >= REMOVAL_MIN * this.#capacityBytes) {
      this.#removedMs = now.atMs
      this.#removedBytes = 0
    }
    // Only removals raise the estimate, so that it never excuses space that another program takes.
    const unexplained = now.usedBytes - base.usedBytes - scale * (now.shardBytes - base.shardBytes)
    return Math.max(0, Math.min(this.unreclaimedBytes + removed, unexplained))
  }

  #unmeasured(now: Sample): number {
    while (now.atMs - (this.#recent[0] ?? now).atMs > MEASURE_MS) this.#recent.shift()
    this.#recent.push(now)
    const [oldest = now] = this.#recent
    return Math.max(0, now.shardBytes - oldest.shardBytes - Math.max(0, now.usedBytes - oldest.usedBytes))
  }
}

/** Shards that are larger than the used space are stored compressed. */
function compressionRatio({ usedBytes, shardBytes }: Sample): number {
  return Math.min(1, usedBytes / Math.max(1, shardBytes))
}
