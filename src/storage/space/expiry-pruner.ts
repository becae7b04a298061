/**
 * Deletes stale expiry index entries, which unconditional puts and removed replicas leave behind. A pass walks the whole
 * index, and `ExpiryIndex` checks each entry against its record, so safety depends neither on the time nor on which
 * replica owns the key.
 */

import { type Clock, fnv1a, type Timer } from '../../base/index.ts'
import { EXPIRY_INDEX } from '../data-keys.ts'
import { type DataKey, DataStoreError } from '../data-store.ts'
import { firstPage } from '../kv-reads.ts'
import type { KvStore } from '../kv-store.ts'
import { dataKeyOf, engineRange } from '../layout.ts'
import type { ExpiryIndex } from './expiry-index.ts'
import type { Changes, RangeLedger } from './range-ledger.ts'
import type { IndexCounts } from './space-policy.ts'

const PAGE = { reverse: false, keysOnly: true, pageBytes: 1024 * 1024 }
const PAGE_ENTRIES = 1_024
/** A full page counts as live if this share of it is, so an index without stale entries costs few reads. */
const PROBE_SHARE = 1 / 32
/** Reading this much of a record costs as much as checking an entry. */
const BYTES_PER_READ = 4 * 1024
/** About 2,000 reads per second, unless the index grows faster than the pass advances. */
const PAUSE_MS_PER_READ = 0.5
const ROOM_POLL_MS = 5_000

export interface ExpiryPrunerOptions {
  readonly kv: KvStore
  readonly clock: Clock
  readonly ledger: RangeLedger
  readonly index: Pick<ExpiryIndex, 'prune'>
  /** Resolves when the flush that is running, if any, has reached the engine. */
  readonly flushed: () => Promise<void> | undefined
  /** Whether a write could start a compaction that the disk has no room for. */
  readonly lacksRoom: () => Promise<boolean>
}

export class ExpiryPruner {
  readonly #options: ExpiryPrunerOptions
  /** The running totals of the index. */
  readonly #total: Changes
  /** The totals at the start of the last pass, without its own deletions. */
  #before = { added: 0, removed: 0 }
  #kept: number | undefined
  /** The entries that the running pass has seen, and the size of their live records. */
  #seen = 0
  #liveBytes = 0
  /** The stale entries that writes have protected from the pass. They count towards the next one, but do not hurry it. */
  #skipped = 0
  #endedMs = 0
  #pass: Promise<void> | undefined
  #isHurried = false
  #pause: { readonly timer: Timer; readonly resume: () => void } | undefined
  #stopped = false

  constructor(options: ExpiryPrunerOptions) {
    this.#options = options
    this.#total = options.ledger.countsOf(engineRange(EXPIRY_INDEX)).total
  }

  /** Undefined while a pass is running. */
  get counts(): IndexCounts | undefined {
    if (this.#pass !== undefined) return undefined
    const { added, removed } = this.#changed
    const sincePassMs = this.#options.clock.nowMs() - this.#endedMs
    return { added: added + this.#skipped, removed, kept: this.#kept, sincePassMs }
  }

  get #changed(): { added: number; removed: number } {
    const { writtenKeys, tombstones } = this.#total
    return { added: writtenKeys - this.#before.added, removed: tombstones - this.#before.removed }
  }

  /** Starts a pass, unless one is running. */
  run(): Promise<void> {
    this.#pass ??= this.#runPass().finally(() => {
      this.#endedMs = this.#options.clock.nowMs()
      this.#kept ??= 0
      this.#pass = undefined
    })
    return this.#pass
  }

  /** Completes a whole pass without pauses. */
  async runNow(): Promise<void> {
    this.#isHurried = true
    this.#resume()
    await Promise.allSettled([this.#pass])
    await this.run().finally(() => {
      this.#isHurried = false
    })
  }

  stop(): void {
    this.#stopped = true
    this.#resume()
  }

  #resume(): void {
    this.#pause?.timer.cancel()
    this.#pause?.resume()
  }

  async #runPass(): Promise<void> {
    const { kv, flushed } = this.#options
    this.#before = { added: this.#total.writtenKeys, removed: this.#total.tombstones }
    // The totals already include the entries of a running flush.
    await flushed()
    this.#liveBytes = 0
    this.#seen = 0
    this.#skipped = 0
    let stale = 0
    for (let { start } = EXPIRY_INDEX; !this.#stopped;) {
      const iterator = kv.iterate(engineRange({ start, end: EXPIRY_INDEX.end }), PAGE)
      const page = (await firstPage(iterator, PAGE_ENTRIES)).map(([key]) => dataKeyOf(key))
      if (page.length === 0) break
      const probes = page.length < PAGE_ENTRIES || this.#isHurried ? [] : page.filter(isProbe)
      this.#seen += page.length
      const probed = await this.#prune(probes)
      const rest = probes.length > 0 && probed === 0 ? [] : page.filter((entry) => !probes.includes(entry))
      stale += probed + (await this.#prune(rest))
      start = `${page.at(-1)}\0`
    }
    // An entry that was added during the pass may have replaced one that it had already counted as live.
    this.#kept = Math.max(this.#seen - stale - this.#changed.added, this.#liveBytes / BYTES_PER_READ)
  }

  /** Returns the number of stale entries. */
  async #prune(entries: readonly DataKey[]): Promise<number> {
    let stale = 0
    for (let next = 0; next < entries.length && !this.#stopped;) {
      if ((await this.#options.lacksRoom()) && !this.#isHurried) {
        await this.#sleep(ROOM_POLL_MS)
        continue
      }
      const result = await this.#options.index.prune(entries.slice(next)).catch((error: unknown) => {
        if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED') throw error
        // The scrubber reports a corrupt record. It must not block the rest of the pass.
        return { checked: entries.length, deleted: 0, skipped: 0, liveBytes: 0 }
      })
      next += result.checked
      stale += result.deleted + result.skipped
      this.#liveBytes += result.liveBytes
      this.#before.removed += result.deleted
      this.#skipped += result.skipped
      await this.#pauseAfter(result.checked + result.liveBytes / BYTES_PER_READ)
    }
    return stale
  }

  async #pauseAfter(reads: number): Promise<void> {
    if (this.#seen >= 2 * this.#changed.added) await this.#sleep(reads * PAUSE_MS_PER_READ)
  }

  async #sleep(delayMs: number): Promise<void> {
    if (this.#isHurried || this.#stopped) return
    await new Promise<void>((resume) => {
      this.#pause = { resume, timer: this.#options.clock.after(delayMs, resume) }
    })
  }
}

/** Chooses by hash, because a fixed stride can match the period of a workload. */
function isProbe(entry: DataKey): boolean {
  return (Math.imul(fnv1a(entry), 0x9e3779b1) >>> 0) / 2 ** 32 < PROBE_SHARE
}
