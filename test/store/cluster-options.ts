/** What a test may wish of its cluster of stores; see `cluster.ts`. */
import type { EventSink } from '../../src/base/index.ts'
import type { PlacementOptions } from '../../src/placement/index.ts'
import type { DiskSpace, MemoryDiskOptions } from '../../src/storage/index.ts'
import type { RaftSettings } from '../../src/store/index.ts'

export interface TestClusterOptions {
  /** Use the real clock instead of virtual time. Required if the test waits for sockets, files or processes. */
  readonly realTime?: boolean
  readonly stores?: number
  readonly founders?: number
  /** Stores that the test starts itself. */
  readonly late?: readonly string[]
  readonly shards?: number
  readonly raft?: Partial<RaftSettings>
  /** When what is written to a store's data becomes durable; at once when absent. */
  readonly disk?: (store: string) => MemoryDiskOptions
  /** How full the disks are; unknown when absent. */
  readonly diskSpace?: (store: string) => DiskSpace
  /** The newest format that each store reads, as if it ran an older release; that of this one when absent. */
  readonly formatRead?: (store: string) => number
  /** Hears what the stores tell. */
  readonly events?: EventSink
  /** Only leaders are balanced unless this says more: most tests want to change shards themselves. */
  readonly placement?: Pick<PlacementOptions, 'schedulers' | 'defaults'>
}
