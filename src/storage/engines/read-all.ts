/** Reads a small range completely. Used for the data store's own records at open. */
import type { EngineEntry, EngineRange, KvStore } from '../kv-store.ts'

const PAGE_ITEMS = 1000
const PAGE_BYTES = 1024 * 1024

/** Everything in the range, or its first `itemsMax` entries. */
export async function readAll(
  kv: KvStore,
  range: EngineRange,
  itemsMax = Number.POSITIVE_INFINITY,
): Promise<EngineEntry[]> {
  const iterator = kv.iterate(range, { reverse: false, keysOnly: false, pageBytes: PAGE_BYTES })
  const all: EngineEntry[] = []
  try {
    while (all.length < itemsMax) {
      const entries = await iterator.next(Math.min(PAGE_ITEMS, itemsMax - all.length))
      if (entries.length === 0) break
      all.push(...entries)
    }
    return all
  } finally {
    await iterator.close()
  }
}
