/**
 * Data that come from another cluster, or from another time of this one, get higher revisions than they had there. So a program that remembers one from there, as the token of a lock or the position of
 * a watch, does not take a new one for an older.
 */
import { LIMITS } from '../../src/base/index.ts'
import type { Session } from '../cli/index.ts'

/** Later revisions that the other cluster may give lie below the next multiple of this. */
const STEP = 2 ** 40

/** The revision from which on data go on that had `revision` at most. */
export function revisionAbove(revision: number): number {
  return Math.min(LIMITS.raisedRevisionMax, (Math.floor(revision / STEP) + 1) * STEP)
}

/** Done twice it does nothing more. Needs a token of role `admin`. */
export async function raiseRevisions(session: Session, above: number, untilMs: number | undefined): Promise<void> {
  await session.client.send({
    method: 'POST',
    path: '/admin/revisions',
    isHarmless: true,
    untilMs,
    headers: { 'Content-Type': 'application/json' },
    body: Buffer.from(JSON.stringify({ above })),
  })
}
