/**
 * Opens a data store: selects the engine, checks the format, completes interrupted operations and loads the state
 * records.
 */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { type Clock, type Logger, present } from '../../base/index.ts'
import type { RangeCacheLimits } from '../cache/range-cache.ts'
import { DAMAGED_BEFORE, type DataStore, DataStoreError } from '../data-store.ts'
import { tableBytesFor } from '../disk/file-sizes.ts'
import { ENGINE_DIRECTORIES, EngineFiles } from '../engines/engine-files.ts'
import {
  drainIfShort,
  hasEngine,
  LevelKvStore,
  type LevelOptions,
  loadSnappy,
  markChecked,
  memtableMergeBytes,
  Reopener,
  repairVersions,
  TableExpansion,
  TableScrubber,
  tableOverlap,
} from '../engines/level/index.ts'
import { type MemoryDisk, MemoryKvStore } from '../engines/memory/index.ts'
import { createRevocablePath, openRocksKvStore, openSalvaged } from '../engines/rocks/index.ts'
import type { TableCompression } from '../engines/table-compression.ts'
import type { Ownership } from '../files/index.ts'
import type { ChecksummedKvStore } from '../integrity/checksummed-kv-store.ts'
import { CorruptionRecord } from '../integrity/corruption-record.ts'
import { RecordScrubber } from '../integrity/record-scrubber.ts'
import { SCRUB_BYTES_PER_SECOND_DEFAULT, type Scrubber } from '../integrity/scrubber.ts'
import type { KvStore, MeasureExpansion, Overlap } from '../kv-store.ts'
import { hasOwnKeys, userPart } from '../layout.ts'
import { UNKNOWN_GROUP } from '../log-store.ts'
import {
  FileStaging,
  InlineRunner,
  MemoryStaging,
  type Pause,
  type SnapshotRunner,
  type Staging,
  WorkerRunner,
  WorkerTasks,
} from '../raft-snapshots/index.ts'
import { OverlayDataStore } from './overlay-data-store.ts'
import { type ReplayedEngine, replayEngine } from './replay.ts'

export type DataEngine =
  | {
      readonly kind: 'classic-level'
      readonly directory: string
      /** Defaults to uncompressed tables. */
      readonly compression?: TableCompression
      readonly writeBufferBytes?: number
      readonly tableBytes?: number
      /** Lowers `overlayBytes`. See `flushBytesFor`. */
      readonly flushBytes?: number
    }
  | {
      readonly kind: 'rocksdb'
      readonly directory: string
      /** Where the RocksDB binding is resolved from, if not from here. */
      readonly moduleDirectory?: string
    }
  | { readonly kind: 'memory'; readonly disk: MemoryDisk }

export interface DataStoreOptions {
  readonly engine: DataEngine
  /** The unflushed bytes above which `overFull` applies backpressure. */
  readonly overlayBytes: number
  /** The size of the record cache. Defaults to 16 MiB. */
  readonly cacheBytes?: number | undefined
  /** The shortest sorted run that the overlay keeps whole. The simulator lowers it, because it has few keys. */
  readonly runKeysMin?: number | undefined
  /** The simulator lowers these too. */
  readonly rangeCacheLimits?: RangeCacheLimits | undefined
  readonly clock: Clock
  readonly logger?: Logger | undefined
  /** Whether the store has ever written to its Raft log. If so, a missing engine means data loss. */
  readonly hasLog?: boolean
  /** Limits the table data that is verified before the store serves. */
  readonly startupCheckBytes?: number
  /** Set by a caller that holds the directory's lock. */
  readonly ownership?: Ownership | undefined
  /** Called once, when durability is lost. The process must stop acknowledging and end. */
  readonly onFatal: (error: DataStoreError) => void
}

export type EngineOptions = Pick<DataStoreOptions, 'engine' | 'clock' | 'logger' | 'startupCheckBytes' | 'ownership'>

const CACHE_BYTES_DEFAULT = 16 * 1024 * 1024
const STARTUP_CHECK_BYTES_DEFAULT = 64 * 1024 * 1024
/** A dozen tables of 64 MiB. This also covers merging level 0 with the base level. */
const ROCKS_OVERLAP_BYTES = 768 * 1024 * 1024
/** Determines the smallest step of a simulated compaction. */
const MEMORY_OVERLAP_BYTES = 1024 * 1024

/** The location of an engine. */
interface EngineLocation {
  readonly corruption: CorruptionRecord
  readonly scrubber: Scrubber
  readonly staging: Staging
  /** See `SpaceReclaimerOptions`. */
  readonly measureOverlap?: () => Promise<Overlap>
  readonly measureMerge?: (memtableBytes: number) => Promise<number>
  readonly shrinkMerge?: (() => Promise<boolean>) | undefined
  readonly measureExpansion?: MeasureExpansion | undefined
  /** Whether there is nothing to open yet. */
  readonly isEmpty: () => Promise<boolean>
  /** Opens the raw adapter, without checksums, for replay. */
  readonly open: () => Promise<KvStore>
  /** Returns the opened engine, if it is LevelDB. */
  readonly level?: () => LevelKvStore
  /** See `LossesOptions`. */
  readonly repairedKeys?: () => number
  /** Plans moving the engine's files to a quarantine directory. Nothing is deleted. */
  readonly planQuarantine: () => Promise<{ readonly where: string; readonly move: () => Promise<void> }>
  /** See `EngineFiles`. Absent in memory, where creation is atomic. */
  readonly discardInterruptedCreation?: () => Promise<void>
  readonly runnerOn: (kv: ChecksummedKvStore) => SnapshotRunner
}

/**
 * Rejects with STORE_LOCKED, UNSUPPORTED_VERSION, ENGINE_UNAVAILABLE, IO_ERROR or DISK_FULL, or with DAMAGED if even a
 * new engine is corrupt.
 */
export async function openDataStore(options: DataStoreOptions): Promise<DataStore> {
  const { clock } = options
  const pause = pauseOn(clock)
  const location = locationOf(options)
  if (options.hasLog === true && location.corruption.lostEngine === undefined && (await location.isEmpty()))
    location.corruption.loseEngine('the files of the data engine are gone')
  location.scrubber.setRate(SCRUB_BYTES_PER_SECOND_DEFAULT)
  const replayed = await openEngine(location, options.hasLog === false, pause)
  replayed.kv.ownership = options.ownership
  const { lostEngine, quarantined } = location.corruption
  const lost = lostEngine === undefined ? [] : [{ group: UNKNOWN_GROUP, reason: lostEngine }]
  const found = new Set(replayed.damaged.map(({ group }) => group))
  const known = [...quarantined].filter((group) => !found.has(group))
  return new OverlayDataStore({
    ...replayed,
    damaged: [...replayed.damaged, ...known.map((group) => ({ group, reason: DAMAGED_BEFORE })), ...lost],
    level: location.level?.(),
    repairedKeys: location.repairedKeys?.() ?? 0,
    scrubber: location.scrubber,
    corruption: location.corruption,
    staging: location.staging,
    measureOverlap: location.measureOverlap,
    measureMerge: location.measureMerge,
    shrinkMerge: location.shrinkMerge,
    measureExpansion: location.measureExpansion,
    runner: location.runnerOn(replayed.kv),
    overlayBytesMax: overlayLimit(options),
    cacheBytes: options.cacheBytes ?? CACHE_BYTES_DEFAULT,
    rangeCacheLimits: options.rangeCacheLimits,
    runKeysMin: options.runKeysMin,
    clock,
    pause,
    onFatal: options.onFatal,
  })
}

/** Opens the engine of a directory that has no log yet, without a data store. Rejects like `openDataStore`. */
export async function openChecksummedEngine(options: EngineOptions): Promise<KvStore> {
  const { kv } = await openEngine(locationOf(options), true, pauseOn(options.clock))
  kv.ownership = options.ownership
  return kv
}

function pauseOn(clock: Clock): Pause {
  return () =>
    new Promise((resolve) => {
      clock.soon(resolve)
    })
}

function overlayLimit({ engine, overlayBytes }: DataStoreOptions): number {
  return engine.kind === 'classic-level' ? Math.min(overlayBytes, engine.flushBytes ?? overlayBytes) : overlayBytes
}

/**
 * Opens the engine. If it is corrupt, scrubs it and retries. If that fails too, moves it aside and starts an empty one.
 */
async function openEngine(location: EngineLocation, neverHadLog: boolean, pause: Pause): Promise<ReplayedEngine> {
  const { corruption, scrubber, staging } = location
  for (const attempt of ['as it is', 'mended', 'empty'] as const) {
    let raw: KvStore | undefined
    try {
      if (neverHadLog) await location.discardInterruptedCreation?.()
      await scrubber.prepare()
      raw = await location.open()
      return await replayEngine(raw, staging, pause)
    } catch (error) {
      // Release the directory lock on any failure.
      await raw?.close()
      if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED' || attempt === 'empty') throw error
      if (attempt === 'as it is') {
        corruption.setSuspect(true)
        continue
      }
      const { where, move } = await location.planQuarantine()
      // Record the loss first. An unexplained empty engine would let replicas that have voted start afresh.
      corruption.loseEngine(`${error.message}; the files of the data engine were put aside and are in ${where}`)
      await move()
    }
  }
  throw new Error('unreachable: the last attempt returns or throws')
}

function locationOf(options: EngineOptions): EngineLocation {
  const { engine, clock, startupCheckBytes = STARTUP_CHECK_BYTES_DEFAULT } = options
  switch (engine.kind) {
    case 'classic-level':
      return levelLocation(engine, options)
    case 'rocksdb': {
      const directory = path.resolve(engine.directory, ENGINE_DIRECTORIES[engine.kind])
      const files = new EngineFiles(engine.directory, directory, options.ownership)
      const staging = new FileStaging(files.snapshots)
      let revocable: ((entry: string) => string) | undefined
      const open = async (at: string): Promise<KvStore> => {
        if (options.ownership !== undefined) revocable ??= await createRevocablePath(path.dirname(directory))
        return await openRocksKvStore(revocable?.(at) ?? at, engine.moduleDirectory)
      }
      return {
        corruption: files.corruption,
        measureOverlap: async () => () => ROCKS_OVERLAP_BYTES,
        staging,
        isEmpty: async () => !existsSync(path.join(directory, 'CURRENT')),
        planQuarantine: () => files.planQuarantine(),
        discardInterruptedCreation: () => files.discardInterruptedCreation(),
        ...withRecordScrubber(clock, () =>
          files.open(() => openSalvaged({ directory, files, open, startupCheckBytes, logger: options.logger })),
        ),
        runnerOn: (kv) => new InlineRunner(kv, staging, clock, new WorkerTasks(options.logger)),
      }
    }
    case 'memory': {
      const { disk } = engine
      const staging = new MemoryStaging(disk)
      const corruption = new CorruptionRecord(disk.corruption, (text) => {
        disk.corruption = text
      })
      return {
        corruption,
        staging,
        ...(disk.leavesGarbage && { measureOverlap: async () => () => MEMORY_OVERLAP_BYTES }),
        isEmpty: async () => disk.isEmpty,
        planQuarantine: async () => ({ where: 'memory', move: async () => disk.quarantine() }),
        ...withRecordScrubber(clock, async () => {
          if (disk.isUnreadable) throw new DataStoreError('DAMAGED', 'the memory disk cannot be read')
          recordHoles(disk, corruption)
          return new MemoryKvStore(disk)
        }),
        runnerOn: (kv) => new InlineRunner(kv, staging, clock),
      }
    }
  }
}

function levelLocation(engine: Extract<DataEngine, { kind: 'classic-level' }>, options: EngineOptions): EngineLocation {
  const { tableBytes = tableBytesFor(), writeBufferBytes = 2 * tableBytes } = engine
  // The check must cover the four tables of level 0, which the engine may compact as soon as it opens.
  const { clock, startupCheckBytes = Math.max(STARTUP_CHECK_BYTES_DEFAULT, 4 * writeBufferBytes) } = options
  const database: LevelOptions = {
    directory: path.resolve(engine.directory, ENGINE_DIRECTORIES[engine.kind]),
    // A cached copy of a block would outlive its excision, and could hide keys from the deletion of their replica.
    cacheBytes: 0,
    compression: engine.compression?.current ?? 'none',
    writeBufferBytes,
    tableBytes,
  }
  const files = new EngineFiles(engine.directory, database.directory, options.ownership)
  const { corruption } = files
  const scrubber = new TableScrubber({ directory: database.directory, corruption, clock, startupCheckBytes })
  const expansion = engine.compression?.expandsTables === true ? new TableExpansion(database.directory) : undefined
  let opened: LevelKvStore | undefined
  let reopener: Reopener | undefined
  let repairedKeys = 0
  const level = (): LevelKvStore => present(opened, 'the engine that was opened')
  const runnerOn = ({ allowsUnchecksummed }: ChecksummedKvStore): SnapshotRunner =>
    new WorkerRunner(
      level(),
      { level: database, allowsUnchecksummed },
      files.snapshots,
      new WorkerTasks(options.logger),
    )
  return {
    corruption,
    scrubber,
    staging: new FileStaging(files.snapshots),
    measureOverlap: async () => tableOverlap(await scrubber.listTables(), tableBytes, writeBufferBytes),
    measureMerge: async (memtableBytes) => memtableMergeBytes(await scrubber.listTables(), tableBytes, memtableBytes),
    // The sizes of tables that expand are no bound of their merge.
    shrinkMerge: expansion ? undefined : () => present(reopener, 'the reopener').shrinkMerge(),
    measureExpansion:
      expansion && (async (isWorthReading) => await expansion.measure(await scrubber.listTables(), isWorthReading)),
    isEmpty: async () => !(await hasEngine(database.directory)),
    open: () =>
      files.open(async () => {
        repairedKeys += await repairVersions(database.directory, options.logger)
        // The scrubber needs it later, when the package may have been replaced. It loads while the engine waits for the disk.
        const pinned = loadSnappy().catch(() => {})
        opened = await LevelKvStore.open(database, scrubber.verifier)
        await Promise.all([markChecked(database.directory), pinned])
        const { directory } = database
        await drainIfShort(opened, directory)
        const created = new Reopener({ directory, engine: opened, scrubber, ownership: options.ownership })
        reopener = created
        opened.repairWith((suspects) => created.repair(suspects))
        if (engine.compression !== undefined) engine.compression.onEnabled = () => created.enableCompression()
        return opened
      }),
    level,
    repairedKeys: () => repairedKeys,
    planQuarantine: () => files.planQuarantine(),
    discardInterruptedCreation: () => files.discardInterruptedCreation(),
    runnerOn,
  }
}

/** Records lost ranges, as the LevelDB scrubber does for missing tables. */
function recordHoles({ holes }: MemoryDisk, corruption: CorruptionRecord): void {
  const reason = 'a part of the memory disk is gone'
  if (holes.some(hasOwnKeys)) throw new DataStoreError('DAMAGED', reason)
  const ranges = holes.map(userPart).filter((range) => range !== undefined)
  if (ranges.length > 0) corruption.add(ranges.map((range) => ({ range, reason })))
  holes.length = 0
}

function withRecordScrubber(clock: Clock, open: () => Promise<KvStore>): Pick<EngineLocation, 'scrubber' | 'open'> {
  let opened: KvStore | undefined
  return {
    scrubber: new RecordScrubber(() => present(opened, 'the engine that was opened'), clock),
    open: async () => {
      opened = await open()
      return opened
    },
  }
}
