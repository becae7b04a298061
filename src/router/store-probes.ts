/**
 * Checks that a long-silent store is running before it receives a write that cannot be resent. The store may have been
 * replaced while the router was idle, and the write would end with an unknown outcome. The store answers the probe
 * itself, so the placement driver is not needed.
 */
import type { StoreId } from '../../shard-map/index.ts'
import type { Clock } from '../base/index.ts'
import type { RequestFailure, Transport } from '../transport/index.ts'
import type { Channel } from './channel.ts'

const SILENT_MS_MAX = 5_000
/** Long enough for the transport to mark a dead store as absent. */
const PROBE_TIMEOUT_MS = 2_000
/** Every release serves this request. No map is newer, so the reply contains none. */
const PROBE = { kind: 'map', since: 0xffff_ffff } as const

type Done = (failure: RequestFailure | undefined) => void

export class StoreProbes {
  readonly #clock: Clock
  readonly #transport: Transport
  readonly #channel: Channel
  /** A new router has a current map, so silence counts from its creation. */
  readonly #createdMs: number
  readonly #waiting = new Map<StoreId, Set<Done>>()

  constructor(clock: Clock, transport: Transport, channel: Channel) {
    this.#clock = clock
    this.#transport = transport
    this.#channel = channel
    this.#createdMs = clock.nowMs()
  }

  /** Every call joins a running probe, so that none overtakes a waiting write. */
  mustWait(store: StoreId, isIdempotent: boolean, nowMs: number): boolean {
    if (this.#waiting.has(store)) return true
    if (isIdempotent || store === this.#channel.localId) return false
    return nowMs - Math.max(this.#createdMs, this.#transport.lastFrameMs(store)) > SILENT_MS_MAX
  }

  /** Calls `done` within `waitMs`. Concurrent callers share one probe, and resume in the order of their calls. */
  probe(store: StoreId, waitMs: number, done: Done): void {
    const waiting = this.#waiting.get(store) ?? this.#send(store)
    const finish: Done = (failure) => {
      timer.cancel()
      waiting.delete(finish)
      done(failure)
    }
    const timer = this.#clock.after(waitMs, () => finish('no-answer'))
    waiting.add(finish)
  }

  #send(store: StoreId): Set<Done> {
    const waiting = new Set<Done>()
    this.#waiting.set(store, waiting)
    this.#channel.request(store, PROBE, PROBE_TIMEOUT_MS, (reply) => {
      this.#waiting.delete(store)
      const failure = typeof reply === 'string' ? reply : undefined
      if (failure !== undefined && failure !== 'closed') this.#channel.onLeaderMissed()
      for (const finish of waiting) finish(failure)
    })
    return waiting
  }
}
