/**
 * A scrubber that reads all records through the engine and verifies their checksums. It cannot detect corruption that
 * hides a key. It serves the memory engine and RocksDB, which verifies its own files.
 */

import type { Clock, Timer } from '../../base/index.ts'
import { DataStoreError, type ScrubStats } from '../data-store.ts'
import { firstPage } from '../kv-reads.ts'
import type { EngineKey, KvStore } from '../kv-store.ts'
import { DATA_RANGE, userPart } from '../layout.ts'
import { verifyChecksum } from './envelope.ts'
import { SCRUB_INTERVAL_MS, type Scrubber, type ScrubberHooks } from './scrubber.ts'
import { readUntilCorrupt } from './unreadable-range.ts'

const PAGE_ITEMS = 256
const PAGE_BYTES = 64 * 1024
/** The polling interval when idle. */
const IDLE_MS = 1_000

export class RecordScrubber implements Scrubber {
  readonly #kv: () => KvStore
  readonly #clock: Clock
  /** Corrupt keys that have already been reported. */
  readonly #reported = new Set<EngineKey>()
  #next: EngineKey = DATA_RANGE.start
  #pausedUntilMs = 0
  #timer: Timer | undefined
  #work: Promise<void> = Promise.resolve()
  #stopped = false
  #bytesPerSecond = 0
  #bytes = 0
  #findings = 0

  /** `kv` returns the raw adapter once it is open. */
  constructor(kv: () => KvStore, clock: Clock) {
    this.#kv = kv
    this.#clock = clock
  }

  get stats(): ScrubStats {
    return { bytes: this.#bytes, findings: this.#findings, tables: 0, unseen: 0 }
  }

  /** The engine performs its own checks at open. */
  async prepare(): Promise<void> {}

  start(hooks: ScrubberHooks): void {
    this.#after(IDLE_MS, hooks)
  }

  setRate(bytesPerSecond: number): void {
    this.#bytesPerSecond = bytesPerSecond
  }

  /** These engines cannot be repaired while they run. */
  examine(): void {}

  async stop(): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    await this.#work
  }

  #after(delayMs: number, hooks: ScrubberHooks): void {
    if (!this.#stopped) this.#timer = this.#clock.after(delayMs, () => this.#step(hooks))
  }

  #step(hooks: ScrubberHooks): void {
    if (this.#bytesPerSecond === 0 || this.#clock.nowMs() < this.#pausedUntilMs) {
      this.#after(IDLE_MS, hooks)
      return
    }
    this.#work = this.#scrubPage(hooks)
      .catch((error: unknown) => this.#reportUnreadable(error, hooks))
      .then(
        (bytes) => this.#after((1000 * bytes) / Math.max(1, this.#bytesPerSecond), hooks),
        (error: unknown) => {
          if (!(error instanceof DataStoreError)) throw error
          // The store is closing, or the disk has failed, which the next write detects.
          this.#scheduleNextPass()
          this.#after(IDLE_MS, hooks)
        },
      )
  }

  async #scrubPage(hooks: ScrubberHooks): Promise<number> {
    const range = { start: this.#next, end: DATA_RANGE.end }
    const iterator = this.#kv().iterate(range, { reverse: false, keysOnly: false, pageBytes: PAGE_BYTES })
    const entries = await firstPage(iterator, PAGE_ITEMS)
    let bytes = 0
    for (const [key, value] of entries) {
      bytes += key.length + value.length
      if (verifyChecksum(key, value, hooks.allowsUnchecksummed) !== undefined) this.#reported.delete(key)
      else if (!this.#reported.has(key)) {
        this.#reported.add(key)
        this.#findings++
        const reason = 'a stored record fails its checksum'
        hooks.found(reason)
        await hooks.settleRecord(key, reason)
      }
    }
    this.#bytes += bytes
    const last = entries.at(-1)
    this.#next = last === undefined ? DATA_RANGE.start : `${last[0]}\0`
    if (last === undefined) {
      this.#scheduleNextPass()
      hooks.finished()
    }
    return bytes
  }

  /** Stops the replica that owns a block which the engine cannot read. Its removal leads to a salvage. */
  async #reportUnreadable(error: unknown, hooks: ScrubberHooks): Promise<never> {
    if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED') throw error
    this.#findings++
    hooks.found(error.message)
    const remaining = { start: this.#next, end: DATA_RANGE.end }
    const start = (await readUntilCorrupt(this.#kv(), remaining, { reverse: false, recordsMax: PAGE_ITEMS }))?.start
    const range = start === undefined ? undefined : userPart({ start, end: `${start}\0` })
    if (range !== undefined) await hooks.settle({ range, reason: error.message })
    throw error
  }

  #scheduleNextPass(): void {
    this.#next = DATA_RANGE.start
    this.#pausedUntilMs = this.#clock.nowMs() + SCRUB_INTERVAL_MS
  }
}
