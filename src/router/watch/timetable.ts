/**
 * A bucketed timer queue for thousands of items, where a tick only processes the items that are due. It does not
 * deduplicate: call `forget` before scheduling an item again.
 */
export class Timetable<T> {
  readonly #stepMs: number
  /** Buckets by time divided by the step length. */
  readonly #steps = new Map<number, Set<T>>()

  constructor(stepMs: number) {
    this.#stepMs = stepMs
  }

  /** Schedules an item and returns its bucket for `forget`. It may fire up to one step early, but never late. */
  put(item: T, dueMs: number): number {
    const step = Math.floor(dueMs / this.#stepMs)
    const others = this.#steps.get(step)
    if (others === undefined) this.#steps.set(step, new Set([item]))
    else others.add(item)
    return step
  }

  /** Has no effect if the item has already fired. */
  forget(item: T, step: number): void {
    this.#steps.get(step)?.delete(item)
  }

  /** Removes and returns the items that are due. */
  take(nowMs: number): T[] {
    const due: T[] = []
    for (const [step, items] of this.#steps) {
      if (step * this.#stepMs > nowMs) continue
      this.#steps.delete(step)
      due.push(...items)
    }
    return due
  }
}
