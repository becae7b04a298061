/**
 * Caches the last response to each query, so that a view opened during an outage can show known data. It is kept only
 * in memory, because responses contain user keys.
 */

export interface Known<Value> {
  readonly value: Value
  readonly atMs: number
}

/** Filters create many distinct queries. The least recently stored are evicted. */
const RESPONSES_MAX = 60

export class ResponseCache {
  readonly #known = new Map<string, Known<unknown>>()

  set(name: string, known: Known<unknown>): void {
    this.#known.delete(name)
    this.#known.set(name, known)
    for (const oldest of this.#known.keys()) {
      if (this.#known.size <= RESPONSES_MAX) return
      this.#known.delete(oldest)
    }
  }

  /** Each name must always be used with the same value type. */
  get<Value>(name: string): Known<Value> | undefined {
    return this.#known.get(name) as Known<Value> | undefined
  }

  /** Finds one item in a cached list. */
  find<Value>(name: string, matches: (value: Value) => boolean): Known<Value> | undefined {
    const all = this.get<readonly Value[]>(name)
    const value = all?.value.find(matches)
    return all === undefined || value === undefined ? undefined : { value, atMs: all.atMs }
  }
}
