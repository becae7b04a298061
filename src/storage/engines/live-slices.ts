/** Divides a range by its live data, so that it can be compacted in steps that each need little free space. */
import type { EngineIterator, EngineRange, IterateOptions } from '../kv-store.ts'
import { readPages } from './read-pages.ts'
import { storedBytes } from './size-scanner.ts'

const SCAN: IterateOptions = { reverse: false, keysOnly: false, pageBytes: 256 * 1024 }

/** Reads records without verifying their checksums. */
export interface RawReader {
  iterateRaw(range: EngineRange, options: IterateOptions): EngineIterator
}

export interface Slice extends EngineRange {
  readonly liveBytes: number
}

/** The slices cover the range. Each has at most `bytesMax` of live data, or a single record. */
export async function* liveSlices(kv: RawReader, range: EngineRange, bytesMax: number): AsyncGenerator<Slice> {
  let { start } = range
  let liveBytes = 0
  for await (const page of readPages(range, (remaining) => kv.iterateRaw(remaining, SCAN))) {
    for (const [key, value] of page) {
      const bytes = storedBytes({ bytes: key.length + value.length, keys: 1 })
      if (liveBytes > 0 && liveBytes + bytes > bytesMax) {
        yield { start, end: key, liveBytes }
        start = key
        liveBytes = 0
      }
      liveBytes += bytes
    }
  }
  yield { start, end: range.end, liveBytes }
}
