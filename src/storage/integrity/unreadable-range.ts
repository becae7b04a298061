/** Locates corruption in an engine whose iterators fail at a corrupt block. */
import { DataStoreError } from '../data-store.ts'
import { ScanPosition } from '../kv-reads.ts'
import type { EngineEntry, EngineRange, KvStore } from '../kv-store.ts'

const PAGE_ITEMS = [4_096, 64, 1]
const PAGE_BYTES = 1024 * 1024

type Visit = (page: readonly EngineEntry[]) => Promise<void>

interface ReadOptions {
  readonly reverse: boolean
  /** Without it, only keys are read. */
  readonly visit?: Visit
  /** The scan ends successfully after about this many records. */
  readonly recordsMax?: number
}

/** Passes the readable records at both ends of the range to `visit`, and returns the part between them, if any. */
export async function findUnreadable(kv: KvStore, range: EngineRange, visit: Visit): Promise<EngineRange | undefined> {
  const remaining = await readUntilCorrupt(kv, range, { reverse: false, visit })
  // Even if the reverse scan completes, the loss is reported: the block may hold records that it cannot see.
  return remaining && ((await readUntilCorrupt(kv, remaining, { reverse: true, visit })) ?? remaining)
}

/** Returns the unread part of the range if the scan meets corruption. */
export async function readUntilCorrupt(
  kv: KvStore,
  range: EngineRange,
  { reverse, visit, recordsMax = Number.POSITIVE_INFINITY }: ReadOptions,
): Promise<EngineRange | undefined> {
  const position = new ScanPosition(range, reverse)
  const options = { reverse, keysOnly: visit === undefined, pageBytes: PAGE_BYTES, checksEachPage: true }
  // A failed page returns nothing, so approach the block again in smaller steps.
  for (const items of PAGE_ITEMS) {
    const iterator = kv.iterate(position.remaining, options)
    try {
      for (let records = 0; ;) {
        const page = await iterator.next(items).catch(ignoreCorruption)
        if (page === undefined) break
        if (page.length === 0 || records >= recordsMax) return undefined
        records += page.length
        await visit?.(page)
        position.advance(page)
      }
    } finally {
      await iterator.close()
    }
  }
  return position.remaining
}

function ignoreCorruption(error: unknown): undefined {
  if (error instanceof DataStoreError && error.code === 'DAMAGED') return undefined
  throw error
}
