/**
 * The turn on a contended key or range. A winner that starts its next transaction at once would beat every loser that
 * is slower or farther from the leader. The recent loser with the earliest deadline therefore has the turn, and the
 * transactions that it outranks wait. This lets clients back off without starving: a call that returns from a pause
 * is among the oldest, and takes the turn with its first conflict.
 */
import { outranks } from './deadline-order.ts'

/** The time that a loser gets to read again and commit. */
const TURN_MS = 100
/** The wait for a loser that may never retry. */
const HEAD_START_MS = 25

export class RetryTurn {
  #deadlineMs = Number.POSITIVE_INFINITY
  #claimedMs = Number.NEGATIVE_INFINITY
  #retriedMs = Number.NEGATIVE_INFINITY

  isOver(nowMs: number): boolean {
    return nowMs >= this.#claimedMs + TURN_MS
  }

  /** Gives the turn to a loser, unless one with an earlier deadline has it. */
  claim(deadlineMs: number, nowMs: number): void {
    // The attempts of a call share a deadline, whereas the deadlines of separate calls advance with the clock.
    const toleranceMs = (nowMs - this.#claimedMs) / 2
    const laterMs = deadlineMs - this.#deadlineMs
    if (Math.abs(laterMs) < toleranceMs) this.#retriedMs = nowMs
    if (laterMs >= toleranceMs && !this.isOver(nowMs)) return
    this.#deadlineMs = deadlineMs
    this.#claimedMs = nowMs
  }

  /** Frees the turn if the transaction that has gone ahead may be its holder. */
  use(deadlineMs: number): void {
    if (!this.#outranks(deadlineMs)) this.#deadlineMs = Number.POSITIVE_INFINITY
  }

  /** Whether a transaction that arrived at `arrivedMs` must still wait. */
  delays(deadlineMs: number, arrivedMs: number, nowMs: number): boolean {
    const waitMs = nowMs < this.#retriedMs + TURN_MS ? TURN_MS : HEAD_START_MS
    return nowMs < arrivedMs + waitMs && !this.isOver(nowMs) && this.#outranks(deadlineMs)
  }

  #outranks(deadlineMs: number): boolean {
    return outranks({ deadlineMs: this.#deadlineMs }, { deadlineMs })
  }
}
