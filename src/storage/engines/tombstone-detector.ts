/**
 * Finds ranges whose scans skip many tombstones. Neither binding counts them, and counting deletes would miss those of
 * workers and earlier processes, so the detector times scans. A busy host or a cold cache also makes a page slow. Its
 * range is therefore reported only if it stays slow when read repeatedly, compared with a trivial read.
 */
import type { Clock, Timer } from '../../base/index.ts'
import type { EngineEntry, EngineIterator, EngineRange, IterateOptions, KvStore } from '../kv-store.ts'
import { DATA_RANGE, WHOLE_ENGINE } from '../layout.ts'
import { ScanPosition } from './scan-position.ts'

/** The time to skip roughly 10,000 tombstones. */
const EXCESS_MS_MIN = 1
/** Several times the cost of live data in the slowest binding. */
const MS_PER_RECORD = 0.025
const MS_PER_BYTE = 0.000_005
const CONFIRMATIONS = 6
const SUSPECTS_MAX = 16
const PAUSE_MS_MIN = 250
/** Confirming and compacting take at most about a tenth of the time. */
const PAUSE_RATIO = 10
const PAGE_BYTES = 16 * 1024 * 1024

interface Suspect {
  readonly range: EngineRange
  readonly reverse: boolean
  readonly records: number
  readonly allowedMs: number
  readonly excessMs: number
}

export interface TombstoneDetectorOptions {
  readonly kv: KvStore
  readonly clock: Clock
  /** Returns undefined if the compaction must wait. */
  readonly compact: (range: EngineRange) => Promise<void> | undefined
  /** Receives background work, which must end before the engine closes. */
  readonly track: (work: Promise<void>) => void
}

export class TombstoneDetector {
  readonly #options: TombstoneDetectorOptions
  /** The slowest first. */
  readonly #suspects: Suspect[] = []
  /** Defined from the first suspect until none is left. */
  #timer: Timer | undefined
  #stopped = false

  constructor(options: TombstoneDetectorOptions) {
    this.#options = options
  }

  /** Like `KvStore.iterate`, but times each page. */
  iterate(range: EngineRange, options: IterateOptions): EngineIterator {
    const { kv, clock } = this.#options
    const iterator = kv.iterate(range, options)
    const position = new ScanPosition(range, options.reverse)
    return {
      next: async (itemsMax) => {
        const startedMs = clock.nowMs()
        const page = await iterator.next(itemsMax)
        this.#observe(position.advance(page), options.reverse, page, clock.nowMs() - startedMs)
        return page
      },
      verify: () => iterator.verify(),
      close: () => iterator.close(),
    }
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  #observe(range: EngineRange, reverse: boolean, page: readonly EngineEntry[], elapsedMs: number): void {
    let allowedMs = EXCESS_MS_MIN + page.length * MS_PER_RECORD
    if (elapsedMs <= allowedMs) return
    for (const [key, value] of page) allowedMs += (key.length + (value?.length ?? 0)) * MS_PER_BYTE
    if (
      elapsedMs <= allowedMs ||
      this.#suspects.some((known) => known.range.start === range.start && known.range.end === range.end)
    )
      return
    this.#suspects.push({ range, reverse, records: page.length, allowedMs, excessMs: elapsedMs - allowedMs })
    this.#suspects.sort((a, b) => b.excessMs - a.excessMs).splice(SUSPECTS_MAX)
    if (this.#timer === undefined) this.#schedule(0)
  }

  #schedule(workedMs: number): void {
    if (this.#stopped) return
    const { clock, track } = this.#options
    this.#timer = clock.after(Math.max(PAUSE_MS_MIN, PAUSE_RATIO * workedMs), () => {
      const suspect = this.#suspects.shift()
      const startedMs = clock.nowMs()
      if (suspect === undefined) this.#timer = undefined
      else track(this.#examine(suspect).finally(() => this.#schedule(clock.nowMs() - startedMs)))
    })
  }

  async #examine(suspect: Suspect): Promise<void> {
    const range = await this.#confirm(suspect)
    if (range === undefined || this.#stopped) return
    const compaction = this.#options.compact(range)
    if (compaction === undefined) this.#suspects.push(suspect)
    await compaction
  }

  /** The result extends to the neighbouring live records, because the engines skip tombstones beyond a scan's bounds. */
  async #confirm({ range, reverse, records, allowedMs }: Suspect): Promise<EngineRange | undefined> {
    let { start } = range
    if (reverse) start = (await this.#read({ start: DATA_RANGE.start, end: start }, 1, true)).last ?? DATA_RANGE.start
    let { end } = DATA_RANGE
    let fastestMs = Number.POSITIVE_INFINITY
    const trivialMs: number[] = []
    for (let round = 0; round < CONFIRMATIONS; round++) {
      const { last, elapsedMs } = await this.#read({ start, end: DATA_RANGE.end }, records + (reverse ? 2 : 1))
      if (elapsedMs <= allowedMs) return undefined
      end = last ?? DATA_RANGE.end
      fastestMs = Math.min(fastestMs, elapsedMs)
      trivialMs.push((await this.#read(WHOLE_ENGINE, 1)).elapsedMs)
    }
    const medianMs = trivialMs.sort((a, b) => a - b)[CONFIRMATIONS / 2] ?? 0
    return fastestMs > allowedMs + 2 * medianMs ? { start, end } : undefined
  }

  /** `last` is undefined if the range has fewer than `count` records. */
  async #read(
    range: EngineRange,
    count: number,
    reverse = false,
  ): Promise<{ last: string | undefined; elapsedMs: number }> {
    const { kv, clock } = this.#options
    const startedMs = clock.nowMs()
    const iterator = kv.iterate(range, { reverse, keysOnly: true, pageBytes: PAGE_BYTES })
    try {
      const page = await iterator.next(count)
      return { last: page[count - 1]?.[0], elapsedMs: clock.nowMs() - startedMs }
    } finally {
      await iterator.close()
    }
  }
}
