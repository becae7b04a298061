import type { Key } from '../../../shard-map/index.ts'
import type { KeyRange } from '../../storage/index.ts'

/** One attempt to commit a transaction over several shards. Another attempt is another transaction to everybody but its caller. */
export interface KvAttempt {
  /** `ATTEMPT_ID_CHARS` code units of a byte each, drawn by the router that begins it. */
  readonly id: string
  /** A key that it writes: what becomes of the attempt lies beside this one. */
  readonly home: Key
  /** By the cluster's time; what has not committed by then never does. */
  readonly deadlineMs: number
}

export const ATTEMPT_ID_CHARS = 16

/** One part of an attempt under the revision that its shard gave it. The number tells it from the same part that is prepared again after it was given up: decisions are about numbers. */
export interface KvPartName {
  readonly id: string
  readonly part: number
  readonly number: number
}

/** Who holds locks in a shard. */
export interface KvHolder extends KvAttempt, KvPartName {}

/** `read` keeps writers out, `write` everybody. */
export type LockMode = 'read' | 'write'

/** A part that was prepared, as the decision to commit names it. */
export interface KvPreparedPart {
  readonly part: number
  readonly number: number
  /** Everything that it holds lies in here, in whatever shards that may be by now. */
  readonly span: KeyRange
}

/** What became of an attempt, as its home key's shard remembers it. */
export type KvDecision =
  | { readonly isCommitted: true; readonly parts: readonly KvPreparedPart[] }
  | { readonly isCommitted: false }
