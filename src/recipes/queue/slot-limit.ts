/** The number of jobs that a worker may run at once. It falls under throttling, and recovers as jobs complete. */
export class SlotLimit {
  readonly concurrency: number
  #limit: number

  constructor(concurrency: number) {
    this.concurrency = concurrency
    this.#limit = concurrency
  }

  get limit(): number {
    return Math.floor(this.#limit)
  }

  /** Jobs that started under the same limit halve it only once. */
  halve(limitAtStart: number): void {
    this.#limit = Math.min(this.#limit, Math.ceil(limitAtStart / 2))
  }

  /** Adds one slot after each slot has completed a job. */
  grow(): void {
    this.#limit = Math.min(this.concurrency, this.#limit + 1 / this.limit)
  }
}
