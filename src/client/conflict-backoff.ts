/**
 * The pauses between the attempts of one `transact` call. A leader gives the turn to the loser that is closest to its
 * deadline (`src/store/contention/retry-turn.ts`), so an old call retries almost at once. If it keeps losing, the
 * turn does not help it, for example because plain writes do not wait. It then backs off exponentially between short
 * series of attempts. A single attempt would not do, because only a rejection claims the turn.
 */
import type { Random } from '../base/index.ts'

const PAUSE_MS_MAX = 50
/** The age at which a call outranks new ones at the leader. */
const OLD_CALL_MS = 500
const OLD_CALL_PAUSE_MS_MAX = 4
/** A commit that took this much longer than the fastest one, or than two runs, was queued behind other calls. */
const QUEUED_MS = 25
const SERIES_ATTEMPTS = 4
/** The longest backoff is this multiple of the function's duration, so that a cheap function stays in the queue. */
const BACKOFF_RUNS_MAX = 256
const BACKOFF_MS_MAX = 3_000
const BACKOFF_SHARE_MAX = 0.8

/** Returns a function that records a conflict, given the durations of the run and its commit, and returns the pause. */
export function conflictBackoff(
  random: Random,
  timeoutMs: number,
): (runMs: number, commitMs: number, leftMs: number) => number {
  let conflicts = 0
  let lostTurns = 0
  let fastestMs = timeoutMs
  const upTo = (boundMs: number): number => 1 + random.below(Math.max(1, Math.floor(boundMs)))
  return (runMs, commitMs, leftMs) => {
    fastestMs = Math.min(fastestMs, commitMs)
    if (timeoutMs - leftMs < OLD_CALL_MS) return upTo(Math.min(PAUSE_MS_MAX, 2 ** ++conflicts))
    const wasQueued = commitMs > Math.min(fastestMs, 2 * runMs) + QUEUED_MS
    if (wasQueued || ++lostTurns % SERIES_ATTEMPTS > 0) return upTo(OLD_CALL_PAUSE_MS_MAX)
    const runs = Math.min(BACKOFF_RUNS_MAX, 3 ** (lostTurns / SERIES_ATTEMPTS))
    // The limit shrinks as the call ages, so older calls retry more often.
    return upTo(Math.min(Math.max(1, runMs) * runs, BACKOFF_MS_MAX, leftMs * BACKOFF_SHARE_MAX))
  }
}
