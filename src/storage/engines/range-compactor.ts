/**
 * Compacts ranges that are mostly garbage. LevelDB reclaims space only where writes continue, so an emptied shard would
 * otherwise look too large to merge, or would even be split. Compactions run one at a time, because each occupies a
 * libuv thread that the log also needs (`UV_THREADPOOL_SIZE`).
 */
import type { DataKey } from '../data-store.ts'
import type { KvStore } from '../kv-store.ts'
import { engineRange } from '../layout.ts'
import type { Walked } from './size-survey.ts'

/**
 * Garbage may equal the live data plus this. Two mergeable shards (20 MiB each) then stay within the split size (96
 * MiB) by either measure.
 */
const GARBAGE_BYTES_MAX = 8 * 1024 * 1024
/** With this much excess garbage, a size scan continues even in an unchanged range. */
const SUSPICIOUS_BYTES = 1024 * 1024
/** The oldest ranges are evicted beyond this count. */
const RANGES_MAX = 20_000

export class RangeCompactor {
  readonly #kv: KvStore
  /**
   * By start key, the size after the last compaction. A Raft snapshot in progress, for example, may have retained
   * garbage.
   */
  readonly #left = new Map<DataKey, number>()
  /** The open snapshots, numbered in ascending order. */
  readonly #snapshots = new Set<number>()
  #lastSnapshot = 0
  /** For each range that waits to be compacted, the last snapshot that may still read its garbage. */
  readonly #waiting = new Map<DataKey, number>()
  #isRunning = false

  constructor(kv: KvStore) {
    this.#kv = kv
  }

  /** Whether the scanned part has enough garbage to justify scanning the rest. */
  isSuspicious({ bytes, engineBytes }: Walked): boolean {
    return engineBytes > 2 * bytes + SUSPICIOUS_BYTES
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
    return engineBytes > 2 * bytes + GARBAGE_BYTES_MAX && engineBytes > 2 * (this.#left.get(range.start) ?? 0)
  }

  /**
   * Starts a compaction if one is due and none is running. It waits for the snapshots that were open when the garbage
   * was found: compacting earlier would move the garbage to LevelDB's last level, which is not compacted again.
   */
  consider(walked: Walked): Promise<void> | undefined {
    if (this.#isRunning || !this.isDue(walked)) return undefined
    const { start } = walked.range
    const [oldest = Number.POSITIVE_INFINITY] = this.#snapshots
    const lastReader = this.#waiting.get(start) ?? this.#lastSnapshot
    if (oldest <= lastReader) {
      this.#waiting.set(start, lastReader)
      return undefined
    }
    this.#waiting.delete(start)
    this.#isRunning = true
    return this.#compact(walked).finally(() => {
      this.#isRunning = false
    })
  }

  async #compact({ range }: Walked): Promise<void> {
    const rows = engineRange(range)
    await this.#kv.compact(rows)
    this.#left.delete(range.start)
    this.#left.set(range.start, await this.#kv.approximateBytes(rows))
    if (this.#left.size <= RANGES_MAX) return
    for (const oldest of this.#left.keys()) {
      this.#left.delete(oldest)
      break
    }
  }
}
