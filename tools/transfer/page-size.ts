/**
 * Adapts the page length of a bulk scan to the size of the values. A store serves no other request while it encodes a
 * page, and full pages of large values raise foreground tail latency tenfold.
 */
import { LIMITS } from '../../src/base/index.ts'

const LOW_IMPACT_BYTES = 128 * 1024
const KEYS_FIRST = 50
const GROWTH_MAX = 4

interface Sized {
  readonly key: string
  readonly value?: string | Uint8Array | undefined
}

export class PageSize {
  readonly #bytes: number
  #keys = KEYS_FIRST

  constructor(bytes = LOW_IMPACT_BYTES) {
    this.#bytes = bytes
  }

  get keys(): number {
    return this.#keys
  }

  /** Sizes the next page on the assumption that it resembles this one. */
  learn(items: readonly Sized[]): void {
    if (items.length === 0) return
    const bytes = items.reduce((sum, { key, value = '' }) => sum + key.length + value.length, 0)
    const fitting = Math.floor((items.length * this.#bytes) / Math.max(1, bytes))
    this.#keys = Math.max(1, Math.min(fitting, this.#keys * GROWTH_MAX, LIMITS.scanPageItemsMax))
  }
}
