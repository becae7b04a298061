/** Counts the injected faults by kind, to show what a run has exercised. */
export class FaultCounts {
  readonly #counts = new Map<string, number>()

  add(kind: string, count = 1): void {
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + count)
  }

  get(kind: string): number {
    return this.#counts.get(kind) ?? 0
  }

  /** By kind, in alphabetical order. */
  toObject(): Record<string, number> {
    return Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)))
  }
}
