/**
 * Selects the leader updates for each store's heartbeat response: first the full table, then only changes. Responses
 * can be lost, so a batch of entries is also resent every ten seconds. A full cycle can be slow in a large cluster, but
 * a stale entry only costs a redirect.
 */
import type { ShardId, StoreId } from '../../shard-map/index.ts'

const RESEND_INTERVAL_MS = 10_000
/** The resend batch size. A store with more pending changes than this receives the full table instead. */
const SHARDS_MAX = 1_000

type Led = ReadonlyMap<ShardId, { readonly leader: StoreId }>

interface Listener {
  readonly changed: Set<ShardId>
  /** The resend cursor. A Map iterator remains valid when the Map changes. */
  resendCursor: Iterator<ShardId>
  resendAtMs: number
}

export class LeaderUpdates {
  readonly #led: Led
  readonly #listeners = new Map<StoreId, Listener>()

  /** `led` is a live view that the caller maintains. */
  constructor(led: Led) {
    this.#led = led
  }

  /** Records that the shard has a new leader. */
  changed(shard: ShardId): void {
    for (const [store, { changed }] of this.#listeners)
      if (changed.add(shard).size > SHARDS_MAX) this.#listeners.delete(store)
  }

  reset(): void {
    this.#listeners.clear()
  }

  /** Returns the updates for a store, or the full table if `isNew` is set. */
  take(store: StoreId, isNew: boolean, nowMs: number): Record<ShardId, StoreId> {
    const listener = isNew ? undefined : this.#listeners.get(store)
    if (listener === undefined) {
      this.#listeners.set(store, {
        changed: new Set(),
        resendCursor: this.#led.keys(),
        resendAtMs: nowMs + RESEND_INTERVAL_MS,
      })
      return this.#leadersOf(this.#led.keys())
    }
    if (nowMs >= listener.resendAtMs) this.#repeat(listener, nowMs)
    const leaders = this.#leadersOf(listener.changed)
    listener.changed.clear()
    return leaders
  }

  #repeat(listener: Listener, nowMs: number): void {
    listener.resendAtMs = nowMs + RESEND_INTERVAL_MS
    for (let count = 0; count < SHARDS_MAX; count++) {
      const next = listener.resendCursor.next()
      if (next.done === true) {
        listener.resendCursor = this.#led.keys()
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
