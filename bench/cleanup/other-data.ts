/**
 * Detects whether a database holds keys that no benchmark wrote. The scan ends at the first such key.
 *
 * Its cost is bounded after a large benchmark too: it verifies one value per key prefix, and skips the rest of a range
 * after a full page of benchmark keys. It can therefore miss a foreign key in the midst of those. That is acceptable for
 * a warning; deletion verifies every key.
 */
import { isValueOfKey, parseKey } from '../load/index.ts'
import { type KeyStore, PAGE_KEYS, successor } from './key-store.ts'

export async function hasOtherData(store: KeyStore): Promise<boolean> {
  const verified = new Set<string>()
  for (let start = ''; ;) {
    const keys = await store.list(start, undefined, PAGE_KEYS)
    const rangeEnds = new Set<string>()
    for (const key of keys) {
      const parsed = parseKey(key)
      if (parsed === undefined) return true
      rangeEnds.add(parsed.range.end)
      const series = `${parsed.layout} ${parsed.prefix}`
      if (verified.has(series)) continue
      const stored = await store.get(key)
      if (stored === undefined) continue
      if (!isValueOfKey(stored.value, parsed.number)) return true
      verified.add(series)
    }
    if (keys.length < PAGE_KEYS) return false
    const [rangeEnd = ''] = rangeEnds
    start = rangeEnds.size === 1 ? rangeEnd : successor(keys.at(-1) as string)
  }
}
