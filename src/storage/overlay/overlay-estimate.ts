/** Estimates a range's size for split decisions, from the engine's estimate, a sample of records and the overlay. */
import type { KeyRange } from '../data-store.ts'
import type { KvStore } from '../kv-store.ts'
import { engineRange } from '../layout.ts'
import type { Overlay } from './overlay.ts'

const SAMPLE_ITEMS = 200
const SAMPLE_BYTES = 256 * 1024

/**
 * The engine's part is exact below 200 records. Above that, it excludes LevelDB's memtables, and the key count derives
 * from the sample's average size. Overlay writes count in full, even if they replace stored records.
 */
export async function estimateSize(
  kv: KvStore,
  overlay: Overlay,
  range: KeyRange,
): Promise<{ bytes: number; keys: number }> {
  if (range.end !== undefined && range.end <= range.start) return { bytes: 0, keys: 0 }
  const pending = estimateOverlay(overlay, range)
  const engine = await estimateEngine(kv, range)
  return { bytes: Math.round(engine.bytes + pending.bytes), keys: Math.round(engine.keys + pending.keys) }
}

/** The overlay's contribution, including overwrites. */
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

async function estimateEngine(kv: KvStore, range: KeyRange): Promise<{ bytes: number; keys: number }> {
  const rows = engineRange(range)
  const iterator = kv.iterate(rows, { reverse: false, keysOnly: false, pageBytes: SAMPLE_BYTES })
  let sampled = 0
  let sampledBytes = 0
  let exhausted = false
  try {
    while (sampled < SAMPLE_ITEMS && sampledBytes < SAMPLE_BYTES && !exhausted) {
      const entries = await iterator.next(SAMPLE_ITEMS - sampled)
      exhausted = entries.length === 0
      for (const [key, value] of entries) sampledBytes += key.length + value.length
      sampled += entries.length
    }
  } finally {
    await iterator.close()
  }
  if (exhausted) return { bytes: sampledBytes, keys: sampled }
  const bytes = Math.max(sampledBytes, await kv.approximateBytes(rows))
  return { bytes, keys: (bytes * sampled) / sampledBytes }
}
