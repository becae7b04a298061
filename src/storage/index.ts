/** Durable storage: the shared Raft log, applied data and files. Ports are in this folder, and adapters below it. */

export { acquireDataDirectory, type DataDirectory, type DirectoryOwner } from './data-directory.ts'
export { dueRowsFrom, readDueRowKey, sideRowsOf } from './data-keys.ts'
export {
  DAMAGED_BEFORE,
  type DamagedGroup,
  type DataKey,
  type DataStore,
  DataStoreError,
  type DataStoreErrorCode,
  type GroupState,
  type KeyRange,
  type LazyPut,
  type LazyRow,
  type LossListener,
  type PinnedData,
  type RangeSize,
  type ScanOptions,
  type ScanPage,
  type SnapshotExport,
  type SnapshotImport,
} from './data-store.ts'
export {
  DISK_LIMITS_DEFAULT,
  type DiskAmount,
  type DiskJudgement,
  type DiskLimits,
  type DiskSpace,
  diskSpaceOf,
  judgeDisk,
  reserveBytes,
  UNKNOWN_DISK,
} from './disk-space.ts'
export { SCRUB_BYTES_PER_SECOND_DEFAULT } from './engine-keeper.ts'
// The shared log.
export type { File, FileSystem } from './file-system.ts'
export { type FaultyOperation, MemoryFiles, type MemoryFilesOptions, makeDirectory, NodeFiles } from './files/index.ts'
export { type FormatMark, MemoryFormatMark } from './format-mark.ts'
export {
  type DamagedLog,
  type GroupId,
  type GroupLog,
  type LogStore,
  LogStoreError,
  type LogStoreErrorCode,
  type LogStoreStats,
  UNKNOWN_GROUP,
} from './log-store.ts'
export { MemoryDisk, type MemoryDiskOptions } from './memory/index.ts'
export { MemoryLog } from './memory-log/index.ts'
export { type DataEngine, type DataStoreOptions, openDataStore } from './open-data-store.ts'
export { openSegmentLog, type SegmentLogOptions } from './segment-log/index.ts'
export { FileRecord, type SmallRecord } from './small-record.ts'
