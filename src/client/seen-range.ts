/**
 * The read-set entry of one scan: the part of the range that was consumed, and its keys. The rest may change freely.
 */
import type { Key } from '../../shard-map/index.ts'
import { latin1ToBytes } from '../base/index.ts'
import type { TxnCondition } from './types.ts'

export class SeenRange {
  readonly #start: Key
  readonly #end: Key | undefined
  readonly #isReverse: boolean
  readonly #found: { readonly key: Uint8Array; readonly revision: number }[] = []
  /** The last key consumed. */
  #reached: Key | undefined
  #seenCount = 0
  #isWhole = false

  constructor(start: Key, end: Key | undefined, isReverse: boolean) {
    this.#start = start
    this.#end = end
    this.#isReverse = isReverse
  }

  covers(key: Key): boolean {
    return key >= this.#start && (this.#end === undefined || key < this.#end)
  }

  /** Compares keys in the direction of the scan. */
  isBefore(one: Key, other: Key): boolean {
    return this.#isReverse ? one > other : one < other
  }

  found(key: Uint8Array, revision: number): void {
    this.#found.push({ key, revision })
  }

  reach(key: Key): void {
    this.#reached = key
    this.#seenCount = this.#found.length
  }

  reachEnd(): void {
    this.#isWhole = true
  }

  get hasSeen(): boolean {
    return this.#isWhole || this.#reached !== undefined
  }

  get condition(): TxnCondition {
    let [start, end] = [this.#start, this.#end]
    if (!this.#isWhole && this.#reached !== undefined) {
      if (this.#isReverse) start = this.#reached
      else end = `${this.#reached}\0`
    }
    // A scan that is still running may have found a key that it has not yet reached.
    const seen = this.#found.slice(0, this.#seenCount)
    const holds = this.#isReverse ? seen.reverse() : seen
    return { start: latin1ToBytes(start), holds, ...(end === undefined ? {} : { end: latin1ToBytes(end) }) }
  }
}
