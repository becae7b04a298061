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
  #blockingSinceMs: number | undefined
  /** Writes queued before the barrier was raised pass first, so that consecutive barriers cannot starve them. */
  #admitsQueued = false
  /** Whether the barrier has rejected a prepare. */
  hasRefused = false

  hold(holder: BarrierHolder, nowMs: number, hasQueued: boolean): void {
    this.#holders.add(holder)
    if (holder.isDraining || this.#blockingSinceMs !== undefined) return
    this.#blockingSinceMs = nowMs
    this.#admitsQueued = hasQueued
  }

  /** Returns whether any holders remain. */
  release(holder: BarrierHolder): boolean {
    this.#holders.delete(holder)
    if (this.#isDraining) this.#blockingSinceMs = undefined
    return this.#holders.size > 0
  }

  /** When the barrier started blocking writes; undefined while it only drains. */
  get blockingSinceMs(): number | undefined {
    return this.#blockingSinceMs
  }

  get #isDraining(): boolean {
    for (const { isDraining } of this.#holders) if (!isDraining) return false
    return true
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
    const isFirst = this.#admitsQueued
    this.#admitsQueued = false
    if (isFirst) return { proposed: calls, waiting: [], refused: [] }
    const isDraining = this.#isDraining
    const dispositions = { proposed: [] as Call[], waiting: [] as Call[], refused: [] as Call[] }
    for (const call of calls) {
      const { request } = call
      const step = request.kind === 'write' ? machine.transactionStep?.(request.command) : undefined
      dispositions[dispositionOf(step, isDraining)].push(call)
    }
    this.hasRefused ||= dispositions.refused.length > 0
    return dispositions
  }
}

/**
 * A snapshot must not contain part of a transaction, so a shard is pinned only while it has no locks. Intents may be
 * resolved at any time, and transaction records may be written while draining. A prepare is rejected rather than
 * queued, because its transaction may hold locks on other shards.
 *
 * This function and `hasOpenTransactions` are the only coupling between snapshots and transactions.
 */
function dispositionOf(step: TransactionStep | undefined, isDraining: boolean): keyof Dispositions {
  if (step === 'prepare') return 'refused'
  return isDraining || step === 'finish' ? 'proposed' : 'waiting'
}

/** See `dispositionOf`. */
export function hasOpenTransactions(machine: StateMachine): boolean {
  return machine.locks !== undefined
}
