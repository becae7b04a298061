/**
 * Hot-store thresholds. `ops` is the load of the shards that a store leads, and `writes` is the write rate of
 * all its replicas. Thresholds are proportional to store weight. Load balancing moves load off stores above the
 * threshold, and lower-priority schedulers must keep targets well below it. This hysteresis prevents schedulers from
 * undoing each other's moves when the load fluctuates.
 */
import { leaderIdeals } from './ideals.ts'
import type { IndexedShard, IndexedStore } from './index-entries.ts'
import type { PlacementIndex } from './placement-index.ts'

export type HeatDimension = 'ops' | 'writes'

export class Heat {
  readonly #ideals: Readonly<Record<HeatDimension, ReadonlyMap<IndexedStore, number>>>
  readonly #ratio: number
  readonly #opsMin: number

  constructor(index: PlacementIndex) {
    this.#ideals = { ops: leaderIdeals(index, 'ops'), writes: leaderIdeals(index, 'writes') }
    this.#ratio = index.settings.hot.ratio
    this.#opsMin = index.settings.hot.opsPerSecondMin
  }

  ideal(store: IndexedStore, dimension: HeatDimension): number {
    return this.#ideals[dimension].get(store) ?? 0
  }

  /** The rate above which the store is hot. */
  threshold(store: IndexedStore, dimension: HeatDimension): number {
    return Math.max(this.#opsMin, this.ideal(store, dimension) * (1 + this.#ratio))
  }

  excess(store: IndexedStore, dimension: HeatDimension): number {
    return store.planned[dimension] - this.threshold(store, dimension)
  }

  /** The additional load that the store can take while staying well below its threshold. */
  headroom(store: IndexedStore, dimension: HeatDimension): number {
    return Math.max(this.#opsMin * 0.8, this.ideal(store, dimension) * (1 + this.#ratio / 2)) - store.planned[dimension]
  }

  /**
   * The load that the store can take while staying clearly less overloaded than the source. This allows a few very busy
   * shards to be spread out.
   */
  relativeHeadroom(store: IndexedStore, dimension: HeatDimension, from: IndexedStore): number {
    if (this.headroom(store, dimension) <= 0) return 0
    const sourceIdeal = this.ideal(from, dimension)
    const level = sourceIdeal > 0 ? from.planned[dimension] / sourceIdeal - this.#ratio / 2 : 0
    return this.ideal(store, dimension) * level - store.planned[dimension]
  }

  /**
   * Whether a scheduler other than load balancing may move the shard's replica or leader here. It must leave a margin:
   * a store filled up to its threshold would become hot again with every small fluctuation.
   */
  allows(
    store: IndexedStore,
    shard: IndexedShard,
    moves: { readonly leader: boolean; readonly replica: boolean },
  ): boolean {
    if (moves.leader && shard.ops > 0 && shard.ops > this.headroom(store, 'ops')) return false
    return !moves.replica || shard.writes === 0 || shard.writes <= this.headroom(store, 'writes')
  }
}
