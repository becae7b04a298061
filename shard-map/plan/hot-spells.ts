/**
 * Tells stores that are hot from those that only look so. Each store smooths its rates over seconds and reports them at its own moment. While the load of the
 * whole cluster rises or fades, the figures of one store are therefore ahead of the others', and it looks hot although all serve the same. A leader that is moved
 * for that is moved back for the sake of numbers soon after, and a shard that is split stays split.
 */
import type { StoreId } from '../types.ts'
import { Heat } from './heat.ts'
import type { PlacementIndex } from './placement-index.ts'

/** After so long, rates that began to rise together differ by less than makes a store hot. */
const LASTING_MS = 5_000
/** Of the time between two looks, no more counts: what a store served while nobody looked is not known. */
const BETWEEN_LOOKS_MS_MAX = 1_500
/** A store whose load has fallen to this part of its peak cools by itself, and its spell begins anew. */
const FADED = 2 / 3

interface Spell {
  readonly lastedMs: number
  readonly peak: number
}

export class HotSpells {
  #spells = new Map<StoreId, Spell>()
  #lookedMs = Number.NEGATIVE_INFINITY

  /** Called before each round of planning. */
  look(index: PlacementIndex, nowMs: number): void {
    const heat = new Heat(index)
    const elapsedMs = Math.max(0, Math.min(BETWEEN_LOOKS_MS_MAX, nowMs - this.#lookedMs))
    const spells = new Map<StoreId, Spell>()
    for (const store of index.stores()) {
      if (heat.excess(store, 'ops') <= 0 && heat.excess(store, 'writes') <= 0) continue
      const load = store.planned.ops + store.planned.writes
      const before = this.#spells.get(store.id)
      const goesOn = before !== undefined && load > before.peak * FADED
      spells.set(
        store.id,
        goesOn
          ? { lastedMs: before.lastedMs + elapsedMs, peak: Math.max(load, before.peak) }
          : { lastedMs: 0, peak: load },
      )
    }
    this.#spells = spells
    this.#lookedMs = nowMs
  }

  /** Whether the store has been hot at every look of some seconds. */
  hasLasted(store: StoreId): boolean {
    return (this.#spells.get(store)?.lastedMs ?? 0) >= LASTING_MS
  }

  forgetAll(): void {
    this.#spells.clear()
  }
}
