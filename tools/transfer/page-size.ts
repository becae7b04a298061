/**
 * How many keys to ask for at a time, by who reads all of a cluster while others use it. A store that reads, packs and sends a page answers nobody else meanwhile, so large values are to come a few at a time: with as
 * many as a page holds, the slowest requests of others took ten times as long.
 */
import { LIMITS } from '../../src/base/index.ts'

const CONSIDERATE_BYTES = 128 * 1024
const KEYS_FIRST = 50
const GROWTH_MAX = 4

interface Sized {
  readonly key: string
  readonly value?: string | Uint8Array | undefined
}

export class PageSize {
  readonly #bytes: number
  #keys = KEYS_FIRST

  constructor(bytes = CONSIDERATE_BYTES) {
    this.#bytes = bytes
  }

  get keys(): number {
    return this.#keys
  }

  /** A page has come: what follows is probably like it. */
  learn(items: readonly Sized[]): void {
    if (items.length === 0) return
    const bytes = items.reduce((sum, { key, value = '' }) => sum + key.length + value.length, 0)
    const fitting = Math.floor((items.length * this.#bytes) / Math.max(1, bytes))
    this.#keys = Math.max(1, Math.min(fitting, this.#keys * GROWTH_MAX, LIMITS.scanPageItemsMax))
  }
}
