/** Compacts one range of the engine, so that it is rewritten completely and only once. */
import type { Clock, Timer } from '../../base/index.ts'
import type { EngineKey, EngineRange, KvStore } from '../kv-store.ts'
import { topKey } from '../layout.ts'

/** Less than the time in which a bulk load fills a memtable. */
const MARK_MS = 200

export class RangeCompactor {
  readonly #kv: KvStore
  readonly #clock: Clock
  readonly #onWriteFailed: (error: unknown) => Error
  #stopped = false

  constructor(kv: KvStore, clock: Clock, onWriteFailed: (error: unknown) => Error) {
    this.#kv = kv
    this.#clock = clock
    this.#onWriteFailed = onWriteFailed
  }

  /** Ends the writes of a running compaction, because none may follow a failed one. */
  stop(): void {
    this.#stopped = true
  }

  /**
   * The engines move a table that overlaps no other to the last level without rewriting it, tombstones included.
   * Deleting an unused key at each end creates a newer table, which must be merged with it.
   */
  async compact({ start, end }: EngineRange): Promise<void> {
    if (!this.#stopped) await this.#kv.settle()
    if (this.#stopped) return
    await this.#delete([start, end].map(unusedKeyBefore))
    await this.#markUntil(this.#kv.compact({ start: unusedKeyBefore(start), end }))
  }

  /**
   * LevelDB repeats the level-0 step of a manual compaction until no level-0 table reaches the previous step's last key,
   * and other compactions rarely get a turn. Steady writes with TTLs or ascending keys would keep it repeating, and each
   * step rewrites all earlier ones. Deleting ever lower keys above all records makes each new table end before the last.
   *
   * The last deletion follows the compaction, because LevelDB reports a failed one only by rejecting the next write.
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
      if (this.#stopped) break
      await this.#delete([topKey(rank)]).catch((error: unknown) => ended.then(() => Promise.reject(error)))
      if (hasEnded) break
    }
    await compaction
  }

  async #delete(keys: readonly EngineKey[]): Promise<void> {
    const batch = this.#kv.batch()
    for (const key of keys) batch.delete(key)
    await batch.write().catch((error: unknown) => {
      throw this.#onWriteFailed(error)
    })
  }
}

/** Returns a key just below `key`. No record has it, because its last character is outside latin-1. */
function unusedKeyBefore(key: EngineKey): EngineKey {
  let last = key.length - 1
  while (key.charCodeAt(last) === 0) last--
  return `${key.slice(0, last)}${String.fromCharCode(key.charCodeAt(last) - 1)}\u0100`
}
