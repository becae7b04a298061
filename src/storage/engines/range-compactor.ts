/**
 * Compacts ranges that are mostly garbage. LevelDB reclaims space only where writes continue, so an emptied shard would
 * otherwise look too large to merge, or would even be split. Compactions run one at a time, because each occupies a
 * libuv thread that the log also needs (`UV_THREADPOOL_SIZE`).
 */
import type { Clock, Timer } from '../../base/index.ts'
import type { DataKey } from '../data-store.ts'
import type { EngineKey, EngineRange, KvStore } from '../kv-store.ts'
import { engineRange, topKey, WHOLE_ENGINE } from '../layout.ts'
import type { CompactionBudget } from './compaction-budget.ts'
import type { Walked } from './size-scanner.ts'

/**
 * Garbage may equal the live data plus this. Two mergeable shards (20 MiB each) then stay within the split size (96
 * MiB) by either measure.
 */
const GARBAGE_BYTES_MAX = 8 * 1024 * 1024
/** The oldest ranges are evicted beyond this count. */
const RANGES_MAX = 20_000
/** Less than the time in which a bulk load fills a memtable. */
const MARK_MS = 200

export class RangeCompactor {
  readonly #kv: KvStore
  readonly #clock: Clock
  readonly #onWriteFailed: (error: unknown) => Error
  readonly #budget: CompactionBudget
  /** By start key, the apparent garbage that the last compaction left. */
  readonly #left = new Map<DataKey, number>()
  /** The open snapshots, numbered in ascending order. */
  readonly #snapshots = new Set<number>()
  #lastSnapshot = 0
  /** For each range that waits to be compacted, the last snapshot that may still read its garbage. */
  readonly #waiting = new Map<EngineKey, number>()
  #running: Promise<void> | undefined
  #stopped = false
  #temporaryBytes = 0
  #mayHaveObsoleteTables = false
  /** The size of the live tables when obsolete ones were last deleted. */
  #settledBytes = 0

  constructor(kv: KvStore, clock: Clock, onWriteFailed: (error: unknown) => Error, budget: CompactionBudget) {
    this.#clock = clock
    this.#budget = budget
    this.#onWriteFailed = onWriteFailed
    this.#kv = kv
  }

  /** See `DataStore.compactingBytes`. */
  get temporaryBytes(): number {
    return this.#temporaryBytes
  }

  /** Ends the writes of a running compaction, because none may follow a failed one. */
  stop(): void {
    this.#stopped = true
  }

  get hasSnapshots(): boolean {
    return this.#snapshots.size > 0
  }

  /** Registers an engine snapshot. Returns the function to call when it has closed. */
  trackSnapshot(): () => void {
    const snapshot = ++this.#lastSnapshot
    this.#snapshots.add(snapshot)
    return () => {
      this.#snapshots.delete(snapshot)
      if (this.#snapshots.size === 0) this.#waiting.clear()
    }
  }

  /** Returns whether the range has enough garbage to be compacted, now or later. */
  isDue({ range, bytes, engineBytes }: Walked): boolean {
    return engineBytes > 2 * bytes + GARBAGE_BYTES_MAX && engineBytes - bytes > 2 * (this.#left.get(range.start) ?? 0)
  }

  /** Starts a compaction if one is due and need not wait. */
  consider(walked: Walked): Promise<void> | undefined {
    return this.isDue(walked)
      ? this.compact(engineRange(walked.range))?.then(() => this.#recordSize(walked))
      : undefined
  }

  /** Returns undefined while the disk has no room for the compaction, or until `isReady`. */
  compact(range: EngineRange): Promise<void> | undefined {
    return this.#budget.missingBytes(range) === 0 && this.isReady(range.start) ? this.compactNext(range) : undefined
  }

  /** False while a compaction runs, or while a snapshot that was open at the first attempt would retain the garbage. */
  isReady(start: EngineKey): boolean {
    if (this.#running !== undefined) return false
    const [oldest = Number.POSITIVE_INFINITY] = this.#snapshots
    const lastReader = this.#waiting.get(start) ?? this.#lastSnapshot
    if (oldest <= lastReader) {
      this.#waiting.set(start, lastReader)
      return false
    }
    this.#waiting.delete(start)
    return true
  }

  /** Waits only for the running compaction. */
  async compactNext(range: EngineRange): Promise<void> {
    while (this.#running !== undefined) await Promise.allSettled([this.#running])
    this.#temporaryBytes = this.#budget.outputBytes(range)
    this.#running = this.#compact(range).finally(() => {
      this.#running = undefined
      this.#temporaryBytes = 0
      this.#mayHaveObsoleteTables = true
    })
    await this.#running
  }

  /**
   * LevelDB deletes the tables that were being read during their compaction only when it next writes a table. Near the
   * reserve, that matters also after its own compactions, which show as a change of its size.
   */
  async deleteObsoleteTables(): Promise<void> {
    if (this.#running !== undefined || !this.#budget.canFlushMemtable) return
    if (!this.#mayHaveObsoleteTables) {
      if (this.#budget.spareBytes >= 0) return
      if ((await this.#kv.approximateBytes(WHOLE_ENGINE)) === this.#settledBytes) return
    }
    this.#mayHaveObsoleteTables = false
    await this.#kv.settle()
    this.#settledBytes = await this.#kv.approximateBytes(WHOLE_ENGINE)
  }

  /**
   * The engines move a table that overlaps no other to the last level without rewriting it, tombstones included.
   * Deleting an unused key at each end creates a newer table, which must be merged with it.
   */
  async #compact({ start, end }: EngineRange): Promise<void> {
    if (!this.#stopped) await this.#kv.settle()
    if (this.#stopped) return
    await this.#delete([start, end].map(unusedKeyBefore))
    await this.#markUntil(this.#kv.compact({ start: unusedKeyBefore(start), end }))
  }

  /**
   * LevelDB repeats the level-0 step of a manual compaction until no level-0 table reaches the previous step's last key,
   * and other compactions rarely get a turn. Steady writes with TTLs or ascending keys would keep it repeating, and each
   * step rewrites all earlier ones. Deleting ever lower keys above all records makes each new table end before the last.
   */
  async #markUntil(compaction: Promise<void>): Promise<void> {
    const ended = Promise.allSettled([compaction]).then(() => true)
    for (let rank = 0; ; rank++) {
      let timer: Timer | undefined
      const due = new Promise<boolean>((resolve) => {
        timer = this.#clock.after(MARK_MS, () => resolve(false))
      })
      const hasEnded = await Promise.race([ended, due])
      timer?.cancel()
      if (hasEnded || this.#stopped) return await compaction
      await this.#delete([topKey(rank)]).catch((error: unknown) => ended.then(() => Promise.reject(error)))
    }
  }

  async #delete(keys: readonly EngineKey[]): Promise<void> {
    const batch = this.#kv.batch()
    for (const key of keys) batch.delete(key)
    await batch.write().catch((error: unknown) => {
      throw this.#onWriteFailed(error)
    })
  }

  async #recordSize({ range, bytes }: Walked): Promise<void> {
    const rows = engineRange(range)
    this.#left.delete(range.start)
    this.#left.set(range.start, (await this.#kv.approximateBytes(rows)) - bytes)
    if (this.#left.size <= RANGES_MAX) return
    for (const oldest of this.#left.keys()) {
      this.#left.delete(oldest)
      break
    }
  }
}

/** Returns a key just below `key`. No record has it, because its last character is outside latin-1. */
function unusedKeyBefore(key: EngineKey): EngineKey {
  let last = key.length - 1
  while (key.charCodeAt(last) === 0) last--
  return `${key.slice(0, last)}${String.fromCharCode(key.charCodeAt(last) - 1)}\u0100`
}
