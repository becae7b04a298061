/** The public types of `Client.admin`. */
import type { Bytes, RequestOptions } from '../basic-types.ts'
import type { ClusterStatus, OperatorStatus, ShardStatus, StoreStatus } from './documents.ts'

export interface ChangeOptions extends RequestOptions {
  /**
   * Milliseconds to wait for the operator to end. Defaults to 60,000; 0 returns as soon as it has started, and Infinity
   * waits indefinitely. `timeout` applies to each request.
   */
  readonly wait?: number
  /** Returns the plan without changing anything. */
  readonly dryRun?: boolean
}

/**
 * Cluster administration. A change starts an operator in the placement driver, and resolves when it has finished. It
 * rejects with ABORTED if the operator fails, and with TIMEOUT if it is still running after `wait`.
 * @example
 * const shard = (await db.admin.shards()).find(({ kind }) => kind === 'data')
 * await db.admin.split(shard.id, { key: 'm' })
 */
export interface Admin {
  status(options?: RequestOptions): Promise<ClusterStatus>
  stores(options?: RequestOptions): Promise<StoreStatus[]>
  /** Returns all shards by id, including the placement group. */
  shards(options?: RequestOptions): Promise<ShardStatus[]>
  /** Returns a running or recently ended operator. */
  operator(id: string, options?: RequestOptions): Promise<OperatorStatus>
  /** Splits at `key`, or at the midpoint by size or load. */
  split(
    shard: number,
    options?: ChangeOptions & { readonly key?: Bytes; readonly policy?: 'size' | 'load' },
  ): Promise<OperatorStatus>
  /** Merges with an adjacent shard, by default the right neighbour. */
  merge(shard: number, options?: ChangeOptions & { readonly with?: number }): Promise<OperatorStatus>
  move(shard: number, from: string, to: string, options?: ChangeOptions): Promise<OperatorStatus>
  transferLeader(shard: number, store: string, options?: ChangeOptions): Promise<OperatorStatus>
  /** Runs one scheduling round now, and returns its operators. */
  rebalance(options?: ChangeOptions): Promise<OperatorStatus[]>
  /** Moves all leaders off a store. */
  drain(store: string, options?: ChangeOptions): Promise<OperatorStatus>
  /** Moves all replicas off a store, and removes it permanently. */
  decommission(store: string, options?: ChangeOptions): Promise<OperatorStatus>
  /** Returns a draining or decommissioning store to service. */
  recommission(store: string, options?: ChangeOptions): Promise<OperatorStatus>
}
