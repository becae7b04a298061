/**
 * Caches the last response to each query, so that a view opened during an outage can show known data. It is kept only
 * in memory, because responses contain user keys.
 */

export interface Known<Value> {
  readonly value: Value
  readonly atMs: number
}

/** Filters create many distinct queries. The least recently stored are evicted. */
const ANSWERS_MAX = 60

export class Answers {
  readonly #known = new Map<string, Known<unknown>>()

  remember(name: string, known: Known<unknown>): void {
    this.#known.delete(name)
    this.#known.set(name, known)
    for (const oldest of this.#known.keys()) {
      if (this.#known.size <= ANSWERS_MAX) return
      this.#known.delete(oldest)
    }
  }

  /** Each name must always be used with the same value type. */
  recall<Value>(name: string): Known<Value> | undefined {
    return this.#known.get(name) as Known<Value> | undefined
  }

  /** Finds one item in a cached list. */
  recallOne<Value>(name: string, isIt: (value: Value) => boolean): Known<Value> | undefined {
    const all = this.recall<readonly Value[]>(name)
    const value = all?.value.find(isIt)
    return all === undefined || value === undefined ? undefined : { value, atMs: all.atMs }
  }
}
