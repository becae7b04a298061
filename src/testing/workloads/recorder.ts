/**
 * Records client histories in virtual milliseconds. An operation that is pending when its process dies or the run ends
 * has an unknown outcome.
 */

import type {
  Audit,
  History,
  IdempotentStep,
  ListTransaction,
  Operation,
  ScanPage,
  SnapshotSeen,
  StaleRead,
  TtlStep,
} from '../check/index.ts'
import type { GrantHistory } from './grant-history.ts'
import type { TicketCall } from './ticket-history.ts'

export class Recorder {
  readonly #operations: Operation[] = []
  readonly #staleReads: StaleRead[] = []
  readonly #pages: ScanPage[] = []
  readonly #ttlSteps: TtlStep[] = []
  readonly #repeated: IdempotentStep[] = []
  readonly #transactions = new Map<object, ListTransaction>()
  readonly #audits: Audit[] = []
  readonly tickets: TicketCall[] = []
  readonly coordination: GrantHistory = { pushes: new Map(), grants: [], pauses: [], resumes: [] }
  /** The history of the counter workload. */
  readonly counters: Operation[] = []
  /** Violations that a client has detected directly. */
  readonly violations: string[] = []
  readonly #snapshots: SnapshotSeen[] = []
  readonly counts = { done: 0, refused: 0, none: 0, unknown: 0 }
  /** Successful operations by kind. */
  readonly kinds = new Map<string, number>()

  get history(): History {
    return { operations: this.#operations, staleReads: this.#staleReads, pages: this.#pages }
  }

  /** The number of finished operations, with any outcome. */
  get total(): number {
    const { done, refused, none, unknown } = this.counts
    return done + refused + none + unknown
  }

  operation(operation: Operation): void {
    this.#operations.push(operation)
  }

  staleRead(read: StaleRead): void {
    this.#staleReads.push(read)
  }

  /** The history of the TTL workload. */
  get ttlSteps(): readonly TtlStep[] {
    return this.#ttlSteps
  }

  recordTtlStep(step: TtlStep): void {
    this.#ttlSteps.push(step)
  }

  /** The history of the idempotency workload. */
  get idempotentSteps(): readonly IdempotentStep[] {
    return this.#repeated
  }

  repeated(step: IdempotentStep): void {
    this.#repeated.push(step)
  }

  /** The list-append history. */
  get transactions(): readonly ListTransaction[] {
    return [...this.#transactions.values()]
  }

  /** Replaces any earlier record with the same `id`. */
  transaction(transaction: ListTransaction, id: object = transaction): void {
    this.#transactions.set(id, transaction)
  }

  /** The audits of the bank workload. */
  get audits(): readonly Audit[] {
    return this.#audits
  }

  audit(audit: Audit): void {
    this.#audits.push(audit)
  }

  get snapshots(): readonly SnapshotSeen[] {
    return this.#snapshots
  }

  snapshot(snapshot: SnapshotSeen): void {
    this.#snapshots.push(snapshot)
  }

  page(page: ScanPage): void {
    this.#pages.push(page)
  }
}
