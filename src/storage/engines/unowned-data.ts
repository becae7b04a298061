/**
 * Measures the live data between the running replicas. It belongs to damaged replicas, whose ranges are unknown, and
 * changes only when a range is installed or destroyed.
 */
import { DataStoreError } from '../data-store.ts'
import type { EngineKey, EngineRange } from '../kv-store.ts'
import { liveSlices, type RawReader } from './live-slices.ts'

const READ_BYTES_MAX = 256 * 1024 * 1024

export class UnownedData {
  readonly #kv: RawReader
  readonly #gaps = new Map<EngineKey, { readonly end: EngineKey; liveBytes?: number }>()

  constructor(kv: RawReader) {
    this.#kv = kv
  }

  /** Whether a gap was too large to read, and so may have a corrupt table. */
  get hasUnreadGap(): boolean {
    return [...this.#gaps.values()].some(({ liveBytes }) => liveBytes === Number.POSITIVE_INFINITY)
  }

  forget({ start, end }: EngineRange): void {
    for (const [gapStart, gap] of this.#gaps) if (gapStart < end && start < gap.end) this.#gaps.delete(gapStart)
  }

  /** Infinite if the gap is too large to read. Undefined if it has a corrupt table. */
  async liveBytesIn({ start, end }: EngineRange): Promise<number | undefined> {
    let gap = this.#gaps.get(start)
    if (gap?.end === end) return gap.liveBytes
    this.forget({ start, end })
    gap = { end }
    this.#gaps.set(start, gap)
    try {
      for await (const slice of liveSlices(this.#kv, { start, end }, READ_BYTES_MAX)) {
        gap.liveBytes = slice.end === end ? slice.liveBytes : Number.POSITIVE_INFINITY
        break
      }
    } catch (error) {
      if (error instanceof DataStoreError && error.code === 'DAMAGED') return undefined
      this.#gaps.delete(start)
      throw error
    }
    return gap.liveBytes
  }
}
