/**
 * The replicas where something has happened lately. What a store does every second for its replicas it does for these; in the others, of which there may be thousands, there is nothing new. So that
 * nobody depends on this list being whole, everything is looked at every now and then as well (`isWholeRound`).
 */
import type { Replica } from '../replica/replica.ts'

/** Seconds after which even who comes round every five has seen it. */
const KEPT_ROUNDS = 10
const WHOLE_ROUNDS = 10
/** For each so many replicas, whole rounds are that much further apart. */
const WHOLE_REPLICAS = 1_000
const WHOLE_ROUNDS_MAX = 100

export class LivelyReplicas {
  /** For how many rounds each stays. */
  readonly #left = new Map<Replica, number>()

  add(replica: Replica): void {
    this.#left.set(replica, KEPT_ROUNDS)
  }

  /** Those that are still here. */
  get all(): readonly Replica[] {
    return [...this.#left.keys()].filter(({ isRetired }) => !isRetired)
  }

  /** Another second has passed. */
  age(): void {
    for (const [replica, left] of this.#left) {
      if (replica.isRetired) this.#left.delete(replica)
      else if (isBusy(replica)) this.#left.set(replica, KEPT_ROUNDS)
      else if (left > 1) this.#left.set(replica, left - 1)
      else this.#left.delete(replica)
    }
  }
}

/** Whether the round of this number is one for all replicas, of which the store has so many. */
export function isWholeRound(round: number, replicas: number): boolean {
  const thousands = Math.max(1, Math.ceil(replicas / WHOLE_REPLICAS))
  return round % Math.min(WHOLE_ROUNDS_MAX, thousands * WHOLE_ROUNDS) === 0
}

/** Time passes for it, its figures still change, or a member of its group is away. */
function isBusy({ isTicking, load, isLeader, watchers, shard }: Replica): boolean {
  return isTicking || !load.isStill || (isLeader && watchers.size < shard.replicas.length - 1)
}
