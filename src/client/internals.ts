/**
 * What recipes need from clients, transactions and locks beyond their public types. The symbols are global, because an
 * application may load several copies of this package.
 */
import { FlotillaError } from '../protocol/error-api/index.ts'
import type { LookupRequest, LookupResponse } from '../router/index.ts'
import { invalidArgument } from './arguments.ts'
import type { Bytes, Lock, ReadOptions, RequestOptions, Snapshot, Tx } from './types.ts'

export const LEASE: unique symbol = Symbol.for('flotilla.lease')
export const TX_SCOPE: unique symbol = Symbol.for('flotilla.tx')
export const SNAPSHOT_SCOPE: unique symbol = Symbol.for('flotilla.snapshot')

export interface Lease {
  /** Includes any namespace. */
  readonly key: Bytes
  readonly revision: number
  /** Stops renewing a lease whose key was deleted by other means. */
  forget(): void
  /** Sets the listener for a lease that ends after a renewal was rejected with OVERLOADED. */
  onThrottled(listener: () => void): void
}

export interface TxScope {
  readonly namespace: Uint8Array
  /** The transaction in that namespace, without a codec. */
  readonly tx: Tx
  /** Undefined in a machine. */
  readonly hooks?: CommitHooks | undefined
}

/** See `Router.lookUp`. The keys include any namespace, and the values of the result must not be modified. */
export type LookUp = (request: LookupRequest, options?: ReadOptions) => Promise<LookupResponse>

export interface SnapshotScope {
  readonly namespace: Uint8Array
  /** The snapshot without any namespace or codec. */
  readonly root: Snapshot
  /** The `ClientWorld` of the client that took it. */
  readonly owner: object | undefined
  readonly lookUp: LookUp
}

/** The transaction without any namespace. */
export interface CommitHooks extends Tx {
  /** The `ClientWorld` of the client that runs it. */
  readonly owner?: object | undefined
  /** Returns the transaction's request options, with its remaining time. Throws if the deadline has passed. */
  readonly requestOptions: () => RequestOptions
  /** Reads the keys, which include any namespace, and rejects unless they have these revisions. */
  requireLease(...checks: Pick<Lease, 'key' | 'revision'>[]): Promise<void>
  /** The keys with this prefix that it has put or incremented. Both have one character per byte. */
  writtenKeys(prefix: string): string[]
  /** Makes the commit wait for `work`, and fail with it. */
  defer(work: Promise<void>): void
  readonly afterCommit: (() => void)[]
}

export function txScopeOf(tx: object): TxScope | undefined {
  return (tx as { [TX_SCOPE]?: TxScope } | undefined)?.[TX_SCOPE]
}

export function snapshotScopeOf(snapshot: object): SnapshotScope | undefined {
  return (snapshot as { [SNAPSHOT_SCOPE]?: SnapshotScope } | undefined)?.[SNAPSHOT_SCOPE]
}

export function leaseOf(lock: Lock): Lease {
  const lease = (lock as { [LEASE]?: Lease })[LEASE]
  if (lease === undefined) throw invalidArgument('ifHolding must be a lock that a client returned')
  return lease
}

export function leaseLost(): FlotillaError {
  const message = 'the lock or job is no longer held; nothing was written'
  return new FlotillaError({
    code: 'PRECONDITION_FAILED',
    reason: 'lease-lost',
    message,
    outcome: 'none',
    retryable: false,
  })
}
