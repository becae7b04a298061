import type { Key } from '../../../shard-map/index.ts'
import type { Increment, IncrementFailure } from '../../base/index.ts'
import type { KvAttempt, KvHolder, ParticipantId, PreparedParticipant } from './txn/lock-types.ts'

/** The operations, commands and results of the key-value state machine. */
export type KvCondition =
  | { readonly kind: 'none' }
  | { readonly kind: 'absent' }
  | { readonly kind: 'exists' }
  | { readonly kind: 'revision'; readonly revision: number }

export type KvOperation =
  | {
      readonly kind: 'put'
      readonly key: Key
      readonly value: Uint8Array
      readonly condition: KvCondition
      /** Seconds until the key expires. Without it, the key does not expire. */
      readonly ttlSeconds?: number | undefined
      /** Keeps the key's expiry time, if it has one. Excludes `ttlSeconds`. */
      readonly keepTtl?: boolean | undefined
    }
  /** Adds to a decimal integer and keeps its expiry time. `ttlSeconds` applies only if the key has none. */
  | ({
      readonly kind: 'increment'
      readonly key: Key
      readonly condition: KvCondition
      readonly ttlSeconds?: number | undefined
    } & Increment)
  /** Sets a new TTL without changing the value or revision. */
  | { readonly kind: 'touch'; readonly key: Key; readonly condition: KvCondition; readonly ttlSeconds: number }
  | { readonly kind: 'delete'; readonly key: Key; readonly condition: KvCondition }
  | { readonly kind: 'get'; readonly key: Key }

export type KvWrite = Exclude<KvOperation, { kind: 'get' }>

/** An entry of a read set: the revision that was read, or 0 if the key was absent. */
export interface KvCheck {
  readonly key: Key
  readonly revision: number
}

/** A range in a read set, with exactly the keys found, in order. Validation detects inserts, updates and deletes. */
export interface KvRangeCheck {
  readonly start: Key
  readonly end: Key | undefined
  readonly found: readonly KvCheck[]
}

/** A transaction, or one shard's share of it. If the read set is valid, the writes are applied atomically in order. */
export interface KvTransaction {
  readonly checks: readonly KvCheck[]
  readonly ranges: readonly KvRangeCheck[]
  readonly operations: readonly KvWrite[]
}

/**
 * The payload of one log entry. `rangeEpoch` is the epoch by which the sender routed it. If the shard has another epoch
 * when the entry is applied, the command has no effect and returns `stale-epoch`.
 */
export type KvCommand =
  | {
      readonly kind: 'operations'
      readonly rangeEpoch: number
      readonly atomic: boolean
      readonly operations: readonly KvOperation[]
      /** The start time of the TTLs: 0 until the leader sets it, and undefined if there are none. */
      readonly ttlStartMs?: number | undefined
    }
  /** A single-shard transaction. */
  | ({
      readonly kind: 'transaction'
      readonly rangeEpoch: number
      readonly ttlStartMs?: number | undefined
    } & KvTransaction)
  | {
      readonly kind: 'delete-range'
      readonly rangeEpoch: number
      readonly start: Key
      readonly end: Key | undefined
      /** The maximum number of keys to delete, from the start of the range. */
      readonly keysMax: number
    }
  /** Unconditional puts in key order. Either all are applied or none, but watches report them one by one. */
  | {
      readonly kind: 'ingest'
      readonly rangeEpoch: number
      readonly block: KvBlock
      readonly ttlStartMs?: number | undefined
    }
  /** Proposed by the leader. Deletes each row whose stored expiry time still equals the given one. */
  | {
      readonly kind: 'expire'
      readonly rangeEpoch: number
      readonly clockMs: number
      readonly rows: readonly KvExpiry[]
    }
  /** Starts or extends the retention of change history on every replica, for watches. Changes no data. */
  | { readonly kind: 'watched'; readonly rangeEpoch: number; readonly withPrevious: boolean }

  /** Makes all later revisions exceed `revision`, for restored data whose clients may have seen higher revisions. */
  | { readonly kind: 'raise-revision'; readonly rangeEpoch: number; readonly revision: number }

  /** An idempotent write. It is applied at most once, and retries receive the original result. */
  | {
      readonly kind: 'once'
      readonly rangeEpoch: number
      readonly once: KvIdempotency
      /** The cluster time of the proposal; 0 until the leader sets it. */
      readonly proposedMs: number
      readonly command: KvIdempotentWrite
    }

  /** The first phase of two-phase commit: validates the reads, takes locks and stores write intents. */
  | {
      readonly kind: 'prepare'
      readonly rangeEpoch: number
      readonly attempt: KvAttempt
      readonly part: number
      readonly proposedMs: number
      readonly transaction: KvTransaction
      readonly receipts?: InstanceReceipts | undefined
    }
  /** Sent to the primary shard. Commits the attempt, or aborts it if `commit` is undefined. The first decision wins. */
  | {
      readonly kind: 'decide'
      readonly rangeEpoch: number
      readonly attempt: KvAttempt
      readonly proposedMs: number
      readonly commit: KvCommit | undefined
    }
  /** Resolves a participant's intents and releases its locks after the decision. */
  | ({ readonly kind: 'finish'; readonly rangeEpoch: number; readonly isCommitted: boolean } & ParticipantId)

/** Records in strictly ascending key order, as columns. */
export interface KvBlock {
  readonly keys: readonly Key[]
  /** The concatenated values, and the offset at which each ends. */
  readonly values: Uint8Array
  readonly valueEnds: Uint32Array
  /** The TTL of each record, or 0. Undefined if no record has one. */
  readonly ttlSeconds: Uint32Array | undefined
}

/** The payload of a commit decision. */
export interface KvCommit {
  /** The prepared participants in other shards. */
  readonly parts: readonly PreparedParticipant[]
  /** The primary shard's read and write sets. */
  readonly transaction: KvTransaction
  /** Set for an idempotent request. `results` covers all its operations, with undefined for the primary shard's. */
  readonly once?:
    | (Omit<KvIdempotency, 'positions'> & { readonly results: readonly (KvOperationResult | undefined)[] })
    | undefined
  /** Set for a group of application commands with idempotency keys; see `idempotency/receipts.ts`. */
  readonly receipts?: readonly KvReceipt[] | undefined
}

/** The deduplication record of an application command. */
export interface KvReceipt extends Omit<KvIdempotency, 'positions'> {
  readonly outcome: Uint8Array
}

/** The commands that can be made idempotent. Their TTLs start at the proposal time of the envelope. */
export type KvIdempotentWrite = KvCommand & { readonly kind: 'operations' | 'transaction' | 'delete-range' }

/** The identity of an idempotent write. */
export interface KvIdempotency {
  /** The caller's idempotency key, in printable ASCII. */
  readonly key: string
  /** A hash of the whole request across all shards, which detects reuse of the key for a different request. */
  readonly fingerprint: number
  /**
   * The sender's estimate of cluster time at the first attempt. It must be the same in every attempt that can take
   * effect. If it is 0, the command has no effect and returns the shard's time.
   */
  readonly askedMs: number
  /** The index of each write among all writes of the request. Empty for atomic commands and range deletes. */
  readonly positions: readonly number[]
}

/** An expiry index entry, possibly stale: a key or metadata row, and its expiry in cluster time. */
export interface KvExpiry {
  readonly key: Key
  readonly dueMs: number
}

export type KvOperationResult =
  | { readonly kind: 'put'; readonly revision: number }
  | { readonly kind: 'increment'; readonly sum: number; readonly revision: number }
  | { readonly kind: 'delete'; readonly deleted: boolean; readonly revision: number }
  /** `revision` is the record's unchanged revision, or 0 if the key is absent. */
  | { readonly kind: 'touch'; readonly found: boolean; readonly revision: number }
  | { readonly kind: 'get'; readonly found: false }
  | { readonly kind: 'get'; readonly found: true; readonly value: Uint8Array; readonly revision: number }
  /** `revision` is the key's current revision, or undefined if it is absent. A failed increment has a `reason`. */
  | { readonly kind: 'condition-failed'; readonly revision: number | undefined; readonly reason?: IncrementFailure }

export type KvResult =
  | { readonly kind: 'operations'; readonly results: readonly KvOperationResult[] }
  /** The condition of operation `index` failed in an atomic command. Nothing was changed. */
  | {
      readonly kind: 'aborted'
      readonly index: number
      readonly revision: number | undefined
      readonly reason?: IncrementFailure
    }
  /** Validation failed, and nothing was changed. `index` counts the keys of the read set, then its ranges. */
  | { readonly kind: 'conflict'; readonly index: number }
  /** Also the result of `expire`. `next` is the resume key, which crosses the wire only in `range-deleted`. */
  | { readonly kind: 'delete-range'; readonly deleted: number; readonly more: boolean; readonly next?: Key }
  /** The result of an idempotent range delete. `next` is the resume key, or undefined at the end of the key space. */
  | { readonly kind: 'range-deleted'; readonly deleted: number; readonly next: Key | undefined }
  /** The idempotency key was used for a different request. Nothing was changed. */
  | { readonly kind: 'key-reused' }
  /** The request's time is too far from the shard's `clockMs` to deduplicate it safely. Nothing was changed. */
  | { readonly kind: 'late'; readonly clockMs: number }
  /** A transaction has locked a key. Nothing was changed, and the command can wait for the release. */
  | { readonly kind: 'locked'; readonly key: Key; readonly holder: KvHolder }
  /** A lock conflict of a cross-shard transaction. It holds locks itself, so waiting could deadlock. */
  | { readonly kind: 'busy'; readonly key: Key; readonly holder: KvHolder }
  /** The lock table is full, a snapshot is in progress, or a starved request has priority. Nothing was changed. */
  | { readonly kind: 'locks-full' }
  /** `number` is the prepare revision. The results have no revisions, because `finish` assigns them. */
  | { readonly kind: 'prepared'; readonly number: number; readonly results: readonly KvOperationResult[] }
  /** `clockMs` is the shard's time. `results` covers the operations that this command applied. */
  | {
      readonly kind: 'decided'
      readonly isCommitted: boolean
      readonly clockMs: number
      readonly results: readonly KvOperationResult[]
    }
  /** `isHeld` is true if this command released the locks. `written` lists the resulting revisions. */
  | { readonly kind: 'finished'; readonly isHeld: boolean; readonly written: readonly KvCheck[] }
  | { readonly kind: 'stale-epoch' }
  | {
      readonly kind: 'malformed'
      readonly reason: string
      /** Set to the outcome of the request if the command exceeds the read limit. Not sent on the wire. */
      readonly oversized?: 'none' | 'unknown'
    }

/** A stored record. */
export interface KvRecord {
  readonly revision: number
  readonly value: Uint8Array
  /** The expiry in cluster time, if the record has a TTL. */
  readonly dueMs?: number
}

/** The read and write sets of a transaction, for early validation. */
export interface Comparison {
  readonly checks: readonly KvCheck[]
  readonly ranges: readonly KvRangeCheck[]
  readonly written: readonly Key[]
}

/** The receipts of a group of commands. The transaction must include `instance`, at which they are stored. */
export interface InstanceReceipts {
  readonly instance: Key
  readonly items: readonly KvReceipt[]
}
