/**
 * Durable storage: one log for all Raft groups, and one ordered engine for their applied data.
 *
 * The files at the top are the ports (`log-store.ts`, `data-store.ts`, `kv-store.ts`, `file-system.ts`), the layout of
 * keys, and helpers over them. They import no folder. Each folder imports only those in earlier rows, which
 * `test/tidy/storage-rules.ts` enforces:
 *
 * | Folder            | Contents                                                                   |
 * |-------------------|----------------------------------------------------------------------------|
 * | `files/`          | The real file system, and a simulated one with torn writes and bit flips   |
 * | `disk/`           | Free space, its thresholds, and the file sizes that suit a disk            |
 * | `memory-log/`     | A volatile log, for `engine: memory`                                       |
 * | `segment-log/`    | The shared log                                                             |
 * | `integrity/`      | Value checksums, batch sequence markers and corruption records             |
 * | `engines/`        | LevelDB, the optional RocksDB, and a deterministic memory engine           |
 * | `directory/`      | The data directory's identity, lock and format marker                      |
 * | `space/`          | The space policy, its counts of garbage, compaction and the expiry index   |
 * | `sampling/`       | Size estimates                                                             |
 * | `raft-snapshots/` | Export, staging and installation of Raft snapshots                         |
 * | `overlay/`        | Applied writes that are not flushed yet, in memory                         |
 * | `cache/`          | Cached records and ranges                                                  |
 * | `data-store/`     | Composes them into a `DataStore`: opening, reads, flushes and pinned views |
 */

export { EAGER_RANGE_CACHE, type RangeCacheLimits } from './cache/range-cache.ts'
export { defaultCacheBytes } from './cache/record-cache.ts'
export { expiryRowsFrom, metadataRowsOf, readExpiryRowKey } from './data-keys.ts'
export { BulkLoader } from './data-store/bulk-loader.ts'
export { type DataEngine, type DataStoreOptions, openDataStore } from './data-store/open-data-store.ts'
export {
  type BulkTransfer,
  DAMAGED_BEFORE,
  type DamagedGroup,
  type DataKey,
  type DataReader,
  type DataStore,
  DataStoreError,
  type DataStoreErrorCode,
  type DataWriter,
  DiscardedRangeError,
  type FlushControl,
  FULL_DISK_VIEW_SHARE,
  type GroupState,
  type GroupStates,
  type KeyRange,
  type LazyPut,
  type LazyRow,
  type LossListener,
  type PinnedData,
  type RangeSize,
  type RecordCount,
  type ScanOptions,
  type ScanPage,
  type Scrubbing,
  type SizeEstimates,
  type SnapshotExport,
  type SnapshotImport,
  type SortedRun,
  type SpaceContext,
  type SpaceReclamation,
  type ViewHolder,
  type ViewPinning,
  type ViewSpace,
} from './data-store.ts'
export {
  acquireDataDirectory,
  type DataDirectory,
  type DirectoryOwner,
  requireFsync,
} from './directory/data-directory.ts'
export { engineOfDirectory } from './directory/directory-engine.ts'
export { DiskProbe, type DiskRole } from './directory/disk-probe.ts'
export { type FormatMark, MemoryFormatMark } from './directory/format-mark.ts'
export { acquireLogDirectory, withLogGeneration } from './directory/log-directory.ts'
export { type ProcessIdentity, parseProcessIdentity, processState, thisProcess } from './directory/process-identity.ts'
export { FileRecord, type SmallRecord } from './directory/small-record.ts'
export { UnfinishedDirectory } from './directory/unfinished-directory.ts'
export {
  assessDisk,
  type CompactionSpace,
  compactionRoomBytes,
  DISK_LIMITS_DEFAULT,
  type DiskAmount,
  type DiskAssessment,
  type DiskLimits,
  type DiskSpace,
  diskSpaceOf,
  reserveBytes,
  UNKNOWN_DISK,
} from './disk/disk-space.ts'
export { flushBytesFor, logBytesFor, memtableBytesFor, segmentBytesFor, tableBytesFor } from './disk/file-sizes.ts'
export { ENGINE_DIRECTORIES } from './engines/engine-files.ts'
export { MemoryDisk, type MemoryDiskOptions } from './engines/memory/index.ts'
export { type Compression, TableCompression } from './engines/table-compression.ts'
export type { File, FileSystem } from './file-system.ts'
export {
  DiskFiles,
  ENGINE_FILE,
  excludeOthers,
  type FaultyOperation,
  MemoryFiles,
  type MemoryFilesOptions,
  makeDirectory,
  type Ownership,
  removeOwnFiles,
} from './files/index.ts'
export { RowHash } from './integrity/row-hash.ts'
export { SCRUB_BYTES_PER_SECOND_DEFAULT } from './integrity/scrubber.ts'
export {
  type DamagedLog,
  type GroupId,
  type GroupLog,
  type LogLimits,
  type LogStore,
  LogStoreError,
  type LogStoreErrorCode,
  type LogStoreStats,
  UNKNOWN_GROUP,
  wasEverWritten,
} from './log-store.ts'
export { MemoryLog } from './memory-log/memory-log.ts'
export { checkSnapshotWorkers, snapshotWorkersUnavailable } from './raft-snapshots/index.ts'
export { sampleRange } from './sampling/sample-range.ts'
export { LOG_DIRECTORY, openSegmentLog, type SegmentLogOptions } from './segment-log/index.ts'
export { planSpace, type SpacePlan } from './space/space-policy.ts'
