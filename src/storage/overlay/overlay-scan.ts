/** Produces a scan page by merging a slice of the overlay with an engine iterator that was opened in the same turn. */
import { assert, EMPTY_BYTES, lowerBound } from '../../base/index.ts'
import { USER_KEYS_END } from '../data-keys.ts'
import type { DataKey, KeyRange, ScanItem, ScanOptions, ScanPage } from '../data-store.ts'
import type { EngineEntry, EngineIterator } from '../kv-store.ts'
import { dataKeyOf } from '../layout.ts'
import type { OverlayGeneration } from './overlay-generation.ts'

/** Overlay writes in scan order; a null value is a delete. */
export interface OverlaySlice {
  readonly keys: readonly DataKey[]
  readonly values: readonly (Uint8Array | null)[]
}

/** Extracts the entries needed for one page from an ascending slice; see `captureOverlay`. */
export function partOfSlice(slice: OverlaySlice, options: ScanOptions): OverlaySlice {
  const { start, end = USER_KEYS_END, reverse, itemsMax } = options
  const from = lowerBound(slice.keys, start)
  const to = lowerBound(slice.keys, end)
  const keys: DataKey[] = []
  const values: (Uint8Array | null)[] = []
  let live = 0
  for (let i = 0; i < to - from && live <= itemsMax; i++) {
    const position = reverse ? to - 1 - i : from + i
    const value = slice.values[position] as Uint8Array | null
    keys.push(slice.keys[position] as DataKey)
    values.push(value)
    if (value !== null) live++
  }
  return { keys, values }
}

/** A sorted run being walked in one direction between two positions. */
interface RunCursor {
  readonly run: readonly DataKey[]
  readonly generation: OverlayGeneration
  position: number
  /** The position after the last one to visit. */
  readonly stop: number
}

/**
 * Copies at most `itemsMax` + 1 live values, limited by `bytesMax`, and the tombstones between them. These alone fill
 * the page and determine `more`, so later entries are irrelevant.
 */
export function captureOverlay(generations: readonly OverlayGeneration[], options: ScanOptions): OverlaySlice {
  const keys: DataKey[] = []
  const values: (Uint8Array | null)[] = []
  const cursors = openCursors(generations, options, options.reverse)
  let live = 0
  let bytes = 0
  let last: DataKey | undefined
  while (live <= options.itemsMax && (bytes <= options.bytesMax || live < 2)) {
    const cursor = nextCursor(cursors, options.reverse)
    if (cursor === undefined) break
    const key = cursor.run[cursor.position] as DataKey
    cursor.position += options.reverse ? -1 : 1
    // Cursors of the newer generation come first, so the first occurrence of a key is current.
    if (key === last) continue
    const value = cursor.generation.get(key)
    // The key was removed from this generation, but may be in an older one.
    if (value === undefined) continue
    last = key
    keys.push(key)
    values.push(value)
    if (value === null) continue
    live++
    bytes += key.length + keptBytes(value, options)
  }
  return { keys, values }
}

/** The bytes of a value that a page holds. A slice that counted more could end before its page does. */
function keptBytes({ length }: Uint8Array, { keysOnly, headBytes = length }: ScanOptions): number {
  return keysOnly ? 0 : Math.min(length, headBytes)
}

function openCursors(
  generations: readonly OverlayGeneration[],
  { start, end = USER_KEYS_END }: KeyRange,
  reverse: boolean,
): RunCursor[] {
  const cursors: RunCursor[] = []
  for (const generation of generations) {
    for (const run of generation.sortedKeys({ start, end })) {
      const from = lowerBound(run, start)
      const to = lowerBound(run, end)
      if (from >= to) continue
      cursors.push({ run, generation, position: reverse ? to - 1 : from, stop: reverse ? from - 1 : to })
    }
  }
  return cursors
}

function nextCursor(cursors: readonly RunCursor[], reverse: boolean): RunCursor | undefined {
  let best: RunCursor | undefined
  let bestKey = ''
  for (const cursor of cursors) {
    if (cursor.position === cursor.stop) continue
    const key = cursor.run[cursor.position] as DataKey
    if (best !== undefined && !(reverse ? key > bestKey : key < bestKey)) continue
    best = cursor
    bestKey = key
  }
  return best
}

/** The most engine entries that a page needs: one per item, one to determine `more`, and one per unflushed delete. */
export function engineEntriesMax(slice: OverlaySlice, { itemsMax }: ScanOptions): number {
  let entries = itemsMax + 1
  for (const value of slice.values) if (value === null) entries++
  return entries
}

/** The engine's read-ahead per page. */
const PAGE_BYTES_MAX = 1024 * 1024
/** Visited records are read in batches that rarely survive a garbage collection. */
const VISITED_ITEMS_MAX = 500
/** The most entries by which a read grows to pass unflushed deletions. */
const HIDDEN_ITEMS_MAX = 1_000

/** Merges the slice, which must be in scan order, with the engine. Calls `iterate` synchronously. */
export function scanMerged(
  slice: OverlaySlice,
  options: ScanOptions,
  iterate: (iterated: { readonly reverse: boolean; readonly pageBytes: number }) => EngineIterator,
  page = new PageBuilder(options),
): Promise<ScanPage> {
  if (options.end !== undefined && options.end <= options.start) return Promise.resolve({ items: [], more: false })
  const pageBytes = Math.min(options.bytesMax, PAGE_BYTES_MAX)
  return mergePage(slice, iterate({ reverse: options.reverse, pageBytes }), options, page)
}

/** Merges the slice with the iterator (over the same range, in the same direction) to one page. Closes the iterator. */
async function mergePage(
  slice: OverlaySlice,
  iterator: EngineIterator,
  options: ScanOptions,
  page: PageBuilder,
): Promise<ScanPage> {
  let position = 0
  try {
    for (let extra = 0; ; extra = Math.min(HIDDEN_ITEMS_MAX, 2 * extra + 1)) {
      // One extra entry determines `more`. Entries hidden by the overlay require another, larger read.
      const entries = await iterator.next(page.wanted + 1 + extra)
      if (entries.length === 0) break
      for (const entry of entries) {
        position = mergeEntry(slice, position, entry, page, options.reverse)
        if (!page.full) continue
        await iterator.verify()
        return page.finish()
      }
    }
    while (position < slice.keys.length && !page.full) {
      addOverlay(slice, position, page)
      position++
    }
    return page.finish()
  } finally {
    await iterator.close()
  }
}

/**
 * Adds the preceding overlay entries, then the engine's entry unless it is hidden. Returns the new overlay position.
 */
function mergeEntry(
  slice: OverlaySlice,
  from: number,
  entry: EngineEntry,
  page: PageBuilder,
  reverse: boolean,
): number {
  const key = dataKeyOf(entry[0])
  let position = from
  while (position < slice.keys.length) {
    const overlayKey = slice.keys[position] as DataKey
    if (reverse ? overlayKey < key : overlayKey > key) break
    addOverlay(slice, position, page)
    position++
    if (overlayKey === key || page.full) return position
  }
  page.add(key, entry[1])
  return position
}

function addOverlay(slice: OverlaySlice, position: number, page: PageBuilder): void {
  const value = slice.values[position]
  if (value !== null && value !== undefined) page.add(slice.keys[position] as DataKey, value)
}

export class PageBuilder {
  /** Receives each whole record, including the one that does not fit. */
  onRecord: ((key: DataKey, value: Uint8Array) => void) | undefined
  readonly #options: ScanOptions
  readonly #items: ScanItem[] = []
  #count = 0
  #bytes = 0
  #full = false

  constructor(options: ScanOptions) {
    assert(options.itemsMax > 0 && options.bytesMax > 0, `a page of ${options.itemsMax} items holds something`)
    this.#options = options
  }

  /** The number of records to read next: those that will probably fit, judging by the sizes so far. */
  get wanted(): number {
    const { itemsMax, bytesMax, visit } = this.#options
    const fitting = this.#bytes === 0 ? itemsMax : Math.ceil((this.#count * (bytesMax - this.#bytes)) / this.#bytes)
    const wanted = Math.min(itemsMax - this.#count, Math.max(0, fitting))
    return visit === undefined ? wanted : Math.min(wanted, VISITED_ITEMS_MAX)
  }

  /** True once an item did not fit. */
  get full(): boolean {
    return this.#full
  }

  add(key: DataKey, value: Uint8Array): void {
    if (this.#full) return
    this.onRecord?.(key, value)
    const kept = this.#kept(value)
    const bytes = this.#bytes + key.length + kept.length
    // The first item always fits, so that a page makes progress whatever its limits.
    if (this.#count >= this.#options.itemsMax || (this.#count > 0 && bytes > this.#options.bytesMax)) {
      this.#full = true
      return
    }
    this.#bytes = bytes
    this.#count++
    const { visit, headBytes } = this.#options
    if (visit !== undefined) visit(key, kept)
    else
      this.#items.push(headBytes === undefined ? { key, value: kept } : { key, value: kept, valueBytes: value.length })
  }

  #kept(value: Uint8Array): Uint8Array {
    const bytes = keptBytes(value, this.#options)
    if (bytes === value.length) return value
    // Copy, because a view would retain the whole value.
    return bytes === 0 ? EMPTY_BYTES : new Uint8Array(value.subarray(0, bytes))
  }

  finish(): ScanPage {
    return { items: this.#items, more: this.#full }
  }
}
