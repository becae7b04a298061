/** The LevelDB adapter of the `KvStore` port. The only folder that imports classic-level. */

export { KernelLock } from './kernel-lock.ts'
export { LevelKvStore, type LevelOptions } from './level-kv-store.ts'
export { loadSnappy } from './load-binding.ts'
export { Reopener } from './reopener.ts'
export { deleteInformationLogs, drainIfShort, makeRoom } from './startup-room.ts'
export { TableExpansion } from './table-expansion.ts'
export { memtableMergeBytes, tableOverlap } from './table-overlap.ts'
export { hasEngine, TableScrubber } from './table-scrubber.ts'
export { markChecked, repairVersions } from './version-repair.ts'
