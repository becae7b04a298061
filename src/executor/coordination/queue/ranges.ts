/**
 * The key ranges of a queue's jobs, and the cursors into them. A cursor is the base64url form of the remaining part of one
 * range, relative to the queue: `<start>.<end>`.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { LIMITS } from '../../../base/index.ts'
import type { QueueLayout } from '../../../protocol/coordination/index.ts'

export type Range = readonly [start: Key, end: Key]

/** The end of the range below a prefix that ends with a slash. */
export function endOf(prefix: Key): Key {
  return `${prefix.slice(0, -1)}0`
}

export function below(prefix: Key): Range {
  return [prefix, endOf(prefix)]
}

export function within([start, end]: Range, [from, to]: Range = [start, end]): Range {
  return [from > start ? from : start, to < end ? to : end]
}

/** Divides `scheduled/` at the present. */
export function scheduledRanges(keys: QueueLayout, wallMs: number): { readonly due: Range; readonly delayed: Range } {
  return { due: [keys.scheduled, keys.dueEnd(wallMs)], delayed: [keys.dueEnd(wallMs), endOf(keys.scheduled)] }
}

/** Returns the ranges from that of the cursor on, each with the part of it that remains. */
export function remaining(
  keys: QueueLayout,
  ranges: readonly Range[],
  cursor: string | undefined,
): { readonly range: Range; readonly part: Range }[] {
  const resumed = fromCursor(keys, cursor)
  // The delayed range starts at the present, which can overtake the cursor.
  const first = resumed === undefined ? 0 : ranges.findIndex(([start, end]) => resumed[0] <= end && resumed[1] > start)
  if (first < 0) return []
  return ranges.slice(first).map((range, i) => ({ range, part: i === 0 ? within(range, resumed) : range }))
}

export function toCursor(keys: QueueLayout, start: Key | undefined, end: Key): string | null {
  return start === undefined ? null : `${positionOf(keys.base, start)}.${positionOf(keys.base, end)}`
}

export function fromCursor(keys: QueueLayout, cursor: string | undefined): Range | undefined {
  if (cursor === undefined) return undefined
  const [start = '', end = ''] = cursor.split('.')
  return [keyOfPosition(keys.base, start), keyOfPosition(keys.base, end)]
}

export function positionOf(base: Key, key: Key): string {
  return Buffer.from(key.slice(base.length), 'latin1').toString('base64url')
}

export function keyOfPosition(base: Key, text: string): Key {
  return (base + Buffer.from(text, 'base64url').toString('latin1')).slice(0, LIMITS.keyBytesMax + 1)
}
