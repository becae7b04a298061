/**
 * Bounds a replica's staleness: tracks the latest time by which everything committed is known to be applied here.
 *
 * The proof is a ReadIndex round (Raft §8, Thesis §6.4), whose index covers everything committed before the round
 * began. An ordinary message from the leader proves nothing: it may be delayed or come from a deposed leader, and a
 * lagging replica receives it too. Only `StaleReads` and `Readiness` start such rounds.
 */

/** A round without a response is abandoned after this long. */
const ROUND_LOST_MS = 500
/** Minimum interval between rounds, regardless of the read rate. */
const ROUND_INTERVAL_MS = 20

/** Reported when the age is unknown. It is the largest integer that survives JSON exactly. */
const AGE_UNKNOWN_MS = Number.MAX_SAFE_INTEGER

export class Freshness {
  #asOfMs = Number.NEGATIVE_INFINITY
  #startedMs = Number.NEGATIVE_INFINITY
  /** The id of the round in progress, if any. */
  #readId: number | undefined
  /** A confirmed round whose index has not been applied yet. */
  #confirmed: { readonly index: number; readonly startedMs: number } | undefined

  /** Everything committed by this local time is applied here. Negative infinity if unknown. */
  get asOfMs(): number {
    return this.#asOfMs
  }

  wantsRound(nowMs: number): boolean {
    if (this.#confirmed !== undefined) return false
    return nowMs - this.#startedMs >= (this.#readId === undefined ? ROUND_INTERVAL_MS : ROUND_LOST_MS)
  }

  roundStarted(readId: number, nowMs: number): void {
    this.#readId = readId
    this.#startedMs = nowMs
  }

  /** Returns false if `readId` belongs to a different round. */
  roundConfirmed(readId: number, index: number): boolean {
    if (readId !== this.#readId) return false
    this.#readId = undefined
    this.#confirmed = { index, startedMs: this.#startedMs }
    return true
  }

  /** Advances `asOfMs` if the confirmed index has been applied, and returns whether it did. */
  settle(appliedIndex: number): boolean {
    const confirmed = this.#confirmed
    if (confirmed === undefined || confirmed.index > appliedIndex) return false
    this.#confirmed = undefined
    this.#asOfMs = confirmed.startedMs
    return true
  }
}

/** Returns an upper bound on the data's age in whole milliseconds. */
export function ageMs(asOfMs: number, nowMs: number): number {
  return Number.isFinite(asOfMs) ? Math.ceil(nowMs - asOfMs) : AGE_UNKNOWN_MS
}
