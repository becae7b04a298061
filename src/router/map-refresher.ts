import type { StoreId } from '../../shard-map/index.ts'
import { type Clock, LIMITS } from '../base/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { Channel } from './channel.ts'
import type { ClusterView } from './cluster-view.ts'

/**
 * Fetches the shard map when a request finds that the cached one is missing or wrong. Concurrent callers share one
 * fetch, and each attempt asks another store, so that a store that is down or out of date does not block the refresh.
 */
const ATTEMPT_TIMEOUT_MS = 1_000
/** A refresh that completed within this time satisfies new callers. */
const FRESH_MS = 20
const RETRY_MS = 20

export class MapRefresher {
  readonly #clock: Clock
  readonly #view: ClusterView
  readonly #channel: Channel
  readonly #waiting = new Set<() => void>()
  #isFetching = false
  #next = 0
  #lastMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, view: ClusterView, channel: Channel) {
    this.#clock = clock
    this.#view = view
    this.#channel = channel
  }

  /**
   * Calls `done` when a fetch ends, successfully or not, or after `waitMs`. The fetch may be shared with callers that
   * have longer deadlines.
   */
  refresh(waitMs: number, done: () => void): void {
    if (!this.#view.isEmpty && this.#clock.nowMs() - this.#lastMs < FRESH_MS) {
      done()
      return
    }
    this.#wait(waitMs, done)
    if (this.#isFetching) return
    this.#isFetching = true
    this.#channel.request(
      this.#target(),
      { kind: 'map', since: this.#view.map.version },
      ATTEMPT_TIMEOUT_MS,
      (reply) => {
        this.#isFetching = false
        if (typeof reply !== 'string' && reply.kind === 'map') {
          this.#view.learn(reply.map, reply.leaders)
          this.#lastMs = this.#clock.nowMs()
        }
        const waiting = [...this.#waiting]
        this.#waiting.clear()
        for (const run of waiting) run()
      },
    )
  }

  #wait(waitMs: number, done: () => void): void {
    if (waitMs >= ATTEMPT_TIMEOUT_MS) {
      this.#waiting.add(done)
      return
    }
    const timer = this.#clock.after(waitMs, () => {
      if (this.#waiting.delete(run)) done()
    })
    const run = (): void => {
      timer.cancel()
      done()
    }
    this.#waiting.add(run)
  }

  /** Resolves once a map is known. Rejects with a FlotillaError on timeout. */
  whenKnown(timeoutMs: number = LIMITS.requestTimeoutMsDefault): Promise<void> {
    if (!this.#view.isEmpty) return Promise.resolve()
    return new Promise((resolve, reject) => {
      const deadlineMs = this.#clock.nowMs() + timeoutMs
      const check = (): void => {
        if (!this.#view.isEmpty) {
          resolve()
          return
        }
        const leftMs = deadlineMs - this.#clock.nowMs()
        if (leftMs <= 0) reject(noMap(this.#channel.localId))
        else this.refresh(leftMs, () => this.#clock.after(Math.min(RETRY_MS, leftMs), check))
      }
      check()
    })
  }

  #target(): StoreId {
    return this.#channel.pickStore(this.#view.allStores, this.#next++) ?? this.#channel.anyStore
  }
}

/** A store without a map is still starting, whereas a client without one cannot reach any store. */
function noMap(localId: StoreId | undefined): FlotillaError {
  const isClient = localId === undefined
  return new FlotillaError({
    code: isClient ? 'UNAVAILABLE' : 'NOT_READY',
    message: isClient ? 'no store of the cluster responded' : `store ${localId} has no shard map yet`,
    outcome: 'none',
    retryable: true,
    hint: isClient
      ? 'check that the stores are running with this NATS server and cluster id'
      : 'the placement group must have a leader; see /readyz for the reasons',
  })
}
