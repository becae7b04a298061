/**
 * Finds the split key that divides a range into halves of similar uncompressed size, without blocking the loop. Samples
 * narrow the range to a window, which is then scanned page by page. The key is the shortest one near the middle,
 * and need not exist. That also tends to keep the keys of one prefix together. If it is still long, as within one
 * tenant of `tenant/project/item`, a much shorter one further away is preferred, because resume tokens contain it.
 *
 * `findSplitKey` then accepts unequal parts to keep the keys of transactions together. Sizes even out with later
 * splits, but a transaction that is cut remains a two-phase commit.
 */
import { shortestSeparator } from '../../base/index.ts'
import { type DataKey, type DataReader, type KeyRange, type SizeEstimates, sampleRange } from '../../storage/index.ts'

type Data = DataReader & SizeEstimates

/** Target size of the window, a few dozen pages. */
const WINDOW_BYTES = 8 * 1024 * 1024
const PAGE_BYTES = 256 * 1024
const PAGE_ITEMS = 1_000
/** Each sample usually leaves a quarter or less. The remaining window is scanned at any size. */
const NARROWINGS_MAX = 12
const POSITIONS_MAX = 100_000
/** A shorter key may be this share of the range's bytes away from the middle. */
const TOLERANCE = 0.01
/** A key that is shorter by `SAVING_BYTES_MIN` may be this far away. The larger half can then still grow by half. */
const WIDE_TOLERANCE = 0.15
const SAVING_BYTES_MIN = 16
/** A key that cuts far fewer transactions may be this far away. */
const UNCUT_TOLERANCE = 0.4

/** Any key above `lower` and at most `upper` divides the range at about the wanted place. */
interface Bounds {
  readonly lower: DataKey
  readonly upper: DataKey
}

/** Like `findMiddleKey`, but prefers the one of that key's alternatives that is nearest to it by size. */
export async function findSplitKey(
  data: Data,
  range: KeyRange,
  alternativesTo: (middle: DataKey) => readonly DataKey[],
  hasTime?: () => boolean,
): Promise<DataKey | undefined> {
  const middle = await findMiddleKey(data, range, hasTime)
  if (middle === undefined) return undefined
  let best = { key: middle, distance: UNCUT_TOLERANCE }
  for (const key of alternativesTo(middle)) {
    const below = await sampleRange(data, { start: range.start, end: key })
    const above = await sampleRange(data, { start: key, end: range.end })
    const distance = Math.abs(below.bytes / Math.max(1, below.bytes + above.bytes) - 0.5)
    if (distance < best.distance) best = { key, distance }
  }
  return best.key
}

/**
 * Returns undefined if the range has fewer than two keys. Never returns the first key, so neither half is empty.
 * `hasTime` is asked before the search for a shorter key, which can read twice as much again.
 */
export async function findMiddleKey(
  data: Data,
  range: KeyRange,
  hasTime: () => boolean = () => true,
): Promise<DataKey | undefined> {
  const first = await endKey(data, range, false)
  const last = await endKey(data, range, true)
  if (first === undefined || last === undefined || first === last) return undefined
  const sample = await sampleRange(data, range)
  const boundsAt = async (share: number, tolerance: number): Promise<Bounds> => {
    const { window, part } = await narrow(data, range, sample, share)
    return await walk(data, window, first, part, window === range ? 0 : sample.bytes, tolerance)
  }
  const { lower, upper } = await boundsAt(0.5, TOLERANCE)
  const near = shortestSeparator(lower, upper)
  const middle = near > first && near <= last ? near : last
  const lengthMax = middle.length - SAVING_BYTES_MIN
  if (shortestSeparator(first, last).length > lengthMax || !hasTime()) return middle
  const low = (await boundsAt(0.5 - WIDE_TOLERANCE, 0)).lower
  const high = (await boundsAt(0.5 + WIDE_TOLERANCE, 0)).lower
  const below = shortestSeparator(low, middle)
  const above = await separatorAbove(data, middle, high)
  const far = above.length < below.length ? above : below
  return far.length <= lengthMax ? far : middle
}

/** Of the shortest keys above `middle` and at most `high`, returns the nearest. Returns `middle` if there is none. */
async function separatorAbove(data: Data, middle: DataKey, high: DataKey): Promise<DataKey> {
  let common = 0
  while (common < middle.length && middle[common] === high[common]) common++
  if (high <= middle || common === middle.length) return middle
  const start = middle.slice(0, common) + String.fromCharCode(middle.charCodeAt(common) + 1)
  return shortestSeparator(middle, (await endKey(data, { start, end: high }, false)) ?? high)
}

/** Finds the window that contains the end of the range's first `share` of bytes, and the window's `part` before it. */
async function narrow(
  data: Data,
  range: KeyRange,
  sample: Awaited<ReturnType<typeof sampleRange>>,
  share: number,
): Promise<{ readonly window: KeyRange; readonly part: number }> {
  let window = range
  let part = share
  for (let i = 0; i < NARROWINGS_MAX; i++) {
    const { bytes, strata } = i === 0 ? sample : await sampleRange(data, window)
    if (bytes <= WINDOW_BYTES) break
    let remaining = part * bytes
    for (const stratum of strata) {
      window = stratum
      part = Math.min(1, remaining / Math.max(1, stratum.bytes))
      remaining -= stratum.bytes
      if (remaining <= 0) break
    }
  }
  return { window, part }
}

/** Returns the bounds of the keys above `first` that are preceded by about the fraction `part` of the window's bytes. */
async function walk(
  data: Data,
  window: KeyRange,
  first: DataKey,
  part: number,
  rangeBytes: number,
  tolerance: number,
): Promise<Bounds> {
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
  const [middleBytes, toleranceBytes] = [part * total, tolerance * Math.max(total, rangeBytes)]
  const lastNear = sizes.findLastIndex(({ before }) => before <= middleBytes + toleranceBytes)
  const upper = sizes[Math.max(indexAt(middleBytes), lastNear)]?.key ?? window.start
  const lower = sizes[indexAt(middleBytes - toleranceBytes) - 1]?.key ?? (first > window.start ? first : window.start)
  return { lower, upper }
}

async function endKey(data: Data, range: KeyRange, reverse: boolean): Promise<DataKey | undefined> {
  const page = await data.scan({ ...range, reverse, keysOnly: true, itemsMax: 1, bytesMax: 1 })
  return page.items[0]?.key
}
