import type { Clock, SuspendAwareClock, Timer } from '../../base/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { draining, replicaReplaced } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'

/**
 * Admits stale reads, which any replica can serve from local data through `ReadServer`. They wait only if the replica
 * has no recent staleness bound; it then requests a ReadIndex and waits briefly for the response.
 */

/** Reads are served immediately if the data is known to be at most this old. */
const FRESH_ENOUGH_MS = 1_000
/** Allows for a round trip, plus the next heartbeat in case that carries the commit index. */
const WAIT_MS_MAX = 250

interface Waiting {
  readonly calls: Call[]
  timer: Timer
  dueMs: number
}

export class StaleReads {
  readonly #clock: Clock
  readonly #suspendAwareClock: SuspendAwareClock
  readonly #serve: (replica: Replica, calls: readonly Call[]) => void
  readonly #wake: (replica: Replica) => void
  readonly #waiting = new Map<Replica, Waiting>()

  /** `passed` is the clock by which staleness is measured. */
  constructor(
    clock: Clock,
    suspendAwareClock: SuspendAwareClock,
    serve: (replica: Replica, calls: readonly Call[]) => void,
    wake: (replica: Replica) => void,
  ) {
    this.#clock = clock
    this.#suspendAwareClock = suspendAwareClock
    this.#serve = serve
    this.#wake = wake
  }

  submit(replica: Replica, call: Call): void {
    const nowMs = this.#clock.nowMs()
    if (!replica.isReadable) {
      this.#respond(replica, [call])
      return
    }
    const isRefreshing = this.refresh(replica)
    if (!isRefreshing || this.#suspendAwareClock.nowMs() - replica.freshness.asOfMs <= FRESH_ENOUGH_MS)
      this.#respond(replica, [call])
    else this.#wait(replica, call, nowMs)
  }

  /** Serves the waiting reads after the replica's staleness bound has improved. */
  settled(replica: Replica): void {
    const waiting = this.#waiting.get(replica)
    if (waiting === undefined) return
    this.#waiting.delete(replica)
    waiting.timer.cancel()
    this.#respond(replica, waiting.calls)
  }

  close(): void {
    for (const { calls, timer } of this.#waiting.values()) {
      timer.cancel()
      for (const call of calls) respondWithError(call, draining('none'))
    }
    this.#waiting.clear()
  }

  /** Starts a freshness round unless one was started recently. Returns whether a response can be expected. */
  refresh(replica: Replica): boolean {
    const { freshness } = replica
    const nowMs = this.#suspendAwareClock.nowMs()
    if (replica.leaderStore === undefined || replica.isRetired) return false
    if (!freshness.wantsRound(nowMs)) return true
    const round = replica.raft.readIndex()
    if (!round.ok) return false
    freshness.roundStarted(round.readId, nowMs)
    this.#wake(replica)
    return true
  }

  /** A replica's waiting reads share one timer, which fires no later than their earliest deadline. */
  #wait(replica: Replica, call: Call, nowMs: number): void {
    const dueMs = Math.min(nowMs + WAIT_MS_MAX, Math.max(nowMs, call.deadlineMs))
    const waiting = this.#waiting.get(replica)
    if (waiting === undefined) {
      this.#waiting.set(replica, { calls: [call], timer: this.#arm(replica, dueMs - nowMs), dueMs })
      return
    }
    waiting.calls.push(call)
    if (dueMs >= waiting.dueMs) return
    waiting.timer.cancel()
    waiting.timer = this.#arm(replica, dueMs - nowMs)
    waiting.dueMs = dueMs
  }

  #arm(replica: Replica, delayMs: number): Timer {
    return this.#clock.after(delayMs, () => this.#waited(replica))
  }

  /** The leader did not respond in time. Serves the local data with the last known staleness bound. */
  #waited(replica: Replica): void {
    const { calls = [] } = this.#waiting.get(replica) ?? {}
    this.#waiting.delete(replica)
    this.#respond(replica, calls)
  }

  #respond(replica: Replica, calls: readonly Call[]): void {
    if (replica.isReadable) this.#serve(replica, calls)
    else for (const call of calls) respondWithError(call, replicaReplaced(replica.group))
  }
}
