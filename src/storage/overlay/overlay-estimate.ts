/** Estimates the size of a range's unflushed writes. They count in full, even if they replace stored records. */
import type { KeyRange } from '../data-store.ts'
import type { Overlay } from './overlay.ts'

export function estimateOverlay(overlay: Overlay, range: KeyRange): { bytes: number; keys: number } {
  let overlayBytes = 0
  let overlayKeys = 0
  for (const generation of overlay.generations(range)) {
    const keys = generation.order.estimateCount(range.start, range.end)
    overlayKeys += keys
    if (generation.size > 0) overlayBytes += (generation.dataBytes * keys) / generation.size
    const inRuns = generation.sortedRuns.estimate(range)
    overlayKeys += inRuns.keys
    overlayBytes += inRuns.bytes
  }
  return { bytes: overlayBytes, keys: overlayKeys }
}
