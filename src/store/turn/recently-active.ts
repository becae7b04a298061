/**
 * Tracks recently active replicas, so that periodic tasks can skip thousands of idle ones. Correctness does not depend
 * on the set being complete, because those tasks also run an occasional full scan (`isFullScanRound`).
 */
import type { Replica } from '../replica/replica.ts'

/** In one-second rounds; long enough for tasks that run every five seconds to see the replica. */
const RETAINED_ROUNDS = 10
const FULL_SCAN_ROUNDS = 10
/** The interval between full scans grows by `FULL_SCAN_ROUNDS` for each this many replicas. */
const FULL_SCAN_REPLICAS = 1_000
const FULL_SCAN_ROUNDS_MAX = 100

export class RecentlyActive {
  /** The number of rounds for which each replica remains in the set. */
  readonly #left = new Map<Replica, number>()

  add(replica: Replica): void {
    this.#left.set(replica, RETAINED_ROUNDS)
  }

  /** Excludes retired replicas. */
  get all(): readonly Replica[] {
    return [...this.#left.keys()].filter(({ isRetired }) => !isRetired)
  }

  /** Called once per second. */
  age(): void {
    for (const [replica, left] of this.#left) {
      if (replica.isRetired) this.#left.delete(replica)
      else if (isBusy(replica)) this.#left.set(replica, RETAINED_ROUNDS)
      else if (left > 1) this.#left.set(replica, left - 1)
      else this.#left.delete(replica)
    }
  }
}

/** Whether a periodic task should visit all of the store's `replicas` in this round. */
export function isFullScanRound(round: number, replicas: number): boolean {
  const thousands = Math.max(1, Math.ceil(replicas / FULL_SCAN_REPLICAS))
  return round % Math.min(FULL_SCAN_ROUNDS_MAX, thousands * FULL_SCAN_ROUNDS) === 0
}

/** Whether the replica is ticking, has a non-zero load, or leads a group with an unfortified member. */
function isBusy({ isTicking, load, isLeader, supporters, shard }: Replica): boolean {
  return isTicking || !load.isIdle || (isLeader && supporters.size < shard.replicas.length - 1)
}
