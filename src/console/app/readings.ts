/** Recent samples for sparklines: backfilled from the metric history, then extended on each refresh. */

export interface Reading {
  readonly atMs: number
  readonly value: number
}

const RETENTION_MS = 10 * 60_000

export class Readings {
  readonly #series = new Map<string, Reading[]>()
  /** Whether the backfill has been requested. */
  isBackfillRequested = false

  add(name: string, atMs: number, value: number): void {
    const series = this.#series.get(name) ?? []
    series.push({ atMs, value })
    while ((series[0]?.atMs ?? atMs) < atMs - RETENTION_MS) series.shift()
    this.#series.set(name, series)
  }

  /** Prepends historical samples, given oldest first. */
  begin(name: string, before: readonly Reading[]): void {
    const seen = this.of(name)
    const firstMs = seen[0]?.atMs ?? Number.POSITIVE_INFINITY
    this.#series.set(name, [...before.filter(({ atMs }) => atMs < firstMs), ...seen])
  }

  of(name: string): readonly Reading[] {
    return this.#series.get(name) ?? []
  }
}
