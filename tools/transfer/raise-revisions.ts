/**
 * Raises the revisions of a cluster, so that fencing tokens, ETags and resume tokens from another cluster are stale.
 */
import { type Clock, LIMITS, revisionFloor } from '../../src/base/index.ts'
import type { Session } from '../cli/index.ts'

export function floorAbove(highestKnown: number, clock: Clock): number {
  return Math.min(LIMITS.raisedRevisionMax, revisionFloor(highestKnown, clock.wallMs()))
}

/** Returns the new floor, which is above `highestKnown`. Safe to retry. Requires a token with the `admin` role. */
export async function raiseRevisions(session: Session, highestKnown: number, untilMs?: number): Promise<number> {
  const above = floorAbove(highestKnown, session.context.clock)
  await session.client.send({
    method: 'POST',
    path: '/admin/revisions',
    isIdempotent: true,
    untilMs,
    headers: { 'Content-Type': 'application/json' },
    body: Buffer.from(JSON.stringify({ above })),
  })
  return above
}
