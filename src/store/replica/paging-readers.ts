/**
 * Recognises the requests of a reader that pages through a range, such as an export or a listing. It waits for each page
 * before it asks for the next, so a split would give it nothing. Its samples cannot show that if it starts again and again.
 *
 * Requests do not name their reader. A page counts if it begins where a recent one ended, or where such a series began. An
 * index or a queue looks up what it has scanned, so scans within the page count too, and gets of up to twice its cost.
 */
import type { Key } from '../../../shard-map/index.ts'

/** More readers at once displace each other here, and count as independent load, which a split can spread. */
const READERS_MAX = 4
const LOOKUPS_PER_PAGE = 2

export interface Scan {
  readonly start: Key
  readonly end: Key | undefined
  readonly reverse: boolean
}

interface Reader {
  readonly reverse: boolean
  /** Where its first page began. */
  readonly origin: Key | undefined
  readonly hasContinued: boolean
  /** The first and last key of its latest page. */
  readonly first: Key
  readonly last: Key
}

export class PagingReaders {
  /** Least recently seen first. */
  readonly #readers: Reader[] = []
  #lookupOperations = 0

  /** Records a page that cost `operations`, and returns whether it belongs to a paging reader. */
  scanned(scan: Scan, items: readonly { readonly key: Key }[], operations: number): boolean {
    const [first, last] = [items[0]?.key, items.at(-1)?.key]
    if (first === undefined || last === undefined) return false
    if (this.#readers.some((each) => revisits(each, scan))) return true
    const { reverse } = scan
    const origin = reverse ? scan.end : scan.start
    const position = this.#readers.findLastIndex(
      (each) => each.reverse === reverse && (continues(each, origin) || (each.hasContinued && each.origin === origin)),
    )
    const [reader] = position < 0 ? [] : this.#readers.splice(position, 1)
    const hasContinued = reader !== undefined && reader.origin !== origin
    this.#readers.push({ reverse, origin: reader === undefined ? origin : reader.origin, hasContinued, first, last })
    if (this.#readers.length > READERS_MAX) this.#readers.shift()
    // A collection also gets its definition.
    if (reader !== undefined) this.#lookupOperations = LOOKUPS_PER_PAGE * operations + 1
    return reader !== undefined
  }

  /** Like `scanned`, for a get. */
  read(operations: number): boolean {
    if (operations > this.#lookupOperations) return false
    this.#lookupOperations -= operations
    return true
  }
}

/** A reader may use only a part of a page, and continue within it. */
function continues({ reverse, first, last }: Reader, origin: Key | undefined): boolean {
  if (origin === undefined) return false
  return reverse ? last <= origin && origin <= first : first < origin && origin <= `${last}\0`
}

/** Whether the scan lies within the reader's latest page. */
function revisits({ reverse, first, last }: Reader, { start, end }: Scan): boolean {
  const [low, high] = reverse ? [last, first] : [first, last]
  return low < high && start >= low && end !== undefined && end <= `${high}\0`
}
