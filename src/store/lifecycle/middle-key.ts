import type { DataKey, DataStore, KeyRange } from '../../storage/index.ts'

/**
 * Finds the split key that divides a range into halves of similar size, without blocking the loop. A binary search over
 * the engine's size estimates narrows the range to a window, which is then scanned page by page.
 */

/** Target size of the window, a few dozen pages. */
const WINDOW_BYTES = 8 * 1024 * 1024
const PAGE_BYTES = 256 * 1024
const PAGE_ITEMS = 1_000
/** Each step halves the key space, so long common prefixes need many. The remaining window is scanned at any size. */
const NARROWINGS_MAX = 200
const POSITIONS_MAX = 100_000
/** Key bytes considered in one bisection step. */
const DIGITS = 6

/** Returns undefined if the range has fewer than two keys. Never returns the first key, so neither half is empty. */
export async function findMiddleKey(data: DataStore, range: KeyRange): Promise<DataKey | undefined> {
  const first = await endKey(data, range, false)
  const last = await endKey(data, range, true)
  if (first === undefined || last === undefined || first === last) return undefined
  const bytesOf = async (start: DataKey, end: DataKey): Promise<number> =>
    (await data.approximateSize({ start, end })).bytes
  let low = first
  // The immediate successor of the last key.
  const end = `${last}\0`
  let high = end
  // Compaction changes the estimates, so only estimates taken together are compared.
  let within = await bytesOf(low, high)
  for (let i = 0; i < NARROWINGS_MAX && within > WINDOW_BYTES; i++) {
    const middle = keyBetween(low, high)
    if (middle === undefined) break
    const [left, right] = await Promise.all([bytesOf(first, middle), bytesOf(middle, end)])
    if (left < right) low = middle
    else high = middle
    within = await bytesOf(low, high)
  }
  const [before, after] = await Promise.all([bytesOf(first, low), bytesOf(high, end)])
  const half = (before + within + after) / 2
  const part = within > 0 ? Math.min(1, Math.max(0, (half - before) / within)) : 0.5
  return await walk(data, { start: low, end: high }, first, part)
}

/** Returns a bound such that the part of `range` below it takes at most `bytes` on disk, and not much less. */
export async function boundAfter(data: DataStore, range: KeyRange, bytes: number): Promise<DataKey> {
  let low = range.start
  let high = (await endKey(data, range, true)) ?? low
  for (let i = 0; i < NARROWINGS_MAX; i++) {
    const middle = keyBetween(low, high)
    if (middle === undefined) break
    const below = await data.diskBytes({ start: range.start, end: middle })
    // Moving to stored keys skips long common prefixes, which bisection would cross one bit at a time.
    if (below > bytes) high = (await endKey(data, { start: low, end: middle }, true)) ?? low
    else if (below < 0.75 * bytes) low = (await endKey(data, { start: middle, end: high }, false)) ?? high
    else return middle
  }
  return low
}

/** Returns the first key preceded by the fraction `part` of the range's bytes, or the last key; never `first`. */
async function walk(data: DataStore, range: KeyRange, first: DataKey, part: number): Promise<DataKey> {
  let sizes: { readonly key: DataKey; readonly before: number }[] = []
  let total = 0
  let { start } = range
  for (;;) {
    const options = {
      start,
      end: range.end,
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
  return (sizes.find(({ before }) => before >= part * total) ?? sizes.at(-1))?.key ?? range.start
}

async function endKey(data: DataStore, range: KeyRange, reverse: boolean): Promise<DataKey | undefined> {
  const page = await data.scan({ ...range, reverse, keysOnly: true, itemsMax: 1, bytesMax: 1 })
  return page.items[0]?.key
}

/** Returns a key, not necessarily stored, about halfway between two keys; undefined if one step finds none. */
function keyBetween(low: DataKey, high: DataKey): DataKey | undefined {
  let common = 0
  while (common < low.length && low.charCodeAt(common) === high.charCodeAt(common)) common++
  const digits = (key: DataKey): number => {
    let value = 0
    for (let i = common; i < common + DIGITS; i++) value = value * 256 + (i < key.length ? key.charCodeAt(i) : 0)
    return value
  }
  let value = Math.floor((digits(low) + digits(high)) / 2)
  let tail = ''
  for (let i = 0; i < DIGITS; i++) {
    tail = String.fromCharCode(value % 256) + tail
    value = Math.floor(value / 256)
  }
  const middle = low.slice(0, common) + tail
  return middle > low && middle < high ? middle : undefined
}
