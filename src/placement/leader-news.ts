/**
 * What each store is told of leaders with the answers to its heartbeats: all of them at first, then those that have changed. An answer may be lost, so every ten seconds some are
 * told again. A store that goes by an old leader is only redirected, so that may take its time where there are thousands.
 */
import type { ShardId, StoreId } from '../../shard-map/index.ts'

const TELL_AGAIN_MS = 10_000
/** So many are told again at a time; a store with more changes than this waiting hears of all leaders instead. */
const SHARDS_MAX = 1_000

type Led = ReadonlyMap<ShardId, { readonly leader: StoreId }>

interface Listener {
  readonly changed: Set<ShardId>
  /** Those that it is told again next. An iterator of a Map goes on through changes of the Map. */
  again: Iterator<ShardId>
  againAtMs: number
}

export class LeaderNews {
  readonly #led: Led
  readonly #listeners = new Map<StoreId, Listener>()

  /** `led` is kept up to date by its owner. */
  constructor(led: Led) {
    this.#led = led
  }

  /** The shard has another leader. */
  changed(shard: ShardId): void {
    for (const [store, { changed }] of this.#listeners)
      if (changed.add(shard).size > SHARDS_MAX) this.#listeners.delete(store)
  }

  forgetAll(): void {
    this.#listeners.clear()
  }

  /** `isNew`: the store may know nothing. */
  take(store: StoreId, isNew: boolean, nowMs: number): Record<ShardId, StoreId> {
    const listener = isNew ? undefined : this.#listeners.get(store)
    if (listener === undefined) {
      this.#listeners.set(store, { changed: new Set(), again: this.#led.keys(), againAtMs: nowMs + TELL_AGAIN_MS })
      return this.#leadersOf(this.#led.keys())
    }
    if (nowMs >= listener.againAtMs) this.#repeat(listener, nowMs)
    const leaders = this.#leadersOf(listener.changed)
    listener.changed.clear()
    return leaders
  }

  #repeat(listener: Listener, nowMs: number): void {
    listener.againAtMs = nowMs + TELL_AGAIN_MS
    for (let count = 0; count < SHARDS_MAX; count++) {
      const next = listener.again.next()
      if (next.done === true) {
        listener.again = this.#led.keys()
        return
      }
      listener.changed.add(next.value)
    }
  }

  #leadersOf(shards: Iterable<ShardId>): Record<ShardId, StoreId> {
    const leaders: Record<ShardId, StoreId> = {}
    for (const shard of shards) {
      const led = this.#led.get(shard)
      if (led !== undefined) leaders[shard] = led.leader
    }
    return leaders
  }
}
