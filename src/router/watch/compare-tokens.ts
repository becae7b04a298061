/** Compares resume tokens of the same key range, for tools that must know whether a watch has caught up. */
import type { Key } from '../../../shard-map/index.ts'
import { type KeySpan, lowestWithin, type Position, type Positions, positionAt } from '../../protocol/index.ts'
import { decodeToken } from './watch-token.ts'

/** Whether `token` is at or beyond `goal` for every key. False if either is invalid for this range. */
export function tokenReaches(span: KeySpan, token: string, goal: string): boolean {
  const [at, wanted] = [decodeToken(span, token), decodeToken(span, goal)]
  return at !== undefined && wanted !== undefined && positionsReach(span, at, wanted)
}

export function positionsReach(span: KeySpan, at: Positions, wanted: Positions): boolean {
  return partsOf(wanted, span).every((part) => lowestWithin(at, part) >= part.revision)
}

/** The highest revision in a token, or 0 if it is invalid. */
export function tokenRevision(span: KeySpan, token: string): number {
  return Math.max(0, ...(decodeToken(span, token) ?? []).map(({ revision }) => revision))
}

/**
 * Returns a test for whether a watch at `token` has delivered a given write. It is always false for an invalid token.
 */
export function tokenCoverage(span: KeySpan, token: string): (key: Key, revision: number) => boolean {
  const positions = decodeToken(span, token)
  return (key, revision) => positions !== undefined && positionAt(positions, key) >= revision
}

/** Adds the end key to each position. */
export function partsOf(positions: Positions, { end }: KeySpan): (Position & KeySpan)[] {
  return positions.map((position, index) => ({ ...position, end: positions[index + 1]?.start ?? end }))
}
