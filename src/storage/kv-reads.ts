/** Ways to read a `KvStore` in bounded memory: a large range in pages, a small one whole, and many keys in slices. */

import type { ReadBounds } from './data-store.ts'
import type { BriefSnapshot, EngineEntry, EngineIterator, EngineKey, EngineRange, KvStore } from './kv-store.ts'

const PAGE_ITEMS = 1_000
/** Each iterator reads this far ahead, which amortises its seeks. */
const READ_AHEAD_BYTES = 1024 * 1024
const READ_AHEAD_PAGES = 16

/**
 * Reads a large range through short-lived iterators. An open LevelDB iterator retains every table of the engine, so
 * each compaction during its lifetime adds to the disk usage. A snapshot retains only overwritten and deleted records.
 *
 * Yields non-empty pages. `open` returns a forward iterator, and none is open while the caller holds a page.
 */
export async function* readPages(
  range: EngineRange,
  open: (remaining: EngineRange) => EngineIterator,
): AsyncGenerator<EngineEntry[], undefined> {
  const position = new ScanPosition(range, false)
  while (position.remaining.start < range.end) {
    const iterator = open(position.remaining)
    yield* await readAhead(iterator, position).finally(() => iterator.close())
  }
}

async function readAhead(iterator: EngineIterator, position: ScanPosition): Promise<EngineEntry[][]> {
  const pages: EngineEntry[][] = []
  for (let bytes = 0; bytes < READ_AHEAD_BYTES && pages.length < READ_AHEAD_PAGES;) {
    const page = await iterator.next(PAGE_ITEMS)
    position.advance(page)
    if (page.length === 0) return pages
    pages.push(page)
    for (const entry of page) bytes += entry[0].length + (entry[1]?.length ?? 0)
  }
  await iterator.verify()
  return pages
}

/** Tracks which part of its range a scan has passed, including the gaps between the records. */
export class ScanPosition {
  readonly #reverse: boolean
  #remaining: EngineRange

  constructor(range: EngineRange, reverse: boolean) {
    this.#remaining = range
    this.#reverse = reverse
  }

  get remaining(): EngineRange {
    return this.#remaining
  }

  /** If the scan has entered one of the ranges, moves past it and returns the part that was skipped. */
  skip(ranges: readonly EngineRange[]): EngineRange | undefined {
    const { start, end } = this.#remaining
    for (const range of ranges) {
      const part = { start: range.start > start ? range.start : start, end: range.end < end ? range.end : end }
      if (part.start >= part.end || (this.#reverse ? part.end !== end : part.start !== start)) continue
      this.#remaining = this.#reverse ? { start, end: part.start } : { start: part.end, end }
      return part
    }
    return undefined
  }

  /** Returns the range that the page covers. An empty page covers the remainder. */
  advance(page: readonly EngineEntry[]): EngineRange {
    const { start, end } = this.#remaining
    const last = page.at(-1)?.[0]
    if (this.#reverse) {
      this.#remaining = { start, end: last ?? start }
      return { start: this.#remaining.end, end }
    }
    this.#remaining = { start: last === undefined ? end : `${last}\0`, end }
    return { start, end: this.#remaining.start }
  }
}

const PAGE_BYTES = 1024 * 1024

/**
 * Reads a small range completely. Used for the data store's own records at open.
 *
 * Everything in the range, or its first `itemsMax` entries.
 */
export async function readAll(
  kv: KvStore,
  range: EngineRange,
  itemsMax = Number.POSITIVE_INFINITY,
): Promise<EngineEntry[]> {
  const iterator = kv.iterate(range, { reverse: false, keysOnly: false, pageBytes: PAGE_BYTES })
  const all: EngineEntry[] = []
  try {
    while (all.length < itemsMax) {
      const entries = await iterator.next(Math.min(PAGE_ITEMS, itemsMax - all.length))
      if (entries.length === 0) return all
      all.push(...entries)
    }
    await iterator.verify()
    return all
  } finally {
    await iterator.close()
  }
}

/** Returns the first entries, and closes the iterator. */
export async function firstPage(iterator: EngineIterator, itemsMax: number): Promise<EngineEntry[]> {
  try {
    const page = await iterator.next(itemsMax)
    if (page.length > 0) await iterator.verify()
    return page
  } finally {
    await iterator.close()
  }
}

/** A short first slice wastes little if the values turn out to be large. */
const FIRST_SLICE_KEYS = 10

/**
 * Reads many keys in bounded memory. The size of a value is unknown until it is read, so they are read in slices.
 *
 * Returns the leading values, up to the slice that exceeds `bytesMax`. Closes the snapshot.
 */
export async function getInSlices(
  snapshot: BriefSnapshot,
  keys: readonly EngineKey[],
  { bytesMax, sliceKeys }: ReadBounds,
): Promise<(Uint8Array | undefined)[]> {
  const values: (Uint8Array | undefined)[] = []
  let bytes = 0
  try {
    while (values.length < keys.length && bytes <= bytesMax) {
      const count = values.length === 0 ? Math.min(FIRST_SLICE_KEYS, sliceKeys) : sliceKeys
      for (const value of await snapshot.getMany(keys.slice(values.length, values.length + count))) {
        values.push(value)
        bytes += value?.length ?? 0
      }
    }
    return values
  } finally {
    await snapshot.close()
  }
}
