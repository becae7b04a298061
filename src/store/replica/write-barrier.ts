import type { StateMachine, TransactionStep } from '../../machine/index.ts'
import type { Call } from './call.ts'

/**
 * The write barrier of a cross-shard snapshot. The leader stops proposing for a few milliseconds, and writes wait in
 * their queue as they do during a log write. Concurrent snapshots share one barrier. A shard without a barrier pays
 * only for checking an undefined field.
 */

/** A snapshot that holds the barrier. It is notified after each turn of the replica. */
export interface BarrierHolder {
  /** A draining holder only waits for open transactions to finish, and blocks nothing except new prepares. */
  readonly isDraining: boolean
  afterTurn(group: number): void
}

export interface Dispositions {
  readonly proposed: readonly Call[]
  readonly waiting: readonly Call[]
  readonly refused: readonly Call[]
}

export class WriteBarrier {
  readonly #holders = new Set<BarrierHolder>()
  /** The number of holders that do not only drain. */
  #blockers = 0
  #blockingSinceMs: number | undefined
  /** Writes queued before the barrier was raised pass first, so that consecutive barriers cannot starve them. */
  #admitsQueued = false
  /** When the first holder arrived. */
  raisedMs = 0
  /** Whether the barrier has delayed or rejected a write. */
  hasDelayed = false
  /** Whether any holder did more than drain. */
  hasBlocked = false

  hold(holder: BarrierHolder, nowMs: number, hasQueued: boolean): void {
    if (this.#holders.size === 0) this.raisedMs = nowMs
    this.#holders.add(holder)
    if (holder.isDraining || ++this.#blockers > 1) return
    this.hasBlocked = true
    this.#blockingSinceMs = nowMs
    this.#admitsQueued = hasQueued
  }

  /** Returns whether any holders remain. */
  release(holder: BarrierHolder): boolean {
    if (this.#holders.delete(holder) && !holder.isDraining && --this.#blockers === 0) this.#blockingSinceMs = undefined
    return this.#holders.size > 0
  }

  /** When the barrier started blocking writes; undefined while it only drains. */
  get blockingSinceMs(): number | undefined {
    return this.#blockingSinceMs
  }

  /** Whether the writes queued before the barrier have passed. */
  get isBlocking(): boolean {
    return !this.#admitsQueued
  }

  /** Notifies the holders that the replica has had a turn. */
  afterTurn(group: number): void {
    for (const holder of [...this.#holders]) holder.afterTurn(group)
  }

  /** Decides which queued writes are proposed, kept waiting or rejected. */
  partition(machine: StateMachine, calls: readonly Call[]): Dispositions {
    const isDraining = this.#admitsQueued || this.#blockers === 0
    this.#admitsQueued = false
    const hasLocks = hasOpenTransactions(machine)
    const dispositions = { proposed: [] as Call[], waiting: [] as Call[], refused: [] as Call[] }
    for (const call of calls) dispositions[dispositionOf(stepOf(machine, call), isDraining, hasLocks)].push(call)
    this.hasDelayed ||= dispositions.proposed.length < calls.length
    return dispositions
  }
}

export function stepOf(machine: StateMachine, { request }: Call): TransactionStep | undefined {
  return request.kind === 'write' ? machine.transactionStep?.(request.command) : undefined
}

/**
 * A snapshot must not contain part of a transaction, so a shard is pinned only while it has no locks. Transaction
 * records may be written while draining. A prepare is rejected rather than queued, because its transaction may hold
 * locks on other shards. Intents may be resolved while there are any; a repeated `finish` would only invalidate the view.
 */
function dispositionOf(step: TransactionStep | undefined, isDraining: boolean, hasLocks: boolean): keyof Dispositions {
  if (step === 'prepare') return 'refused'
  return isDraining || (step === 'finish' && hasLocks) ? 'proposed' : 'waiting'
}

/** See `dispositionOf`. */
export function hasOpenTransactions(machine: StateMachine): boolean {
  return machine.locks !== undefined
}
