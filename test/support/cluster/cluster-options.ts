/** Options of `TestCluster`. */

import type { EventSink } from '../../../src/base/index.ts'
import type { AnyMachine } from '../../../src/client/index.ts'
import type { PlacementDefaults, PlacementOptions } from '../../../src/placement/index.ts'
import type { DiskSpace, MemoryDiskOptions } from '../../../src/storage/index.ts'
import type { RaftSettings } from '../../../src/store/index.ts'

export interface TestClusterOptions {
  /** The memory budget of each store. */
  readonly memoryBytes?: number
  /** The application state machines of each store. */
  readonly machines?: (store: string) => readonly AnyMachine[]
  /** Use the real clock instead of virtual time. Required if the test waits for sockets, files or processes. */
  readonly realTime?: boolean
  readonly stores?: number
  readonly founders?: number
  /** The configured labels of every store, read at each start. */
  readonly labels?: Readonly<Record<string, string>>
  /** Stores that the test starts itself. */
  readonly late?: readonly string[]
  readonly shards?: number
  readonly logBytes?: number
  readonly logIdleMs?: number
  readonly watchHistoryBytes?: number
  readonly raft?: Partial<RaftSettings>
  /** Configures each store's data disk. By default, writes are durable immediately. */
  readonly disk?: (store: string) => MemoryDiskOptions
  /** Reports disk usage, which is unknown by default. */
  readonly diskSpace?: (store: string) => DiskSpace | undefined
  /** The newest format that each store can read, to simulate the next release. */
  readonly formatRead?: (store: string) => number
  /** Receives the events of all stores. */
  readonly events?: EventSink
  /** Most tests change shards themselves, so by default only leaders are balanced, and only in virtual time. */
  readonly placement?: Pick<PlacementOptions, 'schedulers' | 'defaults'>
  /** The configured placement settings of each store, read at each start. */
  readonly placementOf?: (store: string) => PlacementDefaults
}
