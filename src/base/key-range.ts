/** The keys in [start, end), as strings with one code unit per byte. An undefined `end` means no upper bound. */
export interface KeyRange {
  readonly start: string
  readonly end: string | undefined
}

/** Subtracts `taken` from `range`. The result is in key order. */
export function subtractRanges(range: KeyRange, taken: readonly KeyRange[]): readonly KeyRange[] {
  let parts: readonly KeyRange[] = [range]
  for (const other of taken) parts = parts.flatMap((part) => cut(part, other))
  return parts
}

function cut(part: KeyRange, { start, end }: KeyRange): readonly KeyRange[] {
  if (!overlap(part, { start, end })) return [part]
  const below = part.start < start ? [{ start: part.start, end: start }] : []
  const hasAbove = end !== undefined && (part.end === undefined || end < part.end)
  return hasAbove ? [...below, { start: end, end: part.end }] : below
}

function overlap(one: KeyRange, other: KeyRange): boolean {
  return (one.end === undefined || one.end > other.start) && (other.end === undefined || other.end > one.start)
}
