/**
 * Recognises the requests of a reader that pages through a range, such as an export or a listing. It waits for each page
 * before it asks for the next, so a split would give it nothing. Its samples cannot show that if it starts again and again.
 *
 * Requests do not name their reader. A page counts if it begins where a recent one ended, or where such a series began. An
 * index or a queue looks up what it has scanned, so batched gets of up to twice the page's keys count too.
 */
import type { Key } from '../../../shard-map/index.ts'

/** More readers at once displace each other here, and count as independent load, which a split can spread. */
const READERS_MAX = 4
const LOOKUPS_PER_KEY = 2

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
  /** The last two keys of its latest page. It may have read the last one only to see whether there are more. */
  readonly lastButOne: Key
  readonly last: Key
}

export class PagingReaders {
  /** Least recently seen first. */
  readonly #readers: Reader[] = []
  #lookupKeys = 0

  /** Records a page, and returns whether it belongs to a paging reader. */
  scanned(scan: Scan, items: readonly { readonly key: Key }[]): boolean {
    const [lastButOne, last] = [items.at(-2)?.key, items.at(-1)?.key]
    if (lastButOne === undefined || last === undefined) return false
    const { reverse } = scan
    const origin = reverse ? scan.end : scan.start
    const position = this.#readers.findLastIndex(
      (each) => each.reverse === reverse && (continues(each, origin) || (each.hasContinued && each.origin === origin)),
    )
    const [reader] = position < 0 ? [] : this.#readers.splice(position, 1)
    const hasContinued = reader !== undefined && reader.origin !== origin
    const first = reader === undefined ? origin : reader.origin
    this.#readers.push({ reverse, origin: first, hasContinued, lastButOne, last })
    if (this.#readers.length > READERS_MAX) this.#readers.shift()
    if (reader !== undefined) this.#lookupKeys = LOOKUPS_PER_KEY * items.length
    return reader !== undefined
  }

  /** Like `scanned`, for a get of several keys. */
  read(keys: number): boolean {
    if (keys > this.#lookupKeys) return false
    this.#lookupKeys -= keys
    return true
  }
}

function continues({ reverse, lastButOne, last }: Reader, origin: Key | undefined): boolean {
  if (origin === undefined) return false
  return reverse ? last <= origin && origin <= lastButOne : lastButOne < origin && origin <= `${last}\0`
}
