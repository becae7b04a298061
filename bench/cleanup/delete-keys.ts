/**
 * Deletes the benchmark's keys, and no others. A key is deleted only if all of these hold:
 *
 * 1. It is the key that the layout gives to its number.
 * 2. Its value has a valid checksum and contains the same number.
 * 3. It has not been written since that value was read.
 *
 * No record of a run is needed, so this also finds the keys of interrupted runs. Only the ranges
 * that can hold such keys are listed, and only the values of keys that meet the first condition are read.
 */
import { isValueOfKey, type KeyLayout, type KeyRange, keyNumberOf, keyRanges } from '../load/index.ts'
import { hasCode, type KeyStore, PAGE_KEYS, successor } from './key-store.ts'

export interface CleanResult {
  deleted: number
  /** Keys with the name of a benchmark key that had another value, or were written concurrently. */
  kept: number
  /** Ranges that the token does not cover. */
  deniedRanges: number
}

const RANGES_IN_FLIGHT = 16
const KEYS_IN_FLIGHT = 128

/** Rejects if the token covers none of the ranges. After a failure, a second call deletes the remaining keys. */
export async function deleteBenchmarkKeys(
  store: KeyStore,
  prefix: string,
  layouts: readonly KeyLayout[],
  onProgress: (soFar: Readonly<CleanResult>) => void,
): Promise<CleanResult> {
  const result: CleanResult = { deleted: 0, kept: 0, deniedRanges: 0 }
  let denial: unknown
  let rangeCount = 0
  for (const layout of layouts) {
    const ranges = keyRanges(prefix, layout)
    rangeCount += ranges.length
    const keysInFlight = KEYS_IN_FLIGHT / Math.min(RANGES_IN_FLIGHT, ranges.length)
    const cleanKey = async (key: string): Promise<void> => {
      const number = keyNumberOf(key, prefix, layout)
      if (number === undefined) return
      const stored = await store.get(key)
      if (stored === undefined) return
      if (isValueOfKey(stored.value, number) && (await store.deleteIfUnchanged(key, stored.revision))) result.deleted++
      else result.kept++
    }
    const listPage = (start: string, end: string): Promise<readonly string[]> =>
      store.list(start, end, PAGE_KEYS).catch((error: unknown) => {
        if (!hasCode(error, 'PERMISSION_DENIED')) throw error
        result.deniedRanges++
        denial = error
        return []
      })
    await forEachConcurrently(ranges, RANGES_IN_FLIGHT, async ({ start, end }: KeyRange) => {
      for (let from: string | undefined = start; from !== undefined;) {
        const keys = await listPage(from, end)
        await forEachConcurrently(keys, keysInFlight, cleanKey)
        onProgress(result)
        from = keys.length < PAGE_KEYS ? undefined : successor(keys.at(-1) as string)
      }
    })
  }
  if (result.deniedRanges === rangeCount) throw denial
  return result
}

/** After a failure, starts no further item, and rejects once those in flight have settled. */
async function forEachConcurrently<Item>(
  items: readonly Item[],
  concurrency: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    try {
      while (next < items.length) await work(items[next++] as Item)
    } finally {
      next = items.length
    }
  }
  const results = await Promise.allSettled(Array.from({ length: Math.min(concurrency, items.length) }, worker))
  for (const result of results) if (result.status === 'rejected') throw result.reason
}
