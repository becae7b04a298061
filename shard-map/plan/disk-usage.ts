/**
 * The disk watermarks of one planning round. Optional moves fill a disk up to the low watermark, and replicas move off
 * a disk above the high one. Both rise with the emptiest disk, so that equally full disks are balanced as usual.
 *
 * A source is judged by the least space that it will use, and a target by the most. Stores that share a file system
 * therefore never look like a way to relieve each other. `eligibility.ts` has the limits that apply to every move.
 *
 * Writes fill a small disk faster than a large one. Its usage includes that difference for the near future, so that it
 * sheds replicas while it still has the time to move them and the room to compact. Equal disks have no difference.
 */
import { isLowOnDisk, spareBytes, stagedBytes } from './eligibility.ts'
import { type IndexedStore, isAccepting } from './index-entries.ts'
import type { PlacementIndex } from './placement-index.ts'
import type { PlanSettings } from './statistics.ts'

/** Like the other constants, a fraction of the disk. */
const LOW_WATERMARK = 0.7
/** The hysteresis between the watermarks, and the smallest difference between disks that matters. */
export const USAGE_MARGIN = 0.05
/** A store may hold this much on a disk that other programs have filled, because moving it away would not help. */
const NEGLIGIBLE = 0.01
/** The tolerance around a store's share of bytes on a small disk. Recently moved shards stay until twice as much. */
const TOLERANCE = 0.025
/** The free space that compaction needs. Disks below 128 MiB get lower watermarks to keep it, by up to 25 points. */
const WORKING_BYTES = 32 << 20

export class DiskUsage {
  readonly #settings: PlanSettings
  /** See `confiningLevel`. */
  readonly #level: number
  /** The lowest usage in each failure domain of that level, or else in the cluster. */
  readonly #emptiest = new Map<number, number>()
  /** The highest capacity, likewise. */
  readonly #largest = new Map<number, number>()
  readonly #isChanging: boolean

  constructor(index: PlacementIndex) {
    const stores = [...index.stores()]
    this.#settings = index.settings
    this.#level = confiningLevel(stores, index.settings)
    this.#isChanging = stores.some(({ disk }) => disk?.isChanging === true)
    for (const store of stores) {
      if (!isAccepting(store) || !isMeasured(store)) continue
      const domain = this.#domainOf(store)
      this.#emptiest.set(domain, Math.min(this.#emptiest.get(domain) ?? 1, usageWith(store, 0)))
      this.#largest.set(domain, Math.max(this.#largest.get(domain) ?? 0, store.statistics.capacityBytes))
    }
  }

  /** Whether an optional move may add `bytes` to the store. Even its staging file stays below the high watermark. */
  hasRoom(store: IndexedStore, bytes: number): boolean {
    // A raised watermark can fall by as much as the source frees, which must not send the replica back.
    const isRaised = targetUsage(store, 2 * bytes) > LOW_WATERMARK + USAGE_MARGIN
    const marginBytes = isRaised ? 2 * bytes : 0
    return this.overflow(store, bytes) === 0 && this.overflow(store, 2 * bytes + marginBytes) <= USAGE_MARGIN
  }

  /** The fraction of its disk by which `bytes` more would take the store above the low watermark, or 0. */
  overflow(store: IndexedStore, bytes: number, headroomBytes = this.headroomBytes(store)): number {
    if (store.planned.bytes + bytes <= NEGLIGIBLE * store.statistics.capacityBytes) return 0
    const headroom = (store.planned.replicas + 1) * headroomBytes
    return Math.max(0, targetUsage(store, bytes + headroom) - this.#low(store))
  }

  /** The space that optional moves leave for the growth of each replica. */
  headroomBytes(store: IndexedStore): number {
    return this.#sizeDeficit(store) * (store.disk?.peakGrowthBytes ?? 0)
  }

  /** The bytes that optional moves can add after the running operators and compaction. It caps the store's share. */
  roomBytes(store: IndexedStore): number {
    const { capacityBytes } = store.statistics
    const returning = store.leavingBytes + unreclaimedBytes(store)
    const spare = spareBytes(store, this.#settings) + returning
    if (!isMeasured(store)) return spare < 0 ? 0 : Number.POSITIVE_INFINITY
    const arriving = store.receivingBytes + store.planned.replicas * this.headroomBytes(store)
    const belowWatermark = (this.#low(store) - usageWith(store, arriving - returning)) * capacityBytes
    return Math.max(0, Math.min(spare, Math.max(belowWatermark, NEGLIGIBLE * capacityBytes - store.planned.bytes)))
  }

  /** The bytes that must still move off the store to bring its disk down to the high watermark. */
  excessBytes(store: IndexedStore): number {
    const { state, liveness, capacityBytes } = store.statistics
    if (state !== 'up' || liveness !== 'up') return 0
    const aboveWatermark = (this.#projectedUsage(store) - this.#low(store) - USAGE_MARGIN) * capacityBytes
    return Math.max(0, Math.min(aboveWatermark, store.planned.bytes - 2 * NEGLIGIBLE * capacityBytes))
  }

  needsRelief(store: IndexedStore): boolean {
    return this.excessBytes(store) > 0 || this.#isCritical(store)
  }

  /** Whether a store that needs relief does so only because of its projected growth. */
  isReliefEarly(store: IndexedStore): boolean {
    return !this.#isCritical(store) && sourceUsage(store) <= this.#low(store) + USAGE_MARGIN
  }

  /** Whether the target is so much emptier than a store that needs relief that `bytes` will not move back. */
  relieves(from: IndexedStore, to: IndexedStore, bytes: number): boolean {
    if (this.#isCritical(from)) return true
    const isEmptier = (usage: number, growth: number): boolean => {
      const limit = usage - USAGE_MARGIN
      return targetUsage(to, growth) <= limit - USAGE_MARGIN && targetUsage(to, growth + bytes) <= limit
    }
    if (!isEmptier(this.#projectedUsage(from), (to.planned.replicas + 1) * this.#growthBytes(to))) return false
    // The writes may stop, so a projection alone takes no target above the low watermark.
    return this.overflow(to, bytes) === 0 || (!this.isReliefEarly(from) && isEmptier(sourceUsage(from), 0))
  }

  /**
   * The minimum tolerance around the store's share of bytes. The configured one can be most of a small disk. The
   * narrower one applies only once replicas have changed, so that it never starts moves in a settled cluster.
   */
  bytesToleranceMin(store: IndexedStore): number {
    const { bytesToleranceMin } = this.#settings.balance
    if (!this.#isChanging || !isMeasured(store)) return bytesToleranceMin
    return Math.min(bytesToleranceMin, TOLERANCE * store.statistics.capacityBytes)
  }

  #projectedUsage(store: IndexedStore): number {
    return sourceUsage(store, store.planned.replicas * this.#growthBytes(store))
  }

  #growthBytes(store: IndexedStore): number {
    return this.#sizeDeficit(store) * (store.disk?.growthBytes ?? 0)
  }

  /** The fraction by which the disk is smaller than the largest that its replicas could move to. */
  #sizeDeficit(store: IndexedStore): number {
    const largest = this.#largest.get(this.#domainOf(store))
    return largest === undefined ? 0 : Math.max(0, 1 - store.statistics.capacityBytes / largest)
  }

  #low(store: IndexedStore): number {
    return Math.max(LOW_WATERMARK, (this.#emptiest.get(this.#domainOf(store)) ?? 1) + USAGE_MARGIN)
  }

  #domainOf({ labelValues }: IndexedStore): number {
    return this.#level < 0 ? 0 : (labelValues[this.#level] ?? 0)
  }

  #isCritical(store: IndexedStore): boolean {
    return isLowOnDisk(store, this.#settings, unreclaimedBytes(store) + stagedBytes(store))
  }
}

/**
 * The first isolation label with as many values as a shard has voters, or -1. Replicas cannot leave such a failure
 * domain, so an empty disk in another one is of no use to them.
 */
function confiningLevel(stores: readonly IndexedStore[], { isolationLabels, replicas }: PlanSettings): number {
  const hosts = stores.filter((store) => isAccepting(store) || store.planned.replicas > 0)
  return isolationLabels.findIndex((_, level) => {
    const values = new Set(hosts.map(({ labelValues }) => labelValues[level] ?? 0))
    return values.size === replicas && !values.has(0)
  })
}

/** The used fraction of the disk with `bytes` more, once departing replicas, garbage and staging files are gone. */
export function sourceUsage(store: IndexedStore, bytes = 0): number {
  return usageWith(store, bytes - store.leavingBytes - unreclaimedBytes(store) - stagedBytes(store))
}

/** The used fraction of the disk with `bytes` more. A replica in transit counts twice, because it is staged first. */
function targetUsage(store: IndexedStore, bytes: number): number {
  return usageWith(store, (store.disk?.unmeasuredBytes ?? 0) + 2 * store.receivingBytes + bytes)
}

function usageWith(store: IndexedStore, bytes: number): number {
  const { capacityBytes, availableBytes } = store.statistics
  if (!isMeasured(store)) return 0
  const aboveWatermarks = (1 - LOW_WATERMARK - USAGE_MARGIN) * capacityBytes
  const workingBytes = Math.max(0, Math.min(aboveWatermarks, WORKING_BYTES - aboveWatermarks))
  return (capacityBytes - availableBytes + workingBytes + bytes) / capacityBytes
}

function unreclaimedBytes({ disk }: IndexedStore): number {
  return disk?.unreclaimedBytes ?? 0
}

/** Whether the store reports the disk that holds its data. The watermarks do not apply otherwise. */
function isMeasured({ statistics }: IndexedStore): boolean {
  return statistics.capacityBytes > 0 && statistics.isLogDisk !== true
}
