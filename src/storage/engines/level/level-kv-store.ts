/**
 * The `KvStore` adapter for LevelDB. It uses `multithreading`, so that worker threads share the native handle.
 *
 * `classic-level` bundles LevelDB 1.20. While a snapshot is registered, its compactions keep several versions of a key,
 * and can end a table between two of them. A later compaction can move the newer version of such a *split key* below
 * the older. A get then returns the older one, and if the newer one is a tombstone, a compaction can drop it. RocksDB
 * splits keys too, but always compacts the tables that share one together.
 *
 * Invariant: no compaction starts while a registered snapshot is older than a write in its input. Each compaction then
 * writes one version of each key. Each kind of reader keeps the invariant in its own way:
 * - An iterator releases its snapshot as soon as it is created, and holds its own tables and memtables
 *   (`level-reads.ts`).
 * - A get, or a bounded series of gets, keeps its snapshot, and the write gate waits for it (`write-gate.ts`).
 * - A pinned view, a backup or a Raft snapshot reads the live engine and the undo log (`undo/undo-log.ts`).
 *
 * Life cycle of a batch: it waits for the throttle, takes its turn at the write gate, waits for the verifier, saves the pre-images that open
 * snapshots need, and is written and synced.
 *
 * Failure cases:
 * - If a compaction splits a key despite the invariant, or an earlier release has, `version-repair.ts` applies.
 * - After a compaction has met a block that it cannot decode, LevelDB rejects every write until `reopener.ts` repairs
 *   it.
 * - LevelDB can silently skip or copy corrupt data, which `read-verifier.ts` and `table-scrubber.ts` detect.
 * - LevelDB needs free space to open, which `startup-room.ts` makes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { assert, isError, present } from '../../../base/index.ts'
import { DataStoreError, type ViewHolder } from '../../data-store.ts'
import { tableBytesFor } from '../../disk/file-sizes.ts'
import { removeOwnFiles } from '../../files/index.ts'
import { readAll } from '../../kv-reads.ts'
import type {
  BriefSnapshot,
  EngineBatch,
  EngineIterator,
  EngineKey,
  EngineRange,
  EngineSnapshot,
  IterateOptions,
  KvStore,
} from '../../kv-store.ts'
import { engineError } from '../engine-error.ts'
import { SerialQueues } from '../serial-queues.ts'
import type { Compression } from '../table-compression.ts'
import { COMPRESSED_BLOCK_BYTES } from './block.ts'
import {
  hasBacklog,
  level0Tables,
  pendingCompactionBytes,
  topLevelBytes,
  transientTableBytes,
} from './compaction-space.ts'
import { type Coordinator, LocalCoordinator } from './coordinator.ts'
import { type BatchHooks, type BatchOwner, LevelBatch, openBatch } from './level-batch.ts'
import { type Level, LevelHandle } from './level-handle.ts'
import { LevelReads, survivingKeys } from './level-reads.ts'
import { loadClassicLevel } from './load-binding.ts'
import type { ReadVerifier } from './read-verifier.ts'
import { UNDO_FILE_LAYOUT } from './undo/undo-file.ts'
import { UndoLog } from './undo/undo-log.ts'
import { undoSnapshot } from './undo/undo-snapshot.ts'
import { LinkServer, RemoteCoordinator, type WorkerLink } from './worker-link.ts'
import { logBytes, logNumbers } from './write-ahead-log.ts'
import { WriteThrottle } from './write-throttle.ts'

/**
 * LevelDB writes each block with its own system call, which also wakes the scrubber's directory watcher. Compared with
 * the default of 4 KiB, 32 KiB saves a third of the engine's CPU time for writes. Compressed blocks are smaller, because
 * a get decompresses a whole one.
 */
const TABLE_OPTIONS = {
  none: { compression: false, blockSize: 32 * 1024 },
  snappy: { compression: true, blockSize: COMPRESSED_BLOCK_BYTES },
}
/**
 * Keeps the tables of 40 GB open; the default covers 8 GB. A read from an unopened table takes 400 us instead of 33 us.
 * An open table holds its index on the native heap, with a key per block. With Snappy and data that shrinks to a quarter,
 * that is 120 KB for keys of 16 bytes, 280 KB for 64 and 700 KB for 200, which the manual's sizing rules include. LevelDB
 * limits its own file descriptors to a fifth of the process limit.
 */
const OPEN_TABLES_MAX = 5_000
/** Several installations write at once, and must leave room in level 0 for the flushes that requests wait for. */
const BACKGROUND_FACTOR = 8
/** The write throttle and the indexes of the undo log do not grow with a memtable beyond this size. */
const BASE_MEMTABLE_BYTES = 16 * 1024 * 1024
/** Short records take up to this multiple of their logged size in the memtable. */
const MEMTABLE_OVERHEAD = 4

/** An undo file's index has a few dozen bytes per key. */
const UNDO_INDEX = { cacheBytes: 1024 * 1024, tableBytes: 1024 * 1024, isTemporary: true }

export interface LevelOptions {
  readonly directory: string
  /** LevelDB's cache of uncompressed blocks. */
  readonly cacheBytes: number
  /** The memtable size; up to two may exist. Larger values reduce compactions. */
  readonly writeBufferBytes: number
  readonly tableBytes?: number
  /** Applies to new tables. Defaults to `none`. */
  readonly compression?: Compression
  /** Required in a worker, whose writes also yield to the others while compaction is behind. */
  readonly link?: WorkerLink
  /** Whether writes skip the sync, because no later process reads the database. */
  readonly isTemporary?: boolean
}

/** Each occupies a thread of the pool until a running compaction ends. Evenly loaded shards often split together. */
const URGENT_SETTLEMENTS_MAX = 2

const SYNCED = { sync: true }
/** A range that never contains keys. */
const NO_KEYS = { start: '\x00', end: '\x00\x00' }

export class LevelKvStore implements KvStore {
  /** The compression of new tables from the next `reopen` on. */
  compression: Compression
  readonly tableBytes: number
  readonly #handle: LevelHandle
  readonly #level: Level
  readonly #verifier: ReadVerifier | undefined
  readonly #coordinator: LocalCoordinator | RemoteCoordinator
  readonly #reads: LevelReads
  readonly #writeBufferBytes: number
  readonly #batchOwner: BatchOwner
  readonly #settlements = new SerialQueues(URGENT_SETTLEMENTS_MAX)
  /** An empty batch for the next caller. */
  #spare: BatchHooks | undefined
  #hasFailedWrite = false

  private constructor(handle: LevelHandle, options: LevelOptions, remote?: RemoteCoordinator, verifier?: ReadVerifier) {
    const { level } = handle
    const { writeBufferBytes, isTemporary, compression = 'none' } = options
    this.compression = compression
    this.#verifier = verifier
    this.#handle = handle
    this.#level = level
    this.tableBytes = options.tableBytes ?? tableBytesFor()
    this.#writeBufferBytes = writeBufferBytes
    const countTables = (): number => (handle.isOpen ? level0Tables(level) : 0)
    // The time to drain level 0 follows its bytes, so a large memtable must not shorten the delay per byte.
    const unitBytes = Math.min(writeBufferBytes, BASE_MEMTABLE_BYTES)
    const throttle = new WriteThrottle(countTables, unitBytes / (remote === undefined ? 1 : BACKGROUND_FACTOR))
    this.#coordinator = remote ?? new LocalCoordinator(this.#createUndoLog(options), verifier)
    this.#reads = new LevelReads(handle, this.#coordinator)
    this.#batchOwner = {
      write: async (batch, keys, bytes) => {
        await throttle.admit(bytes)
        await this.#coordinator.write(keys, () => this.#write(() => batch._write({ sync: isTemporary !== true })))
      },
      release: (batch) => this.#reuse(batch),
    }
  }

  #createUndoLog(options: LevelOptions): UndoLog {
    const writeBufferBytes = Math.min(options.writeBufferBytes, BASE_MEMTABLE_BYTES) / 2
    return new UndoLog({
      directory: undoDirectory(options),
      engine: this,
      compression: () => this.compression,
      compactionBytes: () => (this.#handle.isOpen ? topLevelBytes(this.#level) : 0) + 2 * options.writeBufferBytes,
      compactedBytes: () => this.#handle.use(() => transientTableBytes(this.#level)),
      openIndex: (directory) =>
        LevelKvStore.open(
          { ...UNDO_INDEX, directory, writeBufferBytes, compression: this.compression },
          this.#verifier?.forTemporary(directory),
        ),
    })
  }

  /** Creates the directory where needed. Rejects with STORE_LOCKED when another process has it open. */
  static async open(options: LevelOptions, verifier?: ReadVerifier): Promise<LevelKvStore> {
    const Database = await loadClassicLevel()
    const open = async (): Promise<LevelHandle> => {
      const handle = new LevelHandle(
        new Database(options.directory, {
          keyEncoding: 'utf8',
          valueEncoding: 'buffer',
          multithreading: true,
          // A worker that created the database would delete the tables of one that has lost its CURRENT file.
          createIfMissing: options.link === undefined,
          // Sharing ignores this. It keeps a worker that has loaded a second copy of the addon from opening the files too.
          errorIfExists: options.link !== undefined,
          cacheSize: options.cacheBytes,
          writeBufferSize: options.writeBufferBytes,
          maxFileSize: options.tableBytes ?? tableBytesFor(),
          maxOpenFiles: OPEN_TABLES_MAX,
          ...TABLE_OPTIONS[options.compression ?? 'none'],
        }),
      )
      await handle.open()
      return handle
    }
    if (options.link !== undefined) {
      const remote = new RemoteCoordinator(options.link)
      return new LevelKvStore(await remote.attach(open), options, remote)
    }
    // Before the engine opens, which needs free space.
    await removeOwnFiles(undoDirectory(options), { folders: [/^\d+$/, UNDO_FILE_LAYOUT] })
    if (verifier === undefined) return new LevelKvStore(await open(), options)
    let handle: LevelHandle | undefined
    try {
      await verifier.follow(async () => {
        handle = await open()
      })
    } catch (error) {
      await handle?.level.close()
      await verifier.close()
      throw error
    }
    return new LevelKvStore(present(handle, 'the handle that was opened'), options, undefined, verifier)
  }

  /** LevelDB rejects a write with this code before logging it. After any other error, the outcome is unknown. */
  async #write(write: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        return await this.#handle.use(write)
      } catch (error) {
        const isRejected = isError(error) && 'code' in error && error.code === 'LEVEL_CORRUPTION'
        this.#hasFailedWrite = true
        if (!isRejected || !(await this.#coordinator.repair([]))) throw error
        this.#hasFailedWrite = false
      }
    }
  }

  /** Runs `run` with every other writer excluded. */
  exclusively(run: () => Promise<void>): Promise<void> {
    return this.#coordinator.write([], run)
  }

  /**
   * Repeats `run` after excising a block in `suspects` that it could not decode. A failed write is final. See
   * `Coordinator.repair`.
   */
  async pastCorruption<Result>(suspects: readonly EngineRange[], run: () => Promise<Result>): Promise<Result> {
    for (;;) {
      const { suspensions } = this.#handle
      try {
        return await run()
      } catch (error) {
        if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED' || this.#hasFailedWrite) throw error
        let isRepaired = false
        await this.exclusively(async () => {
          // Another user of the engine may have met the same block first.
          isRepaired = this.#handle.suspensions > suspensions || (await this.#coordinator.repair(suspects))
        })
        if (!isRepaired) throw error
      }
    }
  }

  /** Sets the implementation of `Coordinator.repair`. */
  repairWith(repair: Coordinator['repair']): void {
    this.#local.repair = repair
  }

  /**
   * Closes the database in all threads, and runs `steps`, which must call `open`. Every other writer must be excluded.
   * It rejects with DAMAGED if the keys in `markers` differ afterwards, which means that writes were lost. After a
   * failure, all later calls reject. `beforeUse` runs on the open database while its users still wait.
   */
  async reopen(
    markers: EngineRange,
    steps: (open: () => Promise<void>) => Promise<void>,
    beforeUse?: () => Promise<void>,
  ): Promise<void> {
    const workers = [...this.#local.workerHandles]
    try {
      const before = await survivingKeys(this.#level, markers)
      await Promise.all(workers.map((worker) => worker.suspend()))
      await this.#handle.suspend()
      await steps(() => this.#handle.openAgain(TABLE_OPTIONS[this.compression]))
      await beforeUse?.()
      // LevelDB silently skips a corrupt or missing part of its log.
      if (!isDeepStrictEqual(before, await survivingKeys(this.#level, markers)))
        throw new DataStoreError('DAMAGED', "the engine's log has lost writes")
      this.#handle.admitUsers()
    } catch (error) {
      for (const handle of [this.#handle, ...workers]) handle.abandon()
      throw engineError(error, 'reopen the database')
    }
    await Promise.all(workers.map((worker) => worker.resume()))
  }

  get reopenings(): number {
    return this.#handle.suspensions
  }

  /** Returns the link for one worker task. Close it when the task has ended. */
  serveWorker(): LinkServer {
    return new LinkServer(this.#local)
  }

  get undoLog(): UndoLog {
    return this.#local.undoLog
  }

  get #local(): LocalCoordinator {
    assert(this.#coordinator instanceof LocalCoordinator, 'the handle belongs to the main thread')
    return this.#coordinator
  }

  getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
    return this.#reads.getMany(keys, this.#verifier?.begin())
  }

  iterate(range: EngineRange, options: IterateOptions): EngineIterator {
    return this.#reads.iterate(range, options, this.#verifier?.begin())
  }

  briefSnapshot(): BriefSnapshot {
    return this.#reads.briefSnapshot(this.#verifier?.begin())
  }

  snapshot(ranges: readonly EngineRange[], holder?: ViewHolder): EngineSnapshot {
    const check = this.#verifier?.begin()
    return undoSnapshot(
      {
        getMany: (keys) => this.#reads.getMany(keys, check),
        iterate: (range, options) => this.#reads.iterate(range, { ...options, keysOnly: false }, check),
      },
      this.#coordinator.retain(ranges, holder),
    )
  }

  batch(): EngineBatch {
    const native = this.#spare ?? openBatch(this.#level)
    this.#spare = undefined
    return new LevelBatch(native, this.#batchOwner)
  }

  /**
   * Writes a key's newest version again, with every other writer excluded. It is read with an iterator, which merges by
   * sequence number and is therefore right even if the versions are misplaced. `onWriteFailed` maps a write error.
   */
  rewrite(key: EngineKey, onWriteFailed: (error: unknown) => Error): Promise<void> {
    return this.exclusively(async () => {
      const [entry] = await readAll(this, { start: key, end: `${key}\0` })
      const write = (): Promise<void> =>
        entry === undefined ? this.#level.del(key, SYNCED) : this.#level.put(key, entry[1], SYNCED)
      await this.#write(write).catch((error: unknown) => Promise.reject(onWriteFailed(error)))
    })
  }

  /**
   * Reuses a cleared batch, which keeps its buffer. Growing a new one to megabytes blocks the loop for milliseconds.
   */
  async #reuse(batch: BatchHooks): Promise<void> {
    if (this.#spare !== undefined) {
      await batch.close()
      return
    }
    batch._clear()
    this.#spare = batch
  }

  async approximateBytes(range: EngineRange): Promise<number> {
    try {
      return await this.#handle.use(() => this.#level.approximateSize(range.start, range.end))
    } catch (error) {
      throw engineError(error, 'estimate a size')
    }
  }

  /** Whether level 0 or 1 awaits a compaction. */
  get hasBacklog(): boolean {
    return this.#handle.isOpen && hasBacklog(this.#level)
  }

  /** See `SpaceReclamation.pendingCompactionBytes`. */
  pendingCompactionBytes(unflushedBytes: number, availableBytes: number): Promise<number> {
    const measure = () => pendingCompactionBytes(this.#level, this.#writeBufferBytes, unflushedBytes, availableBytes)
    // The next write reports an engine that has failed.
    return this.#handle.use(measure).catch(() => 0)
  }

  /** The most that `settle` writes, before any compaction that it starts. */
  memtableBytes(): Promise<number> {
    return logBytes(this.#level.location).catch((error: unknown) => Promise.reject(engineError(error, 'list the logs')))
  }

  /** Whether the memtable may be full after `unflushedBytes` more. The next write, however small, then makes it a table. */
  async mayFillMemtable(unflushedBytes: number): Promise<boolean> {
    return MEMTABLE_OVERHEAD * ((await this.memtableBytes()) + unflushedBytes) >= this.#writeBufferBytes
  }

  compact(range: EngineRange): Promise<void> {
    return this.#compact(range, 'compact a range')
  }

  /** Flushes the memtable. LevelDB does that before any compaction, even of an empty range. */
  settle(urgency?: 'urgent'): Promise<void> {
    return urgency === undefined ? this.#compact(NO_KEYS, 'write a table') : this.#settleUrgently()
  }

  async #compact(range: EngineRange, action: string): Promise<void> {
    try {
      await this.#verifier?.expectCompaction(range)
      await (await this.#startCompaction(range)).ended
      // The links of the inputs keep their space in use.
      await this.#verifier?.inputsChecked()
    } catch (error) {
      throw engineError(error, action)
    }
  }

  /**
   * LevelDB interrupts a running compaction to write the memtable, but the request then waits for it, which can take many
   * seconds. This returns as soon as the memtable's log is gone.
   */
  #settleUrgently(): Promise<void> {
    return new Promise((resolve, reject) => {
      const request = async (): Promise<void> => {
        const { ended, rotatedLog } = await this.#startCompaction(NO_KEYS)
        await this.#pollLogs(ended, ([oldest = 0]) => oldest > rotatedLog)
        resolve()
        await ended
      }
      this.#settlements.run(request).catch((error: unknown) => reject(engineError(error, 'write a table')))
    })
  }

  /** Holds the write gate until the compaction has rotated the memtable, which shows as a new write-ahead log. */
  async #startCompaction({ start, end }: EngineRange): Promise<{ ended: Promise<void>; rotatedLog: number }> {
    const compaction = { ended: Promise.resolve(), rotatedLog: 0 }
    await this.#coordinator.write([], async () => {
      compaction.rotatedLog = (await logNumbers(this.#level.location)).at(-1) ?? 0
      compaction.ended = this.#handle.use(() => this.#level.compactRange(start, end))
      await this.#pollLogs(compaction.ended, (logs) => (logs.at(-1) ?? 0) > compaction.rotatedLog)
    })
    return compaction
  }

  /** Resolves when the numbers of the write-ahead logs satisfy `isDone`, or with the compaction. */
  async #pollLogs(compaction: Promise<void>, isDone: (logs: readonly number[]) => boolean): Promise<void> {
    const ended = compaction.then(() => true)
    for (let delayMs = 1; !(await Promise.race([ended, sleep(delayMs, false)])); delayMs++)
      if (isDone(await logNumbers(this.#level.location))) return
  }

  async close(): Promise<void> {
    const coordinator = this.#coordinator
    if (coordinator instanceof LocalCoordinator) {
      await coordinator.close()
      await this.#reads.close().finally(() => this.#verifier?.close())
      return
    }
    // The main thread takes a closed link to mean that the handle is closed.
    await coordinator.detach(() => this.#reads.close()).finally(() => coordinator.close())
  }
}

function undoDirectory({ directory }: LevelOptions): string {
  return `${directory}.undo`
}
