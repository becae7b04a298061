/** The options and results of `openStore` and `createCluster`. */
import { LIMITS, type Logger } from '../../base/index.ts'
import type { AnyMachine, Client } from '../../client/index.ts'
import type { TracingOptions } from '../../diagnostics/index.ts'
import type { EventBus } from '../../observe/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import type { MemoryHub } from '../../transport/index.ts'
import { copyOptions } from '../copy-options.ts'
import type { StoreSettings } from '../networked/settings.ts'
import type { HostedGateway } from '../networked/types.ts'

export interface InProcessOptions {
  /** The initial shard count. Defaults to 1 for `openStore` and 8 for `createCluster`. */
  readonly shards?: number
  /**
   * Whether shards split automatically when they are large, or busy while another store has room. Defaults to true.
   * Transactions work across shards either way, but those within one shard avoid two-phase commit.
   */
  readonly splits?: boolean
  /** Defaults to the engine of an existing directory, and otherwise to `classic-level`. */
  readonly engine?: 'classic-level' | 'rocksdb' | 'memory'
  /**
   * The compression of new tables on `classic-level`. A new directory defaults to `snappy`, and an existing one does if it
   * has been compressed before. `rocksdb` rejects `snappy`.
   */
  readonly compression?: 'snappy' | 'none'
  /**
   * The memory limit of each store's record cache, which fills on demand; 0 disables it. Defaults to 1/32 of the
   * machine's or the container's memory, up to 512 MiB.
   */
  readonly cacheBytes?: number
  readonly logger?: Logger
  /** A bus from `createEvents`. The caller must close it after the store. */
  readonly events?: EventBus
  /** The state machines that `execute` can run. */
  readonly machines?: readonly AnyMachine[]
  /** Enables tracing. */
  readonly tracing?: TracingOptions
}

export interface OpenStoreOptions extends InProcessOptions {
  /**
   * Serves the HTTP API, for the CLI, backups and the console. It has the settings and access rules of `startStore`, and
   * opens a port only if `listen` is set.
   */
  readonly gateway?: StoreSettings['gateway']
}

/** The result of `openStore` with the option `gateway`. */
export interface StoreWithGateway extends Client, HostedGateway {}

/** The validated arguments of `openStore`. */
export interface StandaloneSettings extends OpenStoreOptions {
  /** An absolute path. */
  readonly dir: string
  readonly shards: number
}

export interface CreateClusterOptions extends InProcessOptions {
  /** The number of stores, from 1 to 9. Defaults to 3. */
  readonly stores?: number
  /** The replication factor. Defaults to 3, and is capped at the number of stores. */
  readonly replicas?: number
  /** The parent of the stores' data directories. If absent, all data is kept in memory. */
  readonly dir?: string
  /** The in-memory network. Only Flotilla's own tests can create one. */
  readonly hub?: MemoryHub
}

/** A client of an in-process cluster, which can also stop and restart individual stores. */
export interface Cluster extends Client {
  readonly stores: readonly string[]
  /** Stops a store gracefully. */
  stopStore(id: string): Promise<void>
  startStore(id: string): Promise<void>
}

/** The validated options. `dir` is an absolute path. */
export interface ClusterSettings extends CreateClusterOptions {
  readonly stores: number
  readonly replicas: number
  readonly shards: number
}

export const STORE_OPTIONS = {
  shards: 'number',
  splits: 'boolean',
  engine: ['classic-level', 'rocksdb', 'memory'],
  compression: ['snappy', 'none'],
  cacheBytes: 'number',
  logger: 'object',
  events: 'object',
  tracing: 'object',
  machines: 'object',
} as const

export const SHARDS_MAX = 65_536

/** Throws INVALID_ARGUMENT unless the value is an integer from `min` to `max`. */
export function within(name: string, value: number, max: number, min = 1): number {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value
  const message = `${name} must be a whole number from ${min} to ${max}, not ${value}`
  throw new FlotillaError({ code: 'INVALID_ARGUMENT', message, outcome: 'none', retryable: false })
}

/** See `copyOptions`. It also reads inherited options. The logger, the bus and the machines keep their identity. */
export function copyStoreOptions(options: InProcessOptions): InProcessOptions {
  const { splits, engine, compression, cacheBytes, logger, events, machines, tracing } = options
  if (cacheBytes !== undefined) within('cacheBytes', cacheBytes, LIMITS.cacheBytesMax, 0)
  const copied = { machines: Array.isArray(machines) ? [...machines] : machines, tracing: copyOptions(tracing) }
  const entries = Object.entries({ splits, engine, compression, cacheBytes, logger, events, ...copied })
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined))
}
