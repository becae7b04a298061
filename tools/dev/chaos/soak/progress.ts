/** The liveness check of a soak test. An invariant holds trivially for a workload that never completes any work. */

/** Far longer than any fault, so that it includes periods without one. */
const STALL_MS_MAX = 5 * 60_000

/** A workload must progress before the cluster is healed and afterwards, and must not stall in between. */
export class Progress {
  #firstMs = Number.POSITIVE_INFINITY
  #lastMs: number
  #longestStallMs = 0

  constructor(startMs: number) {
    this.#lastMs = startMs
  }

  record(nowMs: number): void {
    this.#firstMs = Math.min(this.#firstMs, nowMs)
    this.#longestStallMs = Math.max(this.#longestStallMs, nowMs - this.#lastMs)
    this.#lastMs = nowMs
  }

  hasAdvancedSince(timeMs: number): boolean {
    return this.#lastMs > timeMs
  }

  /** Returns undefined if the workload has passed. */
  failure(healedMs: number): string | undefined {
    if (this.#firstMs > healedMs) return 'no progress before the cluster was healed'
    if (!this.hasAdvancedSince(healedMs)) return 'no progress after the cluster was healed'
    if (this.#longestStallMs > STALL_MS_MAX) return `no progress for ${Math.round(this.#longestStallMs / 1_000)} s`
    return undefined
  }
}
