/**
 * Pending de-fortification notices: a local leader stepped down, or a local member was removed. Store-level support
 * does not convey these changes, so each notice is resent until the peer responds to a support request that carried it.
 * Resending stops for an unreachable peer. That peer may only be paused and still rely on the fortification, so
 * resending resumes before this store renews its support.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { DefortificationNotice } from '../../protocol/index.ts'

/** After this long without contact, notices are sent only when the peer requests support again. */
const RESEND_MS = 10_000

interface PendingNotices {
  /** The latest notice per replica, which bounds the map while a peer is down. */
  readonly notices: Map<string, DefortificationNotice>
  /** The first request that carried all current notices. */
  firstId: number | undefined
  untilMs: number
}

export class DefortificationNotices {
  readonly #pending = new Map<StoreId, PendingNotices>()

  add(store: StoreId, notice: DefortificationNotice, nowMs: number): void {
    const all = this.#pending.get(store)?.notices ?? new Map<string, DefortificationNotice>()
    const name = `${notice.group} ${notice.replica}`
    if (notice.term >= (all.get(name)?.term ?? 0)) all.set(name, notice)
    this.#pending.set(store, { notices: all, firstId: undefined, untilMs: nowMs + RESEND_MS })
  }

  /** Resumes resending, because this store is about to renew its support of the peer. */
  resume(store: StoreId, nowMs: number): void {
    const pending = this.#pending.get(store)
    if (pending !== undefined) pending.untilMs = nowMs + RESEND_MS
  }

  /** Returns the stores that must receive notices now. */
  due(nowMs: number): StoreId[] {
    const due: StoreId[] = []
    for (const [store, pending] of this.#pending) {
      if (nowMs < pending.untilMs) due.push(store)
      else pending.firstId = undefined
    }
    return due
  }

  /** Returns the notices for request `id` to carry. */
  noticesFor(store: StoreId, id: number): readonly DefortificationNotice[] {
    const pending = this.#pending.get(store)
    if (pending === undefined) return []
    pending.firstId ??= id
    return [...pending.notices.values()]
  }

  onResponse(store: StoreId, id: number): void {
    const firstId = this.#pending.get(store)?.firstId
    if (firstId !== undefined && id >= firstId) this.#pending.delete(store)
  }
}
