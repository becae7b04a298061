/**
 * Schedules the size scans of the metadata rows or the expiry index, which all replicas share. Rows are recounted only
 * after a share of them has changed, so the cost of a write does not grow with the store.
 */
import type { KeyRange } from '../data-store.ts'
import type { SizeScanner } from './size-scanner.ts'

const SCAN_ITEMS = 1_000
const CHANGED_SHARE = 1 / 8

export class SharedRange {
  readonly range: KeyRange
  /** The number of rows written or deleted. */
  #version = 0
  /** A count of an earlier version is outdated. */
  #versionMin = 0
  #counted: { readonly version: number; readonly rows: number } | undefined

  constructor(range: KeyRange) {
    this.range = range
  }

  get version(): number {
    return this.#version
  }

  /** Whether few rows have changed since they were counted. */
  get isSettled(): boolean {
    if (this.#counted === undefined) return false
    const { version, rows } = this.#counted
    return version >= this.#versionMin && this.#version - version <= rows * CHANGED_SHARE
  }

  changed(): void {
    this.#version++
  }

  /** Records a change of unknown size. */
  invalidate(): void {
    this.#versionMin = ++this.#version
  }

  /** Scans up to `steps` times `SCAN_ITEMS` more rows if a count is due. With `isUrgent`, any change makes it due. */
  async advance(scanner: SizeScanner, isUrgent: boolean, steps: number): Promise<void> {
    if (isUrgent ? this.#counted?.version === this.#version : this.isSettled) return
    const before = this.#counted?.version
    for (let step = 0; step < steps && this.#counted?.version === before; step++) {
      const { asOf, count } = await scanner.advance(this.range, SCAN_ITEMS, this.#version)
      if (asOf !== undefined) this.#counted = { version: asOf, rows: count.keys }
    }
  }
}
