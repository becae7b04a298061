/** A database that `compare` can start on loopback, load and stop. */
import type { BatchWriter, Target, TransactionTarget } from '../load/index.ts'

/** `baseline` is Flotilla with its defaults, for comparison with a modified Flotilla. */
export type SystemName = 'flotilla' | 'etcd' | 'etcd-json' | 'jetstream' | 'jetstream-fsync' | 'baseline'

export interface System {
  readonly name: SystemName
  /** If set, the system is not started for workloads with other access methods. */
  readonly accesses?: readonly Access[]
  /** Returns installation instructions if the system is missing. */
  missing(): string | undefined
  version(): Promise<string>
  /** Starts three members with their data under `directory`, and waits until they serve. */
  start(directory: string): Promise<RunningSystem>
}

/**
 * How a workload reaches a system: over HTTP at any member, over HTTP straight at leaders, or with the native client.
 * etcd's gRPC API counts as HTTP. `client` is the ordinary client library: `connect` over HTTP, or `etcd3`.
 */
export type Access = 'http' | 'http-leaders' | 'native' | 'client'

export interface RunningSystem {
  /** Undefined when the system has no such access. */
  target(access: Access): Target | undefined
  /** Absent if the system has no transactions. */
  transactionTarget?(): TransactionTarget
  /** Absent if the system has no multi-key write. */
  batchWriter?(): Promise<BatchWriter>
  /** The server processes, for their processor time; brokers included. */
  readonly pids: readonly number[]
  /** Where `/metrics` with `storage_syncs_total` is served; empty when nowhere. */
  readonly metricsUrls: readonly string[]
  /** Pauses its processes until `resume`. */
  pause(): void
  resume(): void
  /** Also works while paused. */
  stop(): Promise<void>
}
