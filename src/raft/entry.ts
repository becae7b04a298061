/**
 * Size accounting for log entries. All byte limits of the core (message size, in-flight window, uncommitted entries,
 * apply pages) use this estimate, which is independent of the wire encoding.
 */
import type { Entry, EntryType } from './types.ts'

export function changesMembership(type: EntryType): boolean {
  return type === 'membership' || type === 'membership-v1'
}

/** Estimate for index, term, type and framing. Must be positive so that empty entries count towards limits. */
const ENTRY_OVERHEAD_BYTES = 16

export function entryBytes(entry: Pick<Entry, 'data'>): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES
}

/** Consecutive entries and their total size. Immutable, so the log write and all peers can share one slice. */
export interface EntrySlice {
  readonly entries: readonly Entry[]
  readonly bytes: number
}

export const EMPTY_SLICE: EntrySlice = { entries: [], bytes: 0 }

/** Returns the longest prefix that fits in `bytesMax`. The first entry is included even if it exceeds the limit. */
export function limitBytes(entries: readonly Entry[], bytesMax: number): EntrySlice {
  let bytes = 0
  let count = 0
  for (const entry of entries) {
    const next = bytes + entryBytes(entry)
    if (next > bytesMax && count > 0) return { entries: entries.slice(0, count), bytes }
    bytes = next
    count += 1
  }
  return { entries, bytes }
}
