/**
 * Writes that nobody waits for, kept back until the store has another one to propose, so that they share its messages and its log writes on all replicas. Routers ask for that with the last
 * step of a transaction on a key that many want (`src/router/transactions/go-first.ts`): the next transaction is about to begin, and a round for that step alone would be in its way.
 *
 * The writes stay in their replica's `WaitingWrites`, so whatever refuses waiting writes refuses them too. The loop owns one.
 */
import type { Clock, Timer } from '../../base/index.ts'
import type { Call } from '../replica/call.ts'
import type { Replica } from '../replica/replica.ts'

/** Somewhat more than a transaction over several shards takes. */
const DEFERRED_MS_MAX = 15

export class DeferredWrites {
  readonly #clock: Clock
  readonly #queued: (replica: Replica) => void
  readonly #replicas = new Set<Replica>()
  /** Runs while there are any. */
  #timer: Timer | undefined

  /** `queued`: the replica has writes to propose now. */
  constructor(clock: Clock, queued: (replica: Replica) => void) {
    this.#clock = clock
    this.#queued = queued
  }

  add(replica: Replica, call: Call): void {
    replica.writes.defer(call)
    this.#replicas.add(replica)
    this.#timer ??= this.#clock.after(DEFERRED_MS_MAX, () => this.release())
  }

  /** Another write has come, or somebody waits for locks that these may end. */
  release(): void {
    if (this.#timer === undefined) return
    this.stop()
    for (const replica of this.#replicas) {
      replica.writes.resume()
      this.#queued(replica)
    }
    this.#replicas.clear()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
