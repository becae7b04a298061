/**
 * Which stores have a log that takes much longer to write than those of others: a disk that wears out, or that somebody shares. As a follower such a store holds up nobody, because a majority is faster;
 * what it leads waits for it. So it should lead nothing. Said only where most of the others are fast: when all disks are busy, another leader would be no better off.
 */
import type { StoreId } from '../../shard-map/index.ts'

/** Of each new figure in what is remembered: a snapshot or a compaction that keeps a disk busy for two seconds changes nothing. */
const SHARE_OF_NEWS = 0.1
/** No figure counts for more than this, or so many times what is remembered: a store that starts, or stands still for a moment, reports a second or more once. */
const NEWS_MS_MAX = 100
const NEWS_TIMES_MAX = 3
const SLOW_MS = 30
const SLOW_TIMES_OTHERS = 5
/** Below either of these it is as the others again. */
const FAST_MS = 10
const FAST_TIMES_OTHERS = 2
/** Who has written nothing for so long says nothing about others. */
const NEWS_MS = 60_000

export class SlowDisks {
  readonly #disks = new Map<StoreId, { readonly typicalMs: number; readonly heardMs: number }>()
  readonly #slow = new Set<StoreId>()

  /** `syncMs`: what a write of the log has taken lately. */
  heard(store: StoreId, syncMs: number, nowMs: number): void {
    const before = this.#disks.get(store)?.typicalMs ?? Math.min(syncMs, FAST_MS)
    const newsMs = Math.min(syncMs, Math.max(NEWS_MS_MAX, NEWS_TIMES_MAX * before))
    const typicalMs = before + SHARE_OF_NEWS * (newsMs - before)
    this.#disks.set(store, { typicalMs, heardMs: nowMs })
    const othersMs = this.#othersMs(store, nowMs)
    if (typicalMs >= SLOW_MS && typicalMs >= SLOW_TIMES_OTHERS * othersMs) this.#slow.add(store)
    else if (typicalMs < FAST_MS || typicalMs < FAST_TIMES_OTHERS * othersMs) this.#slow.delete(store)
  }

  forgetAll(): void {
    this.#disks.clear()
    this.#slow.clear()
  }

  /** What a write takes there; undefined where that is nothing to speak of. */
  slowSyncMs(store: StoreId): number | undefined {
    return this.#slow.has(store) ? this.#disks.get(store)?.typicalMs : undefined
  }

  /** What more than half of the others stay below; without any there is nothing to compare with. */
  #othersMs(store: StoreId, nowMs: number): number {
    const others = [...this.#disks].flatMap(([id, { typicalMs, heardMs }]) =>
      id === store || nowMs - heardMs > NEWS_MS ? [] : [typicalMs],
    )
    return others.sort((a, b) => a - b)[Math.floor(others.length / 2)] ?? Number.POSITIVE_INFINITY
  }
}
