/** Combines the incremental count, the key sample and the engine's estimate into the best known size of a range. */
import type { Interruption, KeyRange, RangeSize } from '../data-store.ts'
import type { RangeCompactor } from '../engines/range-compactor.ts'
import { combinedKeys, type SizeScanner } from '../engines/size-scanner.ts'
import type { KvStore } from '../kv-store.ts'
import type { KeyCounts } from '../sampling/key-counts.ts'
import type { Overlay } from './overlay.ts'
import { estimateOverlay, estimateSize } from './overlay-estimate.ts'

interface RangeSizerParts {
  readonly kv: KvStore
  readonly overlay: Overlay
  readonly scanner: SizeScanner
  readonly keyCounts: KeyCounts
  readonly compactor: RangeCompactor
  /** Receives the compactions that a count has started. */
  readonly track: (work: Promise<unknown>) => void
}

export class RangeSizer {
  readonly #parts: RangeSizerParts

  constructor(parts: RangeSizerParts) {
    this.#parts = parts
  }

  async measure(range: KeyRange, version: number, itemsMax: number, signal?: Interruption): Promise<RangeSize> {
    const { kv, overlay, scanner, keyCounts, compactor, track } = this.#parts
    if (range.end !== undefined && range.end <= range.start) return { bytes: 0, keys: 0, isSettled: true }
    const pending = estimateOverlay(overlay, range)
    // Unflushed writes could land behind the scan position, so the count is final only without them.
    const asOf = pending.keys === 0 ? version : undefined
    const scan = await scanner.advance(range, itemsMax, asOf)
    const compaction = compactor.consider(scan.walked)
    if (compaction !== undefined) track(compaction)
    const isCounted = scan.asOf === version
    // A sample is never final, because it can miss many small records between large ones.
    const isSettled = isCounted && !compactor.isDue(scan.walked)
    const sampled = isCounted ? undefined : await keyCounts.estimate(range, asOf, scanner.scans, signal)
    const countedKeys = Math.round(scan.count.keys + pending.keys)
    if (scan.isWhole && !scan.isLarge) {
      // A count takes minutes, so it may predate most of a load or a deletion that a sample has seen.
      if (sampled !== undefined && (sampled.isCurrent || sampled.scan > scan.startScan + 1))
        return { bytes: sampled.bytes, keys: combinedKeys(scan.count, sampled), isSettled }
      return { bytes: Math.round(scan.count.bytes + pending.bytes), keys: countedKeys, isSettled }
    }
    const size = await estimateSize(kv, overlay, range)
    if (scan.isLarge) {
      const sampledKeys =
        sampled && combinedKeys(scan.count, { bytes: sampled.bytes, keys: Math.round(sampled.keys * sampled.growth) })
      return { bytes: size.bytes, keys: isCounted ? countedKeys : (sampledKeys ?? size.keys), isSettled }
    }
    const bytes = Math.max(size.bytes, Math.round(scan.count.bytes + pending.bytes))
    return { bytes, keys: Math.max(sampled?.keys ?? size.keys, countedKeys), isSettled: false }
  }
}
