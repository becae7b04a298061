/** The database-specific encoding of a transaction: a read request, then a conditional write. */
import type { FoundKey, WriteOutcome } from '../load/index.ts'
import type { RequestBuffer } from './request-buffer.ts'

export interface Failure {
  readonly code: string
  readonly outcome: WriteOutcome
}

export interface TransactionDialect {
  /** `host` is the value of the Host header. */
  writeRead(request: RequestBuffer, host: string, keys: readonly string[]): void
  /** Writes `values` on condition that all keys still have the revisions in `found`. */
  writeCommit(
    request: RequestBuffer,
    host: string,
    keys: readonly string[],
    found: readonly FoundKey[],
    values: readonly Buffer[],
  ): void
  /** One entry for each key that was asked for, in order. */
  readFound(status: number, body: Buffer): readonly FoundKey[] | Failure
  /** Returns true if it committed, and false for a conflict. */
  readCommitted(status: number, body: Buffer): boolean | Failure
}
