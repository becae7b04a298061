/** Tracks the absences of other stores by their responses to support requests. Only log retention depends on it. */
import type { StoreId } from '../../../shard-map/index.ts'

/** A longer interval between two responses is an absence. */
const ABSENT_AFTER_MS = 2_000
/** A store that has returned gets as long to catch up as it was absent, up to this limit. */
const CATCH_UP_MS_MAX = 60_000

interface Presence {
  /** The last response or, before the first one, the time at which this process began to wait for it. */
  respondedMs: number
  /** When its replicas are assumed to have caught up after its last absence. Infinite before the first response. */
  caughtUpMs: number
}

export class PeerPresence {
  readonly #peers = new Map<StoreId, Presence>()

  recordResponse(store: StoreId, nowMs: number): void {
    const peer = this.#peer(store, nowMs)
    const silentMs = nowMs - peer.respondedMs
    if (peer.caughtUpMs === Number.POSITIVE_INFINITY) peer.caughtUpMs = nowMs + CATCH_UP_MS_MAX
    else if (silentMs > ABSENT_AFTER_MS)
      peer.caughtUpMs = Math.max(peer.caughtUpMs, nowMs + Math.min(silentMs, CATCH_UP_MS_MAX))
    peer.respondedMs = nowMs
  }

  silentMs(store: StoreId, nowMs: number): number {
    return nowMs - this.#peer(store, nowMs).respondedMs
  }

  /** Whether the store has responded after `timeMs`, and has had the time to catch up. */
  isCurrentAt(store: StoreId, timeMs: number): boolean {
    const peer = this.#peers.get(store)
    return peer !== undefined && peer.respondedMs >= Math.max(timeMs, peer.caughtUpMs)
  }

  #peer(store: StoreId, nowMs: number): Presence {
    let peer = this.#peers.get(store)
    if (peer === undefined) {
      peer = { respondedMs: nowMs, caughtUpMs: Number.POSITIVE_INFINITY }
      this.#peers.set(store, peer)
    }
    return peer
  }
}
