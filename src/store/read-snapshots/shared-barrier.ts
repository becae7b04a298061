import { type Clock, LIMITS, type Timer } from '../../base/index.ts'
import type { Replica } from '../replica/replica.ts'
import { type BarrierHolder, hasOpenTransactions, stepOf, WriteBarrier } from '../replica/write-barrier.ts'

/**
 * A write barrier over several local leaders. It calls `settled` in the turn in which all have applied their proposals
 * and have no open transaction. It is lifted by `end` or by a timeout.
 */

export interface BarrierOptions {
  readonly replicas: readonly Replica[]
  readonly clock: Clock
  readonly wake: (replica: Replica) => void
  readonly limitMs: number
  /** Blocks and waits for transactions only. */
  readonly isDraining: boolean
  readonly settled: () => void
  /** Called for each replica whose barrier has no other holder when this one ends. */
  readonly onLifted: (replica: Replica, barrier: WriteBarrier) => void
  /** Called on timeout, with the replicas that did not settle. */
  readonly over: (unsettled: readonly Replica[]) => void
}

/** An older barrier cannot be joined, which bounds the wait of a write however late the pins of a round arrive. */
const JOINED_MS_MAX = LIMITS.restMsMax / 2

export class SharedBarrier implements BarrierHolder {
  readonly isDraining: boolean
  readonly #options: BarrierOptions
  readonly #unsettled: Map<number, Replica>
  readonly #timer: Timer
  #isSettled = false
  #isLifted = false

  constructor(options: BarrierOptions) {
    const { replicas, clock, wake, limitMs } = options
    this.#options = options
    this.isDraining = options.isDraining
    this.#unsettled = new Map(replicas.map((replica) => [replica.group, replica]))
    this.#timer = clock.after(limitMs, () => {
      const unsettled = [...this.#unsettled.values()]
      this.end()
      options.over(unsettled)
    })
    for (const replica of replicas) {
      replica.barrier ??= new WriteBarrier()
      replica.barrier.hold(this, clock.nowMs(), replica.writes.hasQueued)
      wake(replica)
    }
  }

  get isSettled(): boolean {
    return this.#isSettled
  }

  afterTurn(group: number): void {
    if (this.#isSettled || this.#isLifted) return
    const checked = this.#unsettled.get(group)
    if (checked === undefined || !this.#isDrained(checked)) return
    this.#unsettled.delete(group)
    if (this.#unsettled.size > 0) return
    // Recheck all replicas, because operators and elections bypass the barrier.
    for (const replica of this.#options.replicas)
      if (!this.#isDrained(replica)) this.#unsettled.set(replica.group, replica)
    if (this.#unsettled.size > 0) return
    this.#isSettled = true
    this.#options.settled()
  }

  end(): void {
    if (this.#isLifted) return
    this.#isLifted = true
    this.#timer.cancel()
    for (const replica of this.#options.replicas) {
      const { barrier } = replica
      if (barrier === undefined) continue
      if (!barrier.release(this)) {
        replica.barrier = undefined
        this.#options.onLifted(replica, barrier)
      }
      // Rejected coordinators may be waiting. Writes also resume if the remaining holders only drain.
      this.#options.wake(replica)
    }
  }

  #isDrained(replica: Replica): boolean {
    return this.isDraining ? !hasTransactions(replica) : isApplied(replica)
  }
}

/** A prepare that is still in the log counts, because it will take locks and then need a decision. */
function hasTransactions({ machine, writes }: Replica): boolean {
  return hasOpenTransactions(machine) || writes.hasProposed((call) => stepOf(machine, call) === 'prepare')
}

/**
 * Whether this replica has applied every observable write and no partial transaction, assuming that it still leads.
 * Committed entries count as observable, because followers may apply and serve them first.
 */
export function showsAllWrites(replica: Replica): boolean {
  const { raft, isLeader, installing, merging, appliedIndex, appliedTerm, machine } = replica
  const isLeading = isLeader && raft.isLeader && !installing && merging === undefined
  // Writes acknowledged by earlier leaders precede the first entry of this term.
  const isCurrent = appliedTerm === raft.term && appliedIndex >= raft.commitIndex
  return isLeading && isCurrent && !hasOpenTransactions(machine)
}

/** Additionally requires that no proposal is in flight. */
function isApplied(replica: Replica): boolean {
  const { raft, appliedIndex, barrier, writes } = replica
  const isBlocking = barrier === undefined || barrier.isBlocking || !writes.hasQueued
  return isBlocking && appliedIndex === raft.lastIndex && showsAllWrites(replica)
}

/** Whether any replica's barrier is too old to join. */
export function isBarrierTooOld(replicas: readonly Replica[], nowMs: number): boolean {
  return replicas.some(({ barrier }) => nowMs - (barrier?.blockingSinceMs ?? nowMs) > JOINED_MS_MAX)
}

/** A shard's log position at the pin. */
export interface Mark {
  readonly replica: Replica
  readonly term: number
  readonly index: number
}

export function markOf(replica: Replica): Mark {
  return { replica, term: replica.raft.term, index: replica.raft.lastIndex }
}

/** Whether the local log is unchanged since the pin. Leadership must be confirmed separately. */
export function isUnchanged({ replica, term, index }: Mark): boolean {
  const { raft, isRetired, isLeader } = replica
  return !isRetired && isLeader && raft.term === term && raft.lastIndex === index
}
