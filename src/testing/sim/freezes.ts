/** The pauses of stores together with their clocks, and the errors that `docs/guarantees.md` allows after them. */
import type { Key } from '../../../shard-map/index.ts'
import { type KeyRange, LIMITS, rangeContains } from '../../base/index.ts'

/** Allows for the rounding of a reported age. */
const ROUNDING_MS = 1

interface Freeze {
  readonly startMs: number
  readonly endMs: number
  /** Incoming frames are held until this time. */
  readonly isolatedUntilMs: number
  /** The store's shards that had no other leader when it resumed. */
  ranges: readonly KeyRange[]
}

export class Freezes {
  readonly #fastest: number
  /** Each store's freezes, latest first. */
  readonly #byStore = new Map<string, Freeze[]>()

  constructor(driftPerMillionMax: number) {
    this.#fastest = 1 + driftPerMillionMax / 1e6
  }

  add(store: string, startMs: number, durationMs: number, lateMs: number): Freeze {
    const endMs = startMs + durationMs
    const freeze = { startMs, endMs, isolatedUntilMs: endMs + lateMs, ranges: [] }
    this.#byStore.set(store, [freeze, ...(this.#byStore.get(store) ?? [])])
    return freeze
  }

  /**
   * How much older than `asOfMs` the result of a stale read may be. An age omits a freeze only if it reaches back to it,
   * because the replica has otherwise confirmed a round since. The history does not say which store responded.
   */
  omittedMs(asOfMs: number, returnedMs: number): number {
    return this.#worstOfStores((freezes) => {
      let omittedMs = 0
      for (const { startMs, endMs } of freezes)
        if (startMs < returnedMs && endMs + ROUNDING_MS >= asOfMs - omittedMs) omittedMs += endMs - startMs
      return omittedMs
    })
  }

  /** How much a TTL that started in this period may be short. Without a key, it may be in any shard. */
  ttlShortfallMs(fromMs: number, toMs: number, key?: Key): number {
    const hasKey = (range: KeyRange): boolean => key === undefined || rangeContains(range, key)
    return this.#worstOfStores((freezes) => {
      let frozenMs = 0
      for (const { startMs, endMs, isolatedUntilMs, ranges } of freezes)
        if (toMs >= endMs && fromMs <= isolatedUntilMs && ranges.some(hasKey)) frozenMs += endMs - startMs
      return frozenMs * this.#fastest - LIMITS.ttlGraceMs
    })
  }

  #worstOfStores(errorMs: (freezes: readonly Freeze[]) => number): number {
    return Math.max(0, ...[...this.#byStore.values()].map(errorMs))
  }
}
