/** The interface between the transaction driver and a database. */
import type { WriteOutcome } from './ledger.ts'

export interface FoundKey {
  /** Changes with each write of the key; 0 where it does not exist. */
  readonly revision: number
  readonly value: Uint8Array | undefined
}

export interface TransactionLane {
  /** Starts a linearizable read of all keys. */
  read(keys: readonly string[]): void
  /** Atomically writes `values` if every key still has its revision in `found`. Does not retain the arguments. */
  commit(keys: readonly string[], found: readonly FoundKey[], values: readonly Buffer[]): void
  /** Synchronously fails the pending request with `TIMEOUT`. */
  abandon(): void
}

/** Exactly one call for each `read` and `commit`, never from within them. */
export interface TransactionObserver {
  /** One entry for each key, in order. */
  readDone(lane: number, found: readonly FoundKey[]): void
  /** `succeeded` is false when some key had changed, and so nothing was written. */
  commitDone(lane: number, succeeded: boolean): void
  /** `code` is stable and comes from a small set. For reads the outcome is `none`. */
  failed(lane: number, code: string, outcome: WriteOutcome): void
}

export interface TransactionTarget {
  open(lanes: number, observer: TransactionObserver): Promise<readonly TransactionLane[]>
  close(): Promise<void>
}
