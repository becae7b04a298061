/**
 * What this store has yet to tell others: that a leader here has stepped down, or a member here has gone. Their support of one another says nothing of that, so it is kept until
 * the other store has answered a question that carried it. A store that is silent for long is not told any more, but it may come back with its promises intact, because it was
 * paused or suspended: then it is told again, before this store renews its support.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { Ended } from '../../protocol/index.ts'

/** After so long without a word from a store, it is told only when it asks again. */
const REPEATED_MS = 10_000

interface Unheard {
  /** The latest of each replica, so that there are no more than replicas while a store is down. */
  readonly ended: Map<string, Ended>
  /** From this question on, each has said all of it. */
  firstId: number | undefined
  untilMs: number
}

export class Endings {
  readonly #unheard = new Map<StoreId, Unheard>()

  add(store: StoreId, ended: Ended, nowMs: number): void {
    const all = this.#unheard.get(store)?.ended ?? new Map<string, Ended>()
    const name = `${ended.group} ${ended.replica}`
    if (ended.term >= (all.get(name)?.term ?? 0)) all.set(name, ended)
    this.#unheard.set(store, { ended: all, firstId: undefined, untilMs: nowMs + REPEATED_MS })
  }

  /** This store is about to renew its support of the other one. */
  renewing(store: StoreId, nowMs: number): void {
    const unheard = this.#unheard.get(store)
    if (unheard !== undefined) unheard.untilMs = nowMs + REPEATED_MS
  }

  /** The stores that are told something now. */
  due(nowMs: number): StoreId[] {
    const due: StoreId[] = []
    for (const [store, unheard] of this.#unheard) {
      if (nowMs < unheard.untilMs) due.push(store)
      else unheard.firstId = undefined
    }
    return due
  }

  /** What question `id` says to a store that is due. */
  tell(store: StoreId, id: number): readonly Ended[] {
    const unheard = this.#unheard.get(store)
    if (unheard === undefined) return []
    unheard.firstId ??= id
    return [...unheard.ended.values()]
  }

  answered(store: StoreId, id: number): void {
    const firstId = this.#unheard.get(store)?.firstId
    if (firstId !== undefined && id >= firstId) this.#unheard.delete(store)
  }
}
