import { type DataKey, type DataStore, type KeyRange, keyBetween } from '../../storage/index.ts'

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
