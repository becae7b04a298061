/**
 * Remembers the number of records in the pages that counts have read, so that polling a large range reads only the parts
 * that have changed, such as the two ends of a queue.
 *
 * Life cycle of a page:
 * 1. A count that finds no page at its start scans up to the next page. It is observed while it runs.
 * 2. It becomes a page if it had enough records, and no write came into its range meanwhile.
 * 3. Any write into its range ends it, in the turn in which that reaches the overlay. So does a count that cuts across it,
 *    a lack of room, and the installation or removal of any replica.
 *
 * Invariant: the pages are disjoint, and each has the number of records that a scan would find. Adjusting that number
 * instead of ending the page would need a read for each write.
 */
import { lastStartingBy, lowerBound } from '../../base/index.ts'
import type { DataKey, RecordCount, ScanOptions, ScanPage } from '../data-store.ts'
import type { Bounds } from './range-block.ts'

/** A smaller page is read again each time, unless its values are large. */
const PAGE_KEYS_MIN = 32
/** With short keys, enough for about ten million records. */
const BYTES_MAX = 2 * 1024 * 1024
const PAGE_OVERHEAD_BYTES = 96

/** It ends right after its last record, or where another page began. Its end is therefore a key followed by a zero. */
interface Page extends Bounds {
  readonly count: number
}

interface Observation extends Bounds {
  /** The lowest key that was written in its range. */
  written: DataKey
}

export class PageCounts {
  /** Ascending. */
  readonly #pages: Page[] = []
  #observations: Observation[] = []
  #bytes = 0

  /** Sums the adjacent pages from the start of the range, as far as they lie in it. */
  peek({ start, end }: Bounds): RecordCount | undefined {
    let count = 0
    let next = start
    for (let i = Math.max(0, lastStartingBy(this.#pages, start)); i < this.#pages.length; i++) {
      const page = this.#pages[i] as Page
      if (page.start !== next || page.end > end) break
      count += page.count
      next = page.end
    }
    return next === start ? undefined : { count, last: next.slice(0, -1), bytes: 0 }
  }

  /** Counts one page with `scan`, which must capture the data before it returns. */
  async count(options: ScanOptions & Bounds, scan: (options: ScanOptions) => Promise<ScanPage>): Promise<RecordCount> {
    const { start } = options
    const following = this.#pages[lastStartingBy(this.#pages, start) + 1]
    const stops = following !== undefined && following.end <= options.end && following.start.endsWith('\0')
    const end = stops ? following.start : options.end
    const after = stops ? following : undefined
    const observation = { start, end, written: end }
    this.#observations.push(observation)
    try {
      const { items, more } = await scan({ ...options, end })
      const bytes = items.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
      const count = items.length
      const last = more ? items.at(-1)?.key : undefined
      const next = last === undefined ? after?.start : `${last}\0`
      if (next !== undefined && next <= observation.written && (more || count >= PAGE_KEYS_MIN))
        this.#add({ start, end: next, count })
      if (last !== undefined || after === undefined) return { count, last, bytes }
      // The following page was current when the scan began. Including it ensures that a part has at least one record.
      return { count: count + after.count, last: after.end.slice(0, -1), bytes }
    } finally {
      this.#observations = this.#observations.filter((each) => each !== observation)
    }
  }

  /** Must be called right after each write to the overlay. */
  write(key: DataKey): void {
    for (const observation of this.#observations)
      if (key >= observation.start && key < observation.written) observation.written = key
    if (this.#pages.length === 0) return
    const position = lastStartingBy(this.#pages, key)
    if (position >= 0 && key < (this.#pages[position] as Page).end) this.#replace(position, position + 1)
  }

  /** Like `write`, for ascending keys. */
  writeRun(keys: readonly DataKey[]): void {
    const from = Math.max(0, lastStartingBy(this.#pages, keys[0] as DataKey))
    const pages = this.#pages.slice(from, lastStartingBy(this.#pages, keys.at(-1) as DataKey) + 1)
    for (const { start } of [...pages, ...this.#observations]) {
      const first = keys[lowerBound(keys, start)]
      if (first !== undefined) this.write(first)
    }
  }

  /** Must be called whenever records change without a write. */
  clear(): void {
    for (const observation of this.#observations) observation.written = observation.start
    this.#replace(0, this.#pages.length)
  }

  #add(page: Page): void {
    if (this.#bytes + weigh(page) > BYTES_MAX) this.#replace(0, this.#pages.length)
    let from = lastStartingBy(this.#pages, page.start)
    if (from < 0 || (this.#pages[from] as Page).end <= page.start) from++
    let to = from
    while (to < this.#pages.length && (this.#pages[to] as Page).start < page.end) to++
    this.#replace(from, to, page)
  }

  #replace(from: number, to: number, ...added: Page[]): void {
    for (const page of this.#pages.splice(from, to - from, ...added)) this.#bytes -= weigh(page)
    for (const page of added) this.#bytes += weigh(page)
  }
}

function weigh({ start, end }: Page): number {
  return PAGE_OVERHEAD_BYTES + start.length + end.length
}
