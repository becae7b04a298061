/**
 * Parks requests at the leader when they hit a transaction's lock. Locks are usually released within milliseconds, and
 * the request is then resubmitted. After a timeout, the response names the lock holder, so that the router can resolve
 * it.
 *
 * A parked request has had no effect and holds no locks here, and its wait is bounded, so it cannot deadlock.
 */
import type { Clock, Timer } from '../../base/index.ts'
import type { LockConflict } from '../../machine/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { draining, locked } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'

/** A transaction normally holds its locks for two log writes and three messages. */
const WAIT_MS_MAX = 20

interface Waiting {
  readonly replica: Replica
  readonly call: Call
  readonly conflict: LockConflict
  readonly untilMs: number
}

export class LockWaits {
  readonly #clock: Clock
  readonly #storeId: string
  readonly #resubmit: (replica: Replica, call: Call) => void
  #waiting: Waiting[] = []
  #timer: Timer | undefined

  constructor(clock: Clock, storeId: string, resubmit: (replica: Replica, call: Call) => void) {
    this.#clock = clock
    this.#storeId = storeId
    this.#resubmit = resubmit
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  wait(replica: Replica, call: Call, conflict: LockConflict): void {
    this.#waiting.push({ replica, call, conflict, untilMs: this.#clock.nowMs() + WAIT_MS_MAX })
    this.#timer ??= this.#clock.after(WAIT_MS_MAX, this.#sweep)
  }

  /** Resubmits the replica's requests whose lock holder has been resolved. */
  wakeWaiters(replica: Replica): void {
    const { locks } = replica.machine
    this.#take(
      (waiting) => waiting.replica === replica && locks?.get(waiting.conflict.holder) === undefined,
      ({ call }) => this.#resubmit(replica, call),
    )
  }

  replicaRemoved(replica: Replica): void {
    this.#take((waiting) => waiting.replica === replica, this.#reject)
  }

  close(): void {
    this.#timer?.cancel()
    this.#take(
      () => true,
      ({ call }) => respondWithError(call, draining('none')),
    )
  }

  readonly #sweep = (): void => {
    const nowMs = this.#clock.nowMs()
    this.#take(({ untilMs }) => untilMs <= nowMs, this.#reject)
    const [next] = this.#waiting
    this.#timer = next && this.#clock.after(next.untilMs - nowMs, this.#sweep)
  }

  readonly #reject = ({ replica, call, conflict }: Waiting): void => {
    respondWithError(call, locked(replica.group, this.#storeId, conflict))
  }

  /** Removes waiters before handling them, because `handle` may park them again synchronously. */
  #take(isDue: (waiting: Waiting) => boolean, handle: (waiting: Waiting) => void): void {
    const due = this.#waiting.filter(isDue)
    if (due.length === 0) return
    this.#waiting = this.#waiting.filter((waiting) => !isDue(waiting))
    for (const waiting of due) handle(waiting)
  }
}
