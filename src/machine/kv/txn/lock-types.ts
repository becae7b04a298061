import type { Key } from '../../../../shard-map/index.ts'
import type { KeyRange } from '../../../storage/index.ts'

/** One attempt to commit a cross-shard transaction. Shards treat each retry as a separate transaction. */
export interface KvAttempt {
  /** `ATTEMPT_ID_CHARS` random bytes chosen by the coordinator. */
  readonly id: string
  /** The primary key: a written key with which the transaction record is stored. */
  readonly home: Key
  /** In cluster time. The attempt cannot commit after it. */
  readonly deadlineMs: number
}

export const ATTEMPT_ID_CHARS = 16

/**
 * Identifies a prepared participant. `part` is its index in the attempt, and `number` its prepare revision, which
 * distinguishes it from a delayed duplicate that prepares again after the locks were released.
 */
export interface ParticipantId {
  readonly id: string
  readonly part: number
  readonly number: number
}

/** The owner of a lock set. */
export interface KvHolder extends KvAttempt, ParticipantId {}

/** A read lock is shared and blocks writers. A write lock blocks readers and writers. */
export type LockMode = 'read' | 'write'

/** A participant as listed in the transaction record. */
export interface PreparedParticipant {
  readonly part: number
  readonly number: number
  /** Covers all of the participant's locks, so that they can be found after splits and merges. */
  readonly span: KeyRange
}

/** The contents of a transaction record. */
export type TransactionRecord =
  { readonly isCommitted: true; readonly parts: readonly PreparedParticipant[] } | { readonly isCommitted: false }
