import type { KeyRange } from '../../base/index.ts'

/** Set operations on key ranges. An undefined end is unbounded. */
export type Range = KeyRange

export const ALL_KEYS: Range = { start: '', end: undefined }

/** Subtracts `taken` from `range`. The result is in key order. */
export function without(range: Range, taken: readonly Range[]): readonly Range[] {
  let parts: readonly Range[] = [range]
  for (const other of taken) parts = parts.flatMap((part) => cut(part, other))
  return parts
}

function cut(part: Range, { start, end }: Range): readonly Range[] {
  if (!overlap(part, { start, end })) return [part]
  const below = part.start < start ? [{ start: part.start, end: start }] : []
  const hasAbove = end !== undefined && (part.end === undefined || end < part.end)
  return hasAbove ? [...below, { start: end, end: part.end }] : below
}

/** The intersection of two overlapping ranges. */
export function common(one: Range, other: Range): Range {
  const end = one.end === undefined || (other.end !== undefined && other.end < one.end) ? other.end : one.end
  return { start: one.start > other.start ? one.start : other.start, end }
}

function overlap(one: Range, other: Range): boolean {
  return (one.end === undefined || one.end > other.start) && (other.end === undefined || other.end > one.start)
}
