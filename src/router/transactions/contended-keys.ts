/** Keys on which this router's transactions recently conflicted. Their writers take a turn before they prepare. */
import type { Key } from '../../../shard-map/index.ts'

const RETENTION_MS = 10_000
const KEYS_MAX = 1_000

export class ContendedKeys {
  /** Expiry times, ordered from the least to the most recent conflict. */
  readonly #untilMs = new Map<Key, number>()

  mark(key: Key, nowMs: number): void {
    this.#untilMs.delete(key)
    this.#untilMs.set(key, nowMs + RETENTION_MS)
    const [oldest] = this.#untilMs.keys()
    if (this.#untilMs.size > KEYS_MAX && oldest !== undefined) this.#untilMs.delete(oldest)
  }

  has(key: Key, nowMs: number): boolean {
    // Fast path: usually no key is contended.
    if (this.#untilMs.size === 0) return false
    const untilMs = this.#untilMs.get(key)
    if (untilMs === undefined) return false
    if (untilMs <= nowMs) this.#untilMs.delete(key)
    return untilMs > nowMs
  }
}
