/** Tracks which part of its range a scan has passed, including the gaps between the records. */
import type { EngineEntry, EngineRange } from '../kv-store.ts'

export class ScanPosition {
  readonly #reverse: boolean
  #remaining: EngineRange

  constructor(range: EngineRange, reverse: boolean) {
    this.#remaining = range
    this.#reverse = reverse
  }

  get remaining(): EngineRange {
    return this.#remaining
  }

  /** If the scan has entered one of the ranges, moves past it and returns the part that was skipped. */
  skip(ranges: readonly EngineRange[]): EngineRange | undefined {
    const { start, end } = this.#remaining
    for (const range of ranges) {
      const part = { start: range.start > start ? range.start : start, end: range.end < end ? range.end : end }
      if (part.start >= part.end || (this.#reverse ? part.end !== end : part.start !== start)) continue
      this.#remaining = this.#reverse ? { start, end: part.start } : { start: part.end, end }
      return part
    }
    return undefined
  }

  /** Returns the range that the page covers. An empty page covers the remainder. */
  advance(page: readonly EngineEntry[]): EngineRange {
    const { start, end } = this.#remaining
    const last = page.at(-1)?.[0]
    if (this.#reverse) {
      this.#remaining = { start, end: last ?? start }
      return { start: this.#remaining.end, end }
    }
    this.#remaining = { start: last === undefined ? end : `${last}\0`, end }
    return { start, end: this.#remaining.start }
  }
}
