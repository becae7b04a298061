/** Reads many keys in bounded memory. The size of a value is unknown until it is read, so they are read in slices. */
import type { ReadBounds } from '../data-store.ts'
import type { BriefSnapshot, EngineKey } from '../kv-store.ts'

/** A short first slice wastes little if the values turn out to be large. */
const FIRST_SLICE_KEYS = 10

/** Returns the leading values, up to the slice that exceeds `bytesMax`. Closes the snapshot. */
export async function getInSlices(
  snapshot: BriefSnapshot,
  keys: readonly EngineKey[],
  { bytesMax, sliceKeys }: ReadBounds,
): Promise<(Uint8Array | undefined)[]> {
  const values: (Uint8Array | undefined)[] = []
  let bytes = 0
  try {
    while (values.length < keys.length && bytes <= bytesMax) {
      const count = values.length === 0 ? Math.min(FIRST_SLICE_KEYS, sliceKeys) : sliceKeys
      for (const value of await snapshot.getMany(keys.slice(values.length, values.length + count))) {
        values.push(value)
        bytes += value?.length ?? 0
      }
    }
    return values
  } finally {
    await snapshot.close()
  }
}
