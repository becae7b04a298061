/**
 * The interface between the load driver and a database. Each lane carries one operation at a time. Results use
 * callbacks instead of promises, because the driver shares the CPU with the servers.
 */
import type { WriteOutcome } from './ledger.ts'

export interface Entry {
  readonly key: string
  readonly value: Uint8Array
}

export interface BatchWriter {
  readonly entriesMax: number
  /** Resolves only if every entry was written. */
  write(entries: readonly Entry[]): Promise<void>
  close(): Promise<void>
}

export interface Lane {
  /** Starts a write. `value` belongs to the lane until the operation has settled. */
  put(key: string, value: Buffer): void
  /** Starts a linearizable read. */
  get(key: string): void
  /** Starts a linearizable read of the first `limit` keys in [start, end). */
  scan?(start: string, end: string, limit: number): void
  /** Synchronously fails the pending operation with `TIMEOUT`, and ignores its late result. */
  abandon(): void
}

/** Exactly one call per operation, never from within `put` or `get`. */
export interface LaneObserver {
  putDone(lane: number): void
  /** `value` is only valid during the call; undefined says that the key does not exist. */
  getDone(lane: number, value: Uint8Array | undefined): void
  /** Required if the observer starts scans. */
  scanDone?(lane: number, entries: readonly Entry[]): void
  /** `code` is stable and comes from a small set, since errors are counted by it. For reads the outcome is `none`. */
  failed(lane: number, code: string, outcome: WriteOutcome): void
}

export interface Target {
  readonly name: string
  /**
   * Connects `lanes` lanes, numbered from 0, spread round-robin over the endpoints. Rejects when a lane cannot connect.
   */
  open(lanes: number, observer: LaneObserver): Promise<readonly Lane[]>
  /** Lanes must be idle or abandoned. */
  close(): Promise<void>
}
