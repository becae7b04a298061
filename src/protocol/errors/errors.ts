import type { Shard } from '../../../shard-map/index.ts'
import type { LockConflict } from '../../machine/index.ts'

/**
 * The stable codes of request errors. Run `flotilla explain CODE` or see docs/reference/errors.md for their meanings.
 */
export type ErrorCode =
  | 'INVALID_ARGUMENT'
  | 'UNAUTHENTICATED'
  | 'PERMISSION_DENIED'
  | 'KEY_NOT_FOUND'
  | 'SHARD_NOT_FOUND'
  | 'STORE_NOT_FOUND'
  | 'OPERATOR_NOT_FOUND'
  | 'SCHEDULER_NOT_FOUND'
  | 'MACHINE_NOT_FOUND'
  | 'TOKEN_NOT_FOUND'
  | 'COMMAND_REJECTED'
  | 'INVALID_VALUE'
  | 'ROUTE_NOT_FOUND'
  | 'METHOD_NOT_ALLOWED'
  | 'REQUEST_TIMEOUT'
  | 'OPERATOR_CONFLICT'
  | 'TRANSACTION_CONFLICT'
  | 'PRECONDITION_FAILED'
  | 'KEY_TOO_LARGE'
  | 'VALUE_TOO_LARGE'
  | 'BATCH_TOO_LARGE'
  | 'CROSS_SHARD'
  | 'IDEMPOTENCY_KEY_REUSED'
  | 'WATCH_COMPACTED'
  | 'SNAPSHOT_LOST'
  | 'OVERLOADED'
  | 'HEADERS_TOO_LARGE'
  | 'INTERNAL'
  | 'NO_LEADER'
  | 'QUORUM_LOST'
  | 'DRAINING'
  | 'NOT_READY'
  | 'TIMEOUT'
  | 'DISK_FULL'
  | 'ABORTED'
  | 'CLOSED'
  | 'STORE_LOCKED'
  | 'UNAVAILABLE'
  // Internal to stores and routers. A router handles these by retrying.
  | 'NOT_LEADER'
  | 'STALE_EPOCH'

/**
 * Machine-readable refinements of an error code.
 *
 * - `upgrade-required`: a store or gateway lacks the request, because it has not been upgraded yet.
 * - `too-many-shards`: a watch cannot be resumed, because its token did not fit in an HTTP event id.
 * - `not-an-integer`: an increment found a value that is not a decimal safe integer.
 * - `out-of-range`: the result of an increment would violate `min` or `max`, or not be a safe integer.
 * - `memory`: other requests hold the memory budget of a store or gateway.
 * - `paced`: writes arrive faster than a store can save the old values for a snapshot or backup.
 * - `machine-fault`: a command was rejected because of a bug in its machine, such as a `TypeError` or an endless loop.
 * - `lease-lost`: a write required a lock or a job's delivery that is no longer held.
 * - `rate-limit`: the token has exceeded its rate.
 * - `cluster-replaced`: the call began in a cluster that another one has since replaced.
 * - `range-discarded`: a read overlaps a range that was discarded from its snapshot. The rest remains readable.
 * - `record-exists`: `create` found a record with the same id in the collection.
 * - `unique-violation`: two records would have, or have, the same value in a unique index.
 * - `invalid-record`: a record of a collection cannot be read, or cannot have its entries in an index that is being built.
 * - `index-not-ready`: a query names an index that has not been built.
 * - `token-expired`, `token-revoked`: the request has the exact secret of a token that has ended in this way.
 */
export const ERROR_REASONS = [
  'upgrade-required',
  'too-many-shards',
  'not-an-integer',
  'out-of-range',
  'memory',
  'machine-fault',
  'lease-lost',
  'rate-limit',
  'cluster-replaced',
  'range-discarded',
  'paced',
  'record-exists',
  'unique-violation',
  'invalid-record',
  'index-not-ready',
  'token-expired',
  'token-revoked',
] as const

export type ErrorReason = (typeof ERROR_REASONS)[number]

/** The effect of a failed write: it was not applied, it was applied, or it may have been applied. */
export type Outcome = 'none' | 'applied' | 'unknown'

/** An error as plain data, as sent over the wire. */
export interface ErrorValue {
  readonly code: ErrorCode
  readonly message: string
  readonly outcome: Outcome
  readonly retryable: boolean
  readonly reason?: ErrorReason
  readonly shard?: number
  /** The store that leads the shard, if known. */
  readonly leader?: string
  /** A human-readable suggestion for fixing the error. */
  readonly hint?: string
  /** PRECONDITION_FAILED: the key's current revision, null when absent. */
  readonly revision?: number | null
  /** The failed operation of an atomic batch (PRECONDITION_FAILED), or the invalidated read (TRANSACTION_CONFLICT). */
  readonly index?: number
  /** STALE_EPOCH: the current owners of the requested keys. */
  readonly shards?: readonly Shard[]
  /** NOT_READY: the blocking lock, which the router then resolves. */
  readonly lock?: LockConflict
  /** The size of a request or reply that was rejected for its size. It may be an estimate. */
  readonly bytes?: number
  /** COMMAND_REJECTED: the `code` of what the machine threw. */
  readonly applicationCode?: string
  /**
   * A JSON value: the `details` of what a machine threw, the `collection`, `index` and `ids` of a collection's error,
   * the `id` of an invalid job, or the `key` and `namespace` of a failed `tx.increment`.
   */
  readonly details?: unknown
}

const OPTIONAL_FIELDS = [
  'reason',
  'bytes',
  'applicationCode',
  'details',
  'shard',
  'leader',
  'hint',
  'revision',
  'index',
  'shards',
] as const

/**
 * The error with which client requests reject. Branch on `code` and `outcome`, because messages can change.
 *
 * @example
 * try {
 *   await client.put('user/1', 'Ada', { ifRevision: 0 })
 * } catch (error) {
 *   if (!(error instanceof FlotillaError) || error.code !== 'PRECONDITION_FAILED') throw error
 * }
 */
export class FlotillaError extends Error implements ErrorValue {
  override readonly name = 'FlotillaError'
  readonly code: ErrorCode
  readonly outcome: Outcome
  readonly retryable: boolean
  readonly reason?: ErrorReason
  readonly shard?: number
  readonly leader?: string
  readonly hint?: string
  readonly revision?: number | null
  readonly index?: number
  readonly shards?: readonly Shard[]
  declare readonly bytes?: number
  declare readonly applicationCode?: string
  declare readonly details?: unknown

  constructor(value: ErrorValue, options?: ErrorOptions) {
    super(value.message, options)
    this.code = value.code
    this.outcome = value.outcome
    this.retryable = value.retryable
    for (const name of OPTIONAL_FIELDS) if (value[name] !== undefined) Reflect.set(this, name, value[name])
  }
}

/** Whether the reason of an error says that the request needs a newer release or cluster format. */
export function needsUpgrade(reason: unknown): boolean {
  return reason === 'upgrade-required'
}

export function isClusterReplaced(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && error.reason === 'cluster-replaced'
}

/** Not retryable, because only the application knows whether its call makes sense in the other cluster. */
export function clusterReplaced(): ErrorValue {
  return {
    code: 'UNAVAILABLE',
    reason: 'cluster-replaced',
    message: 'the cluster has been replaced by another one',
    outcome: 'none',
    retryable: false,
    hint: 'new calls go to the new cluster; revisions, locks and resume tokens of the old one are not valid there',
  }
}
