/**
 * The `KvStore` adapter for LevelDB. It uses `multithreading`, so that worker threads share the native handle.
 *
 * Keys are passed as strings and values as Buffers. Batches use abstract-level's implementation hooks (`_put`, `_del`,
 * `_write`), because the public methods build and validate options per record: 4.3 us instead of 0.3 us per put. The
 * conformance suite covers this path.
 */

import type { AbstractSnapshot } from 'abstract-level'
import type { ClassicLevel, Iterator } from 'classic-level'
import { extended } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import { tableBytesFor } from '../../directory/file-sizes.ts'
import type {
  EngineBatch,
  EngineEntry,
  EngineIterator,
  EngineKey,
  EngineRange,
  EngineSnapshot,
  IterateOptions,
  KvStore,
} from '../../kv-store.ts'
import { engineError } from '../engine-error.ts'
import { ScanPosition } from '../scan-position.ts'
import { loadClassicLevel } from './load-binding.ts'
import type { ReadCheck, ReadVerifier } from './read-verifier.ts'
import { WriteThrottle } from './write-throttle.ts'

/**
 * LevelDB writes each block with its own system call, which also wakes the scrubber's directory watcher. Compared with
 * the default of 4 KiB, this saves a third of the engine's CPU time for writes.
 */
const BLOCK_BYTES = 32 * 1024
/**
 * Keeps the tables of 40 GB open; the default covers 8 GB. A read from an unopened table takes 400 us instead of 33 us.
 * Each open table holds up to 100 KB of index. LevelDB limits its own file descriptors to a fifth of the process limit.
 */
const OPEN_TABLES_MAX = 5_000
/** The memory that a memtable needs for each entry, besides its key and value. */
const ENTRY_BYTES = 32
/** Several installations write at once, and must leave room in level 0 for the flushes that requests wait for. */
const BACKGROUND_FACTOR = 8

type Level = ClassicLevel<string, Uint8Array>

export interface LevelOptions {
  readonly directory: string
  /** LevelDB's cache of uncompressed blocks. */
  readonly cacheBytes: number
  /** The memtable size; up to two may exist. Larger values reduce compactions. */
  readonly writeBufferBytes: number
  readonly tableBytes?: number
  /** Whether this handle's writes yield to the others while compaction is behind. */
  readonly isBackground?: boolean
}

/** A range that never contains keys. */
const NO_KEYS = { start: '\x00', end: '\x00\x00' }

export class LevelKvStore implements KvStore {
  readonly #level: Level
  readonly #verifier: ReadVerifier | undefined
  readonly #throttle: WriteThrottle
  /** An empty batch for the next caller; LevelDB closes it with the database. */
  #spare: BatchHooks | undefined
  readonly getSync: (key: EngineKey) => Uint8Array | undefined

  private constructor(level: Level, options: LevelOptions, verifier: ReadVerifier | undefined) {
    this.#verifier = verifier
    this.#level = level
    const countTables = (): number => Number(level.getProperty('leveldb.num-files-at-level0'))
    this.#throttle = new WriteThrottle(
      countTables,
      options.writeBufferBytes / (options.isBackground === true ? BACKGROUND_FACTOR : 1),
    )
    this.getSync = (key) => level.getSync(key)
  }

  /** Creates the directory where needed. Rejects with STORE_LOCKED when another process has it open. */
  static async open(options: LevelOptions, verifier?: ReadVerifier): Promise<LevelKvStore> {
    const Database = await loadClassicLevel()
    const level: Level = new Database(options.directory, {
      keyEncoding: 'utf8',
      valueEncoding: 'buffer',
      multithreading: true,
      cacheSize: options.cacheBytes,
      writeBufferSize: options.writeBufferBytes,
      blockSize: BLOCK_BYTES,
      maxFileSize: options.tableBytes ?? tableBytesFor(),
      maxOpenFiles: OPEN_TABLES_MAX,
      // Uncompressed tables save CPU and make size estimates reflect the data. Snapshots are compressed separately.
      compression: false,
    })
    try {
      await level.open()
    } catch (error) {
      // Lock, corruption and I/O errors arrive wrapped in an open error.
      throw engineError(error instanceof Error && error.cause !== undefined ? error.cause : error, 'open the database')
    }
    return new LevelKvStore(level, options, verifier)
  }

  getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
    return verified(this.#level.getMany(keys as EngineKey[]), keys, this.#verifier?.begin())
  }

  iterate(range: EngineRange, options: IterateOptions): EngineIterator {
    return new LevelIterator(this.#level, range, options, this.#verifier?.begin())
  }

  snapshot(): EngineSnapshot {
    return new LevelSnapshot(this.#level, this.#verifier?.begin())
  }

  batch(): EngineBatch {
    const native = this.#spare ?? openBatch(this.#level)
    this.#spare = undefined
    return new LevelBatch(native, this.#throttle, (used) => this.#reuse(used))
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
      return await this.#level.approximateSize(range.start, range.end)
    } catch (error) {
      throw engineError(error, 'estimate a size')
    }
  }

  async compact(range: EngineRange): Promise<void> {
    try {
      await this.#level.compactRange(range.start, range.end)
    } catch (error) {
      throw engineError(error, 'compact a range')
    }
  }

  /** Flushes the memtable. LevelDB does that before any compaction, even of an empty range. */
  async settle(): Promise<void> {
    try {
      await this.#level.compactRange(NO_KEYS.start, NO_KEYS.end)
    } catch (error) {
      throw engineError(error, 'write a table')
    }
  }

  async close(): Promise<void> {
    await this.#level.close()
  }
}

async function verified<T>(read: Promise<T>, keys: readonly EngineKey[], check: ReadCheck | undefined): Promise<T> {
  try {
    const values = await read
    if (check !== undefined) await check(keys.map((key) => ({ start: key, end: `${key}\0` })))
    return values
  } catch (error) {
    throw engineError(error, 'read')
  }
}

interface IteratorHooks {
  _nextv(itemsMax: number): Promise<unknown>
}

class LevelIterator implements EngineIterator {
  readonly #iterator: Iterator<Level, string, Uint8Array>
  readonly #stop = new AbortController()
  readonly #position: ScanPosition
  readonly #check: ReadCheck | undefined

  constructor(
    level: Level,
    range: EngineRange,
    options: IterateOptions,
    check: ReadCheck | undefined,
    snapshot?: AbstractSnapshot,
  ) {
    this.#position = new ScanPosition(range, options.reverse)
    this.#check = check
    // Without an explicit snapshot, the iterator takes one synchronously.
    this.#iterator = level.iterator<string, Uint8Array>({
      gte: range.start,
      lt: range.end,
      reverse: options.reverse,
      values: !options.keysOnly,
      highWaterMarkBytes: options.pageBytes,
      snapshot,
      signal: this.#stop.signal,
    })
  }

  async next(itemsMax: number): Promise<EngineEntry[]> {
    const page = await this.#read(itemsMax)
    if (this.#check !== undefined) await this.#check([this.#position.advance(page)])
    return page
  }

  async #read(itemsMax: number): Promise<EngineEntry[]> {
    try {
      return await this.#iterator.nextv(itemsMax)
    } catch (error) {
      throw engineError(error, 'iterate')
    }
  }

  /**
   * LevelDB skips unreadable blocks, and the binding reports them only when an iterator ends. Seeking to the end would
   * walk over all tombstones at the end of the engine. An aborted iterator ends in place, but only the hook reads it.
   */
  async verify(): Promise<void> {
    // Without a reason, `abort` captures a stack trace.
    this.#stop.abort('verify')
    try {
      await (this.#iterator as unknown as IteratorHooks)._nextv(1)
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === 'LEVEL_ABORTED'))
        throw engineError(error, 'iterate')
    }
  }

  async close(): Promise<void> {
    await this.#iterator.close()
  }
}

class LevelSnapshot implements EngineSnapshot {
  readonly #level: Level
  readonly #snapshot: AbstractSnapshot
  readonly #check: ReadCheck | undefined

  constructor(level: Level, check: ReadCheck | undefined) {
    this.#check = check
    this.#level = level
    this.#snapshot = level.snapshot()
  }

  getMany(keys: readonly EngineKey[]): Promise<(Uint8Array | undefined)[]> {
    return verified(this.#level.getMany(keys as EngineKey[], { snapshot: this.#snapshot }), keys, this.#check)
  }

  iterate(range: EngineRange, options: Omit<IterateOptions, 'keysOnly'>): EngineIterator {
    return new LevelIterator(this.#level, range, extended(options, { keysOnly: false }), this.#check, this.#snapshot)
  }

  async close(): Promise<void> {
    await this.#snapshot.close()
  }
}

/** The hooks of abstract-level's chained batch that its type declarations leave out. */
interface BatchHooks {
  _put(key: string, value: Uint8Array): void
  _del(key: string): void
  _clear(): void
  _write(options: { sync: boolean }): Promise<void>
  close(): Promise<void>
}

class LevelBatch implements EngineBatch {
  readonly #batch: BatchHooks
  readonly #done: (batch: BatchHooks) => Promise<void>
  readonly #throttle: WriteThrottle
  #bytes = 0

  constructor(batch: BatchHooks, throttle: WriteThrottle, done: (batch: BatchHooks) => Promise<void>) {
    this.#batch = batch
    this.#throttle = throttle
    this.#done = done
  }

  put(key: EngineKey, value: Uint8Array): void {
    this.#batch._put(key, value)
    this.#bytes += ENTRY_BYTES + key.length + value.length
  }

  delete(key: EngineKey): void {
    this.#batch._del(key)
    this.#bytes += ENTRY_BYTES + key.length
  }

  async write(): Promise<void> {
    try {
      await this.#throttle.admit(this.#bytes)
      await this.#batch._write({ sync: true })
    } catch (error) {
      throw engineError(error, 'write')
    } finally {
      await this.#done(this.#batch)
    }
  }

  async discard(): Promise<void> {
    await this.#done(this.#batch)
  }
}

function openBatch(level: Level): BatchHooks {
  const batch: unknown = level.batch()
  if (!hasHooks(batch)) {
    throw new DataStoreError('ENGINE_UNAVAILABLE', 'this classic-level lacks the batch hooks; install version 3')
  }
  return batch
}

function hasHooks(batch: unknown): batch is BatchHooks {
  return (
    typeof batch === 'object' &&
    batch !== null &&
    ['_put', '_del', '_clear', '_write', 'close'].every((hook) => typeof Reflect.get(batch, hook) === 'function')
  )
}
