/**
 * Binary search in sorted arrays. `partitionPoint` is the general form. The other two run for each key of a read or
 * write, so they compare inline: V8 does not inline a predicate at a call site that many callers share.
 */

/** Returns the number of leading items that are before `bound`. Passing `bound` on spares the caller a closure. */
export function partitionPoint<Item, Bound>(
  items: readonly Item[],
  bound: Bound,
  isBefore: (item: Item, bound: Bound) => boolean,
): number {
  let low = 0
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1
    if (isBefore(items[middle] as Item, bound)) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns the position of the first key that is not below `bound`, or the length if there is none. */
export function lowerBound(keys: readonly string[], bound: string): number {
  let low = 0
  for (let high = keys.length; low < high;) {
    const middle = (low + high) >>> 1
    if ((keys[middle] as string) < bound) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns the position of the last range that starts at or before `key`, or -1 if there is none. */
export function lastStartingBy(ranges: readonly { readonly start: string }[], key: string): number {
  let low = 0
  for (let high = ranges.length; low < high;) {
    const middle = (low + high) >>> 1
    if ((ranges[middle] as { readonly start: string }).start <= key) low = middle + 1
    else high = middle
  }
  return low - 1
}
