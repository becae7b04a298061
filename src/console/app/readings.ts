/** Recent samples for sparklines: extended on each refresh of the overview, and completed from the metric history. */

export interface Reading {
  readonly atMs: number
  readonly value: number
}

const RETENTION_MS = 10 * 60_000
/** Samples that are further apart have a gap between them. The metric history has one every ten seconds. */
export const GAP_MS = 15_000
/** A historical sample is not needed this close to another. */
const NEAR_MS = 2_500

export class Readings {
  readonly #series = new Map<string, readonly Reading[]>()

  add(name: string, atMs: number, value: number): void {
    this.#series.set(name, [...this.of(name).filter((each) => each.atMs >= atMs - RETENTION_MS), { atMs, value }])
  }

  /** Adds historical samples for the times that have none. */
  fill(name: string, history: readonly Reading[]): void {
    const seen = this.of(name)
    const missing = history.filter(({ atMs }) => seen.every((each) => Math.abs(each.atMs - atMs) > NEAR_MS))
    this.#series.set(
      name,
      [...seen, ...missing].sort((a, b) => a.atMs - b.atMs),
    )
  }

  of(name: string): readonly Reading[] {
    return this.#series.get(name) ?? []
  }
}
