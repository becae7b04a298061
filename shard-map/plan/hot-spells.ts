/**
 * Debounces hot-store detection. Stores smooth their rates over several seconds and report them at different times, so
 * one store can appear hot while the load of the whole cluster rises or falls. Acting on that would cause leadership
 * transfers that are soon reversed, and unnecessary splits.
 */
import type { StoreId } from '../types.ts'
import { Heat } from './heat.ts'
import { isAccepting } from './index-entries.ts'
import type { PlacementIndex } from './placement-index.ts'

/** After this time, rates that started rising together have converged to within the hot threshold. */
const SUSTAINED_MS = 5_000
/** Outlasts the stall or election of a shard, which makes the stores of the other shards appear hot. */
const WRITES_SUSTAINED_MS = 30_000
/** Caps the time credited between two samples, because the load during a longer gap is unknown. */
const SAMPLE_GAP_MS_MAX = 1_500
/** If the load drops to this fraction of its peak, it is already falling, and the timer restarts. */
const DECAYED_RATIO = 2 / 3

interface HotPeriod {
  readonly durationMs: number
  readonly peak: number
  /** How long the writes alone have made the store hot, even if they fell meanwhile. */
  readonly writesMs: number
}

export class HotSpells {
  #periods = new Map<StoreId, HotPeriod>()
  #sampledMs = Number.NEGATIVE_INFINITY

  /** Samples the load of all stores. Call this before each planning round. */
  sample(index: PlacementIndex, nowMs: number): void {
    const heat = new Heat(index)
    const elapsedMs = Math.max(0, Math.min(SAMPLE_GAP_MS_MAX, nowMs - this.#sampledMs))
    const periods = new Map<StoreId, HotPeriod>()
    for (const store of index.stores()) {
      if (heat.excess(store, 'ops') <= 0 && heat.excess(store, 'writes') <= 0) continue
      const load = store.planned.ops + store.planned.writes
      const before = this.#periods.get(store.id)
      const continues = before !== undefined && load > before.peak * DECAYED_RATIO
      // A store that is down or draining has no share, so any load makes it hot.
      const hasWrites = isAccepting(store) && heat.excess(store, 'writes') > 0
      const writesMs = before !== undefined && hasWrites ? before.writesMs + elapsedMs : 0
      periods.set(
        store.id,
        continues
          ? { durationMs: before.durationMs + elapsedMs, peak: Math.max(load, before.peak), writesMs }
          : { durationMs: 0, peak: load, writesMs },
      )
    }
    this.#periods = periods
    this.#sampledMs = nowMs
  }

  /** An alias of `sample`. */
  look(index: PlacementIndex, nowMs: number): void {
    this.sample(index, nowMs)
  }

  /** Whether the store was hot in every sample for at least five seconds, or with `writes`, by those for thirty. */
  hasLasted(store: StoreId, by?: 'writes'): boolean {
    const { durationMs = 0, writesMs = 0 } = this.#periods.get(store) ?? {}
    return by === 'writes' ? writesMs >= WRITES_SUSTAINED_MS : durationMs >= SUSTAINED_MS
  }

  forgetAll(): void {
    this.#periods.clear()
  }
}
