/**
 * Who may go first. Of transactions over several shards that have read the same value of a key only one can commit, and each of the others would prepare its parts for nothing. So the leader of the key lets one of
 * them go on, and has the others wait until the key was written. Then one of them hears what it is now, begins anew and goes next, while the others
 * still wait.
 *
 * Nothing relies on it. Who has waited for long goes on as if nobody were in the way, and the shards judge each transaction as they always do.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { Clock, Timer } from '../../base/index.ts'
import { isOvertaken } from '../../machine/index.ts'
import type { Precedence } from '../../protocol/index.ts'
import type { DataStore } from '../../storage/index.ts'
import { answerError, type Call } from '../replica/call.ts'
import { closing, notLeader } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'

/** Several times what a commit takes. Whoever fails says so, unless it has died. */
const GRANT_MS = 100
const WAIT_MS_MAX = 250
/** In which somebody who was told what the key is now comes back. Then it is the next one's turn. */
const RETURN_MS = 10
const SWEEP_MS = 10
/** Whoever comes takes the place. */
const UNASSIGNED = -1

interface Grant {
  readonly name: number
  readonly revision: number
  readonly untilMs: number
}

interface Waiting {
  readonly replica: Replica
  readonly call: Call
  readonly key: Key
}

export class HotKeyQueue {
  readonly #clock: Clock
  readonly #data: Pick<DataStore, 'peek'>
  readonly #resubmit: (replica: Replica, call: Call) => void
  readonly #grants = new Map<Key, Grant>()
  #waiting: Waiting[] = []
  #timer: Timer | undefined

  constructor(clock: Clock, data: Pick<DataStore, 'peek'>, resubmit: (replica: Replica, call: Call) => void) {
    this.#clock = clock
    this.#data = data
    this.#resubmit = resubmit
  }

  /** Nobody waits. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** Whether a read of the key is answered now; otherwise it comes back later. `replica` leads. */
  admits(replica: Replica, call: Call, key: Key, { name, revision }: Precedence): boolean {
    const nowMs = this.#clock.nowMs()
    const grant = this.#grants.get(key)
    if (revision === 0) {
      if (grant?.name === name) this.#grants.delete(key)
      if (!this.isEmpty) this.wakeWaiters(replica)
      return true
    }
    if (this.#isWritten(key, revision) || nowMs - call.arrivedMs >= WAIT_MS_MAX) return true
    const isFree = grant === undefined || grant.name === UNASSIGNED || grant.name === name
    if (!isFree && !this.#hasEnded(key, grant, nowMs)) {
      this.#waiting.push({ replica, call, key })
      return false
    }
    this.#grants.set(key, { name, revision, untilMs: nowMs + GRANT_MS })
    this.#timer ??= this.#clock.after(SWEEP_MS, this.#sweep)
    return true
  }

  /** The replica may have applied something. */
  wakeWaiters(replica: Replica): void {
    this.#wake((waiting) => waiting.replica === replica)
  }

  /** The replica has left the store. */
  replicaRemoved(replica: Replica): void {
    this.#take(
      (waiting) => waiting.replica === replica,
      ({ call }) => answerError(call, notLeader(replica.group, undefined)),
    )
  }

  close(): void {
    this.#timer?.cancel()
    this.#take(
      () => true,
      ({ call }) => answerError(call, closing('none')),
    )
  }

  readonly #sweep = (): void => {
    this.#wake(() => true)
    const nowMs = this.#clock.nowMs()
    for (const [key, grant] of this.#grants) if (this.#hasEnded(key, grant, nowMs)) this.#grants.delete(key)
    const isOver = this.#grants.size === 0 && this.isEmpty
    this.#timer = isOver ? undefined : this.#clock.after(SWEEP_MS, this.#sweep)
  }

  /** Who has waited longest for a key that nobody is about to write. */
  #wake(isConcerned: (waiting: Waiting) => boolean): void {
    const nowMs = this.#clock.nowMs()
    this.#take(
      (waiting) => isConcerned(waiting) && this.#mayWake(waiting, nowMs),
      ({ replica, call }) => this.#resubmit(replica, call),
    )
  }

  #mayWake({ replica, call, key }: Waiting, nowMs: number): boolean {
    if (!replica.isLeader || nowMs - call.arrivedMs >= WAIT_MS_MAX) return true
    const grant = this.#grants.get(key)
    if (grant !== undefined && !this.#hasEnded(key, grant, nowMs)) return false
    this.#grants.set(key, { name: UNASSIGNED, revision: Number.MAX_SAFE_INTEGER, untilMs: nowMs + RETURN_MS })
    return true
  }

  #hasEnded(key: Key, { revision, untilMs }: Grant, nowMs: number): boolean {
    return untilMs <= nowMs || this.#isWritten(key, revision)
  }

  /** Or deleted: no transaction that has read this revision can write it any more. */
  #isWritten(key: Key, revision: number): boolean {
    const record = this.#data.peek(key)
    return record === null || isOvertaken({ key, revision }, record)
  }

  /** Who is taken out may come back at once. */
  #take(isDue: (waiting: Waiting) => boolean, handle: (waiting: Waiting) => void): void {
    const due = new Set(this.#waiting.filter(isDue))
    if (due.size === 0) return
    this.#waiting = this.#waiting.filter((waiting) => !due.has(waiting))
    for (const waiting of due) handle(waiting)
  }
}
