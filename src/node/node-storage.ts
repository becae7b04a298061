/** Opens a store's storage, either a data directory or memory. */

import { existsSync, lstatSync, realpathSync, statSync } from 'node:fs'
import path from 'node:path'
import type { Clock, Logger, Random } from '../base/index.ts'
import { invalidArgument } from '../client/index.ts'
import {
  acquireDataDirectory,
  acquireLogDirectory,
  type Compression,
  type DataEngine,
  DISK_LIMITS_DEFAULT,
  type DirectoryOwner,
  DiskFiles,
  type DiskLimits,
  DiskProbe,
  type DiskRole,
  type DiskSpace,
  diskSpaceOf,
  ENGINE_DIRECTORIES,
  engineOfDirectory,
  excludeOthers,
  FileRecord,
  type FormatMark,
  flushBytesFor,
  LOG_DIRECTORY,
  type LogLimits,
  type LogStore,
  logBytesFor,
  MemoryDisk,
  MemoryFormatMark,
  MemoryLog,
  memtableBytesFor,
  type Ownership,
  openSegmentLog,
  requireFsync,
  reserveBytes,
  type SmallRecord,
  segmentBytesFor,
  TableCompression,
  tableBytesFor,
  withLogGeneration,
} from '../storage/index.ts'
import { uniqueName } from '../system/index.ts'
import { runAll } from './closers.ts'

export interface StorageOptions extends Pick<DirectoryOwner, 'builderLock'> {
  /** The store id. */
  readonly id: string
  /** The cluster that owns the directory. Absent for embedded stores. */
  readonly clusterId?: string
  /** The data directory. If undefined, everything is kept in memory. */
  readonly dir: string | undefined
  /** If undefined, the directory's own engine, or LevelDB for a new directory. */
  readonly engine: 'classic-level' | 'rocksdb' | 'memory' | undefined
  /** If undefined, the default of the directory or its cluster. See `TableCompression`. */
  readonly compression?: Compression | undefined
  /** Replaces an undefined `compression` in a new directory, for a store that can only found a cluster. */
  readonly initialCompression?: Compression | undefined
  /** Where to keep the Raft log instead of the data directory. */
  readonly logDir?: string | undefined
  /** The defaults of both sizes depend on the disk. */
  readonly logBytes?: number | undefined
  readonly segmentBytes?: number | undefined
  readonly diskLimits?: DiskLimits
  /** See `MemoryBudget`. It also sizes the engine's memtable. */
  readonly memoryBytes?: number
  /** Whether the process may run many stores with the same budget, whose memtables must therefore not grow with it. */
  readonly sharesMemory?: boolean
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Replaces the logger for a warning that must be seen even without one. */
  readonly warn?: (message: string) => void
}

/** The sizes in force whose defaults follow the disk. In-memory storage has neither segments nor a reserve. */
export interface StorageSizes {
  readonly logBytes: number
  readonly segmentBytes?: number
  /** The reserve of the data disk. */
  readonly reserveBytes?: number | undefined
}

/** A store's durable storage: a real directory or a simulated disk. */
export interface NodeStorage {
  /** Identifies the data directory. A new incarnation under the same store id means that data was lost. */
  readonly incarnation: string
  openLog(): LogStore
  /** Defaults to the limits for a large disk. */
  readonly logLimits?: LogLimits
  /** Absent for a simulated disk. */
  readonly sizes?: StorageSizes
  readonly engine: DataEngine
  readonly formatMark: FormatMark
  /** Stores the directory generation. Absent for in-memory storage. */
  readonly generations?: SmallRecord
  /** Stores the cluster identity. Absent for in-memory storage. */
  readonly cluster?: SmallRecord
  /** Stores the reports of unsafe recoveries. Absent for in-memory storage. */
  readonly reports?: SmallRecord
  /** Stores the audit log. Absent for in-memory storage. */
  readonly audit?: SmallRecord
  /** Stores the latest revocation of a token. Absent for in-memory storage. */
  readonly revocation?: SmallRecord
  /** Reports disk usage. Absent for in-memory storage. */
  readonly space?: () => Promise<DiskSpace | undefined>
  /** Makes a small durable write, and resolves with an error if the directory is lost. Absent for in-memory storage. */
  readonly probe?: (disk: DiskRole) => Promise<Error | undefined>
  /** Like probing both disks, but without a write. Absent for in-memory storage. */
  readonly findLoss?: () => Promise<Error | undefined>
  /** Absent for in-memory storage. */
  readonly ownership?: Ownership
  /** Called once the process has successfully claimed its store id. */
  join?(): void
  /** Called last, after the log and the engine are closed. */
  release(): Promise<void>
}

/** The log may be a link to another disk, which the data directory does not protect. */
function protectDirectories(dir: string, { logDir, logger, warn }: StorageOptions): void {
  const log = path.join(dir, LOG_DIRECTORY)
  const isLinked = existsSync(log) && lstatSync(log).isSymbolicLink()
  // A mount point often belongs to root. It may stay accessible, because the log inside it is protected too.
  if (logDir !== undefined) excludeOthers(logDir)
  for (const directory of isLinked ? [dir, realpathSync(log)] : [dir]) {
    const reason = excludeOthers(directory)
    if (reason === undefined) continue
    const message = `other users can read the data in ${directory} (${reason}); use a directory that belongs to this user alone, such as a new subdirectory`
    if (warn === undefined) logger.log('warn', message)
    else warn(message)
  }
}

export async function openStorage(options: StorageOptions): Promise<NodeStorage> {
  const { id, clusterId, builderLock, random, logger } = options
  if (options.dir === undefined || options.engine === 'memory') {
    const { logBytes = logBytesFor() } = options
    return {
      // A restart loses all in-memory data, so it must produce a new incarnation.
      incarnation: uniqueName(),
      openLog: () => new MemoryLog((run) => options.clock.soon(run)),
      logLimits: { bytes: logBytes, isInMemory: true },
      sizes: { logBytes },
      engine: { kind: 'memory', disk: new MemoryDisk() },
      formatMark: new MemoryFormatMark(),
      release: async () => {},
    }
  }
  requireFsync()
  const dir = path.resolve(options.dir)
  const engine = engineOfDirectory(dir, options.engine)
  if (engine === 'rocksdb' && options.compression === 'snappy')
    throw invalidArgument(
      `compression must not be snappy, because ${dir} uses the engine rocksdb, whose binding cannot compress`,
    )
  const directory = await acquireDataDirectory(dir, { storeId: id, clusterId, builderLock }, uniqueName)
  const hasData = Object.values(ENGINE_DIRECTORIES).some((name) => existsSync(path.join(dir, name)))
  const isNew = !hasData && !existsSync(path.join(dir, LOG_DIRECTORY))
  const setting = options.compression ?? (isNew && engine === 'classic-level' ? options.initialCompression : undefined)
  const logLock = await acquireLogDirectory(directory, options.logDir, hasData).catch(async (error: unknown) => {
    await directory.release()
    throw error
  })
  protectDirectories(dir, options)
  const unlock = (): Promise<void> => runAll([() => logLock?.release(), () => directory.release()])
  const compression = await TableCompression.open(directory, setting).catch(async (error: unknown) => {
    await unlock()
    throw error
  })
  const [dataDisk, logDisk = dataDisk] = await spaceOfDisks(dir)
  const { logBytes = logBytesFor(logDisk?.capacityBytes), segmentBytes = segmentBytesFor(logBytes) } = options
  const tables = engine === 'classic-level' && {
    compression,
    tableBytes: tableBytesFor(dataDisk?.capacityBytes),
    writeBufferBytes: memtableBytesOf(options, dataDisk),
    flushBytes: flushBytesFor(dataDisk?.capacityBytes),
  }
  if (engine === 'rocksdb' && dataDisk !== undefined) checkRocksReserve(options, dataDisk)
  // Directories with their own quotas share a device, but report different capacities.
  const hasLogDisk =
    logLock !== undefined &&
    (statSync(dir).dev !== statSync(path.join(dir, LOG_DIRECTORY)).dev ||
      dataDisk?.capacityBytes !== logDisk?.capacityBytes)
  const ownership = directory.lockFile
  const generations = new FileRecord(dir, 'stamps', ownership)
  const logLockFile = logLock?.file ?? directory.lockFile
  const files = new DiskFiles(dir, logLockFile)
  const probes = {
    log: new DiskProbe(path.join(dir, LOG_DIRECTORY), logLockFile, files),
    engine: new DiskProbe(path.join(dir, ENGINE_DIRECTORIES[engine]), directory.lockFile),
  }
  return {
    incarnation: directory.incarnation,
    openLog: () => openSegmentLog({ files, segmentBytes, random, logger }),
    logLimits: { bytes: logBytes },
    sizes: { logBytes, segmentBytes, reserveBytes: dataDisk && reserveOf(options, dataDisk) },
    engine: { kind: engine, directory: dir, ...tables },
    formatMark: directory,
    generations: logLock === undefined ? generations : withLogGeneration(generations, dir, ownership),
    reports: new FileRecord(dir, 'recovery', ownership),
    audit: new FileRecord(dir, 'audit', ownership),
    revocation: new FileRecord(dir, 'revocation', ownership),
    cluster: new FileRecord(dir, 'cluster', ownership),
    space: () => (hasLogDisk ? scarcerSpace(dir) : diskSpaceOf(dir)),
    probe: (disk) => probes[disk].run(),
    ownership,
    findLoss: async () => (await probes.engine.findLoss()) ?? (await probes.log.findLoss()),
    join: () => directory.join(),
    release: async () => {
      await Promise.allSettled([probes.log.close(), probes.engine.close()])
      await unlock()
    },
  }
}

/** The free space that RocksDB needs to compact a large store. */
const ROCKS_COMPACTION_BYTES = 850 * 1024 * 1024

function reserveOf({ diskLimits = DISK_LIMITS_DEFAULT }: StorageOptions, disk: DiskSpace): number {
  return Math.round(reserveBytes(diskLimits, disk.capacityBytes))
}

function checkRocksReserve(options: StorageOptions, disk: DiskSpace): void {
  const reserve = reserveOf(options, disk)
  if (options.diskLimits?.reserve !== undefined || reserve >= ROCKS_COMPACTION_BYTES) return
  options.logger.log(
    'warn',
    'RocksDB compactions may fill this disk; use a larger disk or set storage.disk.reserve (see "Disk space" in the manual)',
    { capacityBytes: disk.capacityBytes, reserveBytes: reserve },
  )
}

function memtableBytesOf(options: StorageOptions, disk: DiskSpace | undefined): number {
  const { diskLimits = DISK_LIMITS_DEFAULT, memoryBytes = 0, sharesMemory } = options
  const reserve = disk === undefined ? Number.POSITIVE_INFINITY : reserveBytes(diskLimits, disk.capacityBytes)
  return memtableBytesFor(disk?.capacityBytes, reserve, sharesMemory === true ? 0 : memoryBytes)
}

/** A log disk is normally small, so it stands for the store only when it is nearly full. */
const LOG_DISK_FREE_MIN = 0.2

async function scarcerSpace(dir: string): Promise<DiskSpace | undefined> {
  const [data, log] = await spaceOfDisks(dir)
  if (data === undefined || log === undefined) return data
  return log.availableBytes < Math.min(data.availableBytes, LOG_DISK_FREE_MIN * log.capacityBytes)
    ? { ...log, dataDisk: data }
    : data
}

function spaceOfDisks(dir: string): Promise<[data: DiskSpace | undefined, log: DiskSpace | undefined]> {
  return Promise.all([diskSpaceOf(dir), diskSpaceOf(path.join(dir, LOG_DIRECTORY))])
}
