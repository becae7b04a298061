/** Tracks the keys of a data set that grows by inserts, and their sort order, so that scans can be verified. */
import type { KeySpace } from './key-space.ts'

/** Keys with the same first two characters sort by key number, in every layout. */
const LEAD_CHARS = 2

export class RecordSet {
  readonly #keys: KeySpace
  /** Ascending key numbers by their leading characters. */
  readonly #buckets = new Map<string, number[]>()
  readonly #leads: string[] = []
  readonly #inserting = new Set<number>()
  readonly #failed = new Set<number>()
  #count = 0

  /** All of `keys` must have been written. */
  constructor(keys: KeySpace) {
    this.#keys = keys
    while (this.#count < keys.count) this.#add()
  }

  /** No key below this number has an insert in flight. */
  get settledCount(): number {
    return this.#inserting.values().next().value ?? this.#count
  }

  /** Allocates the next key number. */
  insertStarted(): number {
    this.#inserting.add(this.#count)
    return this.#add()
  }

  insertSettled(key: number, succeeded: boolean): void {
    this.#inserting.delete(key)
    if (!succeeded) this.#failed.add(key)
  }

  /** Whether a read that started at the given `settledCount` must find the key. */
  mustExist(key: number, settledCount: number): boolean {
    return key < settledCount && !this.#failed.has(key)
  }

  /** Yields key numbers in key order, starting with `first`. */
  *from(first: number): Generator<number> {
    const start = this.#leads.indexOf(this.#leadOf(first))
    for (let i = start; i < this.#leads.length; i++) {
      const bucket = this.#buckets.get(this.#leads[i] as string) as number[]
      for (let at = i === start ? bucket.indexOf(first) : 0; at < bucket.length; at++) yield bucket[at] as number
    }
  }

  #add(): number {
    const key = this.#count++
    const lead = this.#leadOf(key)
    if (!this.#buckets.has(lead)) {
      this.#buckets.set(lead, [])
      this.#leads.push(lead)
      this.#leads.sort()
    }
    this.#buckets.get(lead)?.push(key)
    return key
  }

  #leadOf(key: number): string {
    return this.#keys.text(key).slice(0, LEAD_CHARS)
  }
}
