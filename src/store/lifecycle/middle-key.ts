/**
 * Finds the split key that divides a range into halves of similar uncompressed size, without blocking the loop. Samples
 * narrow the range to a window, which is then scanned page by page. The key is the shortest one near the middle,
 * and need not exist. That also tends to keep the keys of one prefix together.
 */
import { shortestSeparator } from '../../base/index.ts'
import { type DataKey, type DataStore, type KeyRange, sampleRange } from '../../storage/index.ts'

/** Target size of the window, a few dozen pages. */
const WINDOW_BYTES = 8 * 1024 * 1024
const PAGE_BYTES = 256 * 1024
const PAGE_ITEMS = 1_000
/** Each sample usually leaves a quarter or less. The remaining window is scanned at any size. */
const NARROWINGS_MAX = 12
const POSITIONS_MAX = 100_000
/** A shorter key may be this share of the range's bytes away from the middle. */
const TOLERANCE = 0.01

/** Returns undefined if the range has fewer than two keys. Never returns the first key, so neither half is empty. */
export async function findMiddleKey(data: DataStore, range: KeyRange): Promise<DataKey | undefined> {
  const first = await endKey(data, range, false)
  const last = await endKey(data, range, true)
  if (first === undefined || last === undefined || first === last) return undefined
  let window = range
  // The share of the window's bytes that belongs to the lower half.
  let part = 0.5
  let rangeBytes = 0
  for (let i = 0; i < NARROWINGS_MAX; i++) {
    const { bytes, strata } = await sampleRange(data, window)
    if (bytes <= WINDOW_BYTES) break
    rangeBytes ||= bytes
    let remaining = part * bytes
    for (const stratum of strata) {
      window = stratum
      part = Math.min(1, remaining / Math.max(1, stratum.bytes))
      remaining -= stratum.bytes
      if (remaining <= 0) break
    }
  }
  const middle = await walk(data, window, first, part, rangeBytes)
  return middle > first && middle <= last ? middle : last
}

/** Returns a key above `first` that is preceded by about the fraction `part` of the window's bytes. */
async function walk(
  data: DataStore,
  window: KeyRange,
  first: DataKey,
  part: number,
  rangeBytes: number,
): Promise<DataKey> {
  let sizes: { readonly key: DataKey; readonly before: number }[] = []
  let total = 0
  let { start } = window
  for (;;) {
    const options = {
      start,
      end: window.end,
      reverse: false,
      keysOnly: false,
      itemsMax: PAGE_ITEMS,
      bytesMax: PAGE_BYTES,
    }
    const page = await data.scan(options)
    for (const { key, value } of page.items) {
      if (key !== first) sizes.push({ key, before: total })
      total += key.length + value.length
    }
    const end = page.items.at(-1)?.key
    if (!page.more || end === undefined) break
    start = `${end}\0`
    // Bound memory in an oversized window by dropping every second candidate.
    if (sizes.length > POSITIONS_MAX) sizes = sizes.filter((_, index) => index % 2 === 0)
  }
  const indexAt = (bytes: number): number => {
    const index = sizes.findIndex(({ before }) => before >= bytes)
    return index < 0 ? sizes.length - 1 : index
  }
  const [middleBytes, toleranceBytes] = [part * total, TOLERANCE * Math.max(total, rangeBytes)]
  const lastNear = sizes.findLastIndex(({ before }) => before <= middleBytes + toleranceBytes)
  const upper = sizes[Math.max(indexAt(middleBytes), lastNear)]?.key ?? window.start
  const lower = sizes[indexAt(middleBytes - toleranceBytes) - 1]?.key ?? (first > window.start ? first : window.start)
  return shortestSeparator(lower, upper)
}

async function endKey(data: DataStore, range: KeyRange, reverse: boolean): Promise<DataKey | undefined> {
  const page = await data.scan({ ...range, reverse, keysOnly: true, itemsMax: 1, bytesMax: 1 })
  return page.items[0]?.key
}
