import { type Clock, LIMITS, type Timer } from '../../base/index.ts'
import type { Replica } from '../replica/replica.ts'
import { type BarrierHolder, hasOpenTransactions, WriteBarrier } from '../replica/write-barrier.ts'

/**
 * Has some shards that this store leads rest together, and calls `settled` in the turn in which all of them have come to rest: everything that their leader had proposed is applied, and no transaction is
 * under way. The rest ends with `end`, and by itself after a while, whatever became of it.
 */

export interface RestOptions {
  readonly replicas: readonly Replica[]
  readonly clock: Clock
  readonly wake: (replica: Replica) => void
  readonly restMs: number
  /** Only new transactions have to wait, and only their end is waited for. */
  readonly isDraining: boolean
  readonly settled: () => void
  /** The shards go on. `hasRefused`: transactions could not begin meanwhile. */
  readonly ended: (hasRefused: boolean) => void
  /** Time is over. `unsettled`: who has not come to rest; undefined where all had. */
  readonly over: (unsettled: Replica | undefined) => void
}

/** Who comes later waits for the next rest: writes must not wait for one snapshot after the other. */
const JOINED_MS_MAX = LIMITS.restMsMax / 10

export class SharedRest implements BarrierHolder {
  readonly isDraining: boolean
  readonly #options: RestOptions
  readonly #unsettled: Map<number, Replica>
  readonly #timer: Timer
  #isSettled = false
  #hasEnded = false

  constructor(options: RestOptions) {
    const { replicas, clock, wake, restMs } = options
    this.#options = options
    this.isDraining = options.isDraining
    this.#unsettled = new Map(replicas.map((replica) => [replica.group, replica]))
    this.#timer = clock.after(Math.min(restMs, LIMITS.restMsMax), () => {
      const [unsettled] = this.#unsettled.values()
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
    if (this.#isSettled || this.#hasEnded) return
    const looked = this.#unsettled.get(group)
    if (looked === undefined || !this.#isAtRest(looked)) return
    this.#unsettled.delete(group)
    if (this.#unsettled.size > 0) return
    // One that came to rest first may have been given something to do since, by something that does not wait: an operator, an election.
    for (const replica of this.#options.replicas)
      if (!this.#isAtRest(replica)) this.#unsettled.set(replica.group, replica)
    if (this.#unsettled.size > 0) return
    this.#isSettled = true
    this.#options.settled()
  }

  end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#timer.cancel()
    let hasRefused = false
    for (const replica of this.#options.replicas) {
      const { barrier: rest } = replica
      hasRefused ||= rest?.hasRefused === true
      if (rest === undefined || rest.release(this)) continue
      replica.barrier = undefined
      this.#options.wake(replica)
    }
    this.#options.ended(hasRefused)
  }

  #isAtRest(replica: Replica): boolean {
    return this.isDraining ? !hasOpenTransactions(replica.machine) : isApplied(replica)
  }
}

/**
 * Whether everything is applied here that anybody can have seen, and no half of a transaction is: so far as this store leads, which it has to find out. What is committed counts as seen: while this store's own disk is
 * slow, followers apply it first, and answer reads.
 */
export function showsAllWrites(replica: Replica): boolean {
  const { raft, isLeader, installing, merging, appliedIndex, appliedTerm, machine } = replica
  const isLeading = isLeader && raft.isLeader && !installing && merging === undefined
  // What an earlier leader has answered stands before the first entry of this one's term.
  const isCurrent = appliedTerm === raft.term && appliedIndex >= raft.commitIndex
  return isLeading && isCurrent && !hasOpenTransactions(machine)
}

/** Whether nothing is on its way either. */
function isApplied(replica: Replica): boolean {
  const { raft, appliedIndex, barrier: rest, writes } = replica
  const hasBegun = rest === undefined || rest.hasBegun || !writes.hasQueued
  return hasBegun && appliedIndex === raft.lastIndex && showsAllWrites(replica)
}

/** Whether one of them has rested for others for so long that its writes have to go first. */
export function areTired(replicas: readonly Replica[], nowMs: number): boolean {
  return replicas.some(({ barrier: rest }) => nowMs - (rest?.beganMs ?? nowMs) > JOINED_MS_MAX)
}

/** Where a shard was when it was pinned. */
export interface Mark {
  readonly replica: Replica
  readonly term: number
  readonly index: number
}

export function markOf(replica: Replica): Mark {
  return { replica, term: replica.raft.term, index: replica.raft.lastIndex }
}

/** Whether nothing was written there since, as far as this store knows: that it still leads is another question. */
export function isUnchanged({ replica, term, index }: Mark): boolean {
  const { raft, isRetired, isLeader } = replica
  return !isRetired && isLeader && raft.term === term && raft.lastIndex === index
}
