/**
 * How far somebody has seen the changes of a range of keys: for each part of it a revision, up to which it has seen everything. Revisions of one key only grow,
 * whatever becomes of its shard, so this holds through splits, merges and moves, and names no shard. Pure functions over lists that nobody changes; stores read
 * from such a position, routers carry it forward, and tokens spell it.
 */

import type { Key } from '../../shard-map/index.ts'
import type { KeyRange } from '../base/index.ts'

/** Everything up to and including `revision` was seen, from `start` to where the next one begins. */
export interface Position {
  readonly start: Key
  readonly revision: number
}

/** Ascending; the first begins where the range does, the last ends with it. Invariant: neighbours differ in their revisions. */
export type Positions = readonly Position[]

/** In place of a revision: nothing of this part was seen, not even what was there before. */
export const UNREAD = -1

/** A part of the keys; without `end` it has none. */
export type KeySpan = KeyRange

export function positionAt(positions: Positions, key: Key): number {
  let low = 0
  let high = positions.length - 1
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    if ((positions[middle] as Position).start <= key) low = middle
    else high = middle - 1
  }
  return positions[low]?.revision ?? UNREAD
}

/** The smallest revision within the span. */
export function lowestWithin(positions: Positions, { start, end }: KeySpan): number {
  let lowest = Number.POSITIVE_INFINITY
  for (let i = 0; i < positions.length; i++) {
    const position = positions[i] as Position
    if (end !== undefined && position.start >= end && i > 0) break
    const next = positions[i + 1]
    if (next !== undefined && next.start <= start) continue
    if (position.revision < lowest) lowest = position.revision
  }
  return lowest
}

/** Everything up to `revision` has been seen in the span, too. `rangeEnd`: where the last position ends. */
export function raiseWithin(
  positions: Positions,
  span: KeySpan,
  revision: number,
  rangeEnd: Key | undefined,
): Positions {
  const [only] = positions
  const isWhole = span.end === undefined || (rangeEnd !== undefined && span.end >= rangeEnd)
  // So it is for nearly all, thousands of times a second.
  if (positions.length === 1 && only !== undefined && isWhole && span.start <= only.start)
    return only.revision >= revision ? positions : [{ start: only.start, revision }]
  return changeWithin(positions, span, (before) => Math.max(before, revision), rangeEnd)
}

/** The positions with another revision in each part of the span. */
export function changeWithin(
  positions: Positions,
  { start, end: spanEnd }: KeySpan,
  change: (revision: number) => number,
  rangeEnd: Key | undefined,
): Positions {
  if (spanEnd !== undefined && spanEnd <= start) return positions
  const end = spanEnd !== undefined && rangeEnd !== undefined && spanEnd >= rangeEnd ? undefined : spanEnd
  const changed: Position[] = []
  const add = (from: Key, revision: number): void => {
    if (changed[changed.length - 1]?.revision !== revision) changed.push({ start: from, revision })
  }
  for (let i = 0; i < positions.length; i++) {
    const { start: from, revision } = positions[i] as Position
    const to = positions[i + 1]?.start
    if ((to !== undefined && to <= start) || (end !== undefined && from >= end)) {
      add(from, revision)
      continue
    }
    if (from < start) add(from, revision)
    add(from < start ? start : from, change(revision))
    if (end !== undefined && (to === undefined || end < to)) add(end, revision)
  }
  return changed
}

/** The part of the positions that lies in the span. */
export function positionsWithin(positions: Positions, { start, end }: KeySpan): Positions {
  const within: Position[] = []
  for (let i = 0; i < positions.length; i++) {
    const { start: from, revision } = positions[i] as Position
    const to = positions[i + 1]?.start
    if ((to !== undefined && to <= start) || (end !== undefined && from >= end)) continue
    within.push({ start: from < start ? start : from, revision })
  }
  return within
}

/** What two spans have in common; undefined when that is nothing. */
export function commonSpan(one: KeySpan, other: KeySpan): KeySpan | undefined {
  const start = one.start > other.start ? one.start : other.start
  const end = one.end === undefined || (other.end !== undefined && other.end < one.end) ? other.end : one.end
  return end !== undefined && end <= start ? undefined : { start, end }
}
