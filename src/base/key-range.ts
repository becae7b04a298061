/** The keys in [start, end), as strings with one code unit per byte. An undefined `end` means no upper bound. */
export interface KeyRange {
  readonly start: string
  readonly end: string | undefined
}

export function rangeContains({ start, end }: KeyRange, key: string): boolean {
  return key >= start && (end === undefined || key < end)
}

/** An inverted range is empty too. */
export function isEmptyRange({ start, end }: KeyRange): boolean {
  return end !== undefined && end <= start
}

/** Returns whether some key lies in both ranges. An empty or inverted range therefore overlaps nothing. */
export function rangesOverlap(a: KeyRange, b: KeyRange): boolean {
  if (isEmptyRange(a) || isEmptyRange(b)) return false
  return (a.end === undefined || b.start < a.end) && (b.end === undefined || a.start < b.end)
}

/** Returns the keys that lie in both ranges. If there are none, the result is empty or inverted. */
export function intersectRanges(a: KeyRange, b: KeyRange): KeyRange {
  const end = a.end === undefined || (b.end !== undefined && b.end < a.end) ? b.end : a.end
  return { start: a.start > b.start ? a.start : b.start, end }
}

/** The smallest range that covers both. */
export function hull(a: KeyRange, b: KeyRange): KeyRange {
  if (isEmptyRange(a)) return b
  if (isEmptyRange(b)) return a
  const start = a.start < b.start ? a.start : b.start
  if (a.end === undefined || b.end === undefined) return { start, end: undefined }
  return { start, end: a.end > b.end ? a.end : b.end }
}

export function sameRange(a: KeyRange, b: KeyRange): boolean {
  return a.start === b.start && a.end === b.end
}

/** Subtracts `taken` from `range`. The result is in key order. */
export function subtractRanges(range: KeyRange, taken: readonly KeyRange[]): readonly KeyRange[] {
  let parts: readonly KeyRange[] = [range]
  for (const other of taken) parts = parts.flatMap((part) => cut(part, other))
  return parts
}

function cut(part: KeyRange, { start, end }: KeyRange): readonly KeyRange[] {
  if (!rangesOverlap(part, { start, end })) return [part]
  const below = part.start < start ? [{ start: part.start, end: start }] : []
  const hasAbove = end !== undefined && (part.end === undefined || end < part.end)
  return hasAbove ? [...below, { start: end, end: part.end }] : below
}
