/**
 * Chooses the revision from which a cluster continues after a restore, an unsafe recovery or a mirror switchover.
 *
 * The floor must exceed revisions that the caller cannot see, such as those issued after an earlier restore of the same
 * backup. It is therefore the wall-clock time in microseconds since 2020. While no shard averages a million writes per
 * second, revisions stay below that clock, so a later floor exceeds all of them. The range lasts until the year 2162.
 */
import { LIMITS } from './limits.ts'

const EPOCH_MS = 1_577_836_800_000
const REVISIONS_PER_MS = 1_000
/** Tolerated skew between this clock and the one that chose the previous floor. */
const SKEW_MS_MAX = 60_000
const GAP_MIN = 2 ** 20
/** Used when the clock is evidently wrong. Covers twelve days at a million writes per second. */
const GAP_WITHOUT_CLOCK = 2 ** 40

/** Returns a floor above `highestKnown` and above every revision issued before `wallMs`. */
export function revisionFloor(highestKnown: number, wallMs: number): number {
  const byClock = Math.floor((wallMs - EPOCH_MS) * REVISIONS_PER_MS)
  const isClockPlausible = byClock + SKEW_MS_MAX * REVISIONS_PER_MS > highestKnown && byClock < LIMITS.raisedRevisionMax
  return isClockPlausible ? Math.max(byClock, highestKnown + GAP_MIN) : highestKnown + GAP_WITHOUT_CLOCK
}
