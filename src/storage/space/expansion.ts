/** Estimates how much compressed tables grow when compactions rewrite them without compression. */
import type { EngineRange, KvStore } from '../kv-store.ts'
import { liveSlices, type RawReader, unlessDamaged } from './live-data.ts'
import type { SurveyedExtent } from './surveyor.ts'

/** The best ratio of Snappy. A higher one means that records are still in the memtable. */
const RATIO_MAX = 22
const SAMPLE_BYTES = 256 * 1024

type Engine = Pick<KvStore, 'approximateBytes'> & RawReader

/** The result maps bytes on disk to their uncompressed size, as if they belonged to the extents that compress best. */
export async function measureExpansion(
  kv: Engine,
  extents: readonly SurveyedExtent[],
): Promise<(bytes: number) => number> {
  const compressed: { readonly bytes: number; readonly ratio: number }[] = []
  for (const extent of extents) {
    const { bytes, liveBytes } = extent
    if (bytes === 0) continue
    const ratio = liveBytes === undefined ? await sampleRatio(kv, extent).catch(unlessDamaged) : liveBytes / bytes
    if (ratio > 1) compressed.push({ bytes, ratio: Math.min(RATIO_MAX, ratio) })
  }
  compressed.sort((one, other) => other.ratio - one.ratio)
  return (bytes) => {
    let [rest, result] = [bytes, 0]
    for (const extent of compressed) {
      const taken = Math.min(rest, extent.bytes)
      result += taken * extent.ratio
      rest -= taken
    }
    return result + rest
  }
}

/** For the metadata rows, the expiry index, and shards that have not been measured yet. */
async function sampleRatio(kv: Engine, range: EngineRange): Promise<number> {
  for await (const slice of liveSlices(kv, range, SAMPLE_BYTES))
    return slice.liveBytes / Math.max(1, await kv.approximateBytes(slice))
  return 1
}
