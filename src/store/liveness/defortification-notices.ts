/**
 * Pending de-fortification notices: a local leader stepped down, or a local member was removed. Store-level support
 * does not convey these changes, so each notice is resent until the peer responds to a support request that carried it.
 * Resending stops for an unreachable peer. That peer may only be paused and still rely on the fortification, so
 * resending resumes before this store renews its support.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { Ended } from '../../protocol/index.ts'

/** After this long without contact, notices are sent only when the peer requests support again. */
const REPEATED_MS = 10_000

interface PendingNotices {
  /** The latest notice per replica, which bounds the map while a peer is down. */
  readonly ended: Map<string, Ended>
  /** The first request that carried all current notices. */
  firstId: number | undefined
  untilMs: number
}

export class DefortificationNotices {
  readonly #pending = new Map<StoreId, PendingNotices>()

  add(store: StoreId, ended: Ended, nowMs: number): void {
    const all = this.#pending.get(store)?.ended ?? new Map<string, Ended>()
    const name = `${ended.group} ${ended.replica}`
    if (ended.term >= (all.get(name)?.term ?? 0)) all.set(name, ended)
    this.#pending.set(store, { ended: all, firstId: undefined, untilMs: nowMs + REPEATED_MS })
  }

  /** Resumes resending, because this store is about to renew its support of the peer. */
  renewing(store: StoreId, nowMs: number): void {
    const unheard = this.#pending.get(store)
    if (unheard !== undefined) unheard.untilMs = nowMs + REPEATED_MS
  }

  /** Returns the stores that must receive notices now. */
  due(nowMs: number): StoreId[] {
    const due: StoreId[] = []
    for (const [store, unheard] of this.#pending) {
      if (nowMs < unheard.untilMs) due.push(store)
      else unheard.firstId = undefined
    }
    return due
  }

  /** Returns the notices for request `id` to carry. */
  tell(store: StoreId, id: number): readonly Ended[] {
    const unheard = this.#pending.get(store)
    if (unheard === undefined) return []
    unheard.firstId ??= id
    return [...unheard.ended.values()]
  }

  answered(store: StoreId, id: number): void {
    const firstId = this.#pending.get(store)?.firstId
    if (firstId !== undefined && id >= firstId) this.#pending.delete(store)
  }
}
