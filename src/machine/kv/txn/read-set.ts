/**
 * Read-set validation for optimistic transactions. A key that was absent may have been created and deleted since the
 * read. That is harmless: serializability only requires all reads to be valid at the commit point.
 */
import { assert, present } from '../../../base/index.ts'
import type { MachineData, Needs } from '../../machine.ts'
import { currentRevision } from '../record.ts'
import type { KvCheck, KvRangeCheck, KvTransaction } from '../types.ts'

type Read = Pick<KvTransaction, 'checks' | 'ranges'>

/** Requests the ranges of the read set. One extra key per range is enough to detect a phantom. */
export function needRanges({ ranges }: Read, needs: Needs): void {
  for (const { start, end, found } of ranges)
    needs.ranges.push({ start, end, itemsMax: found.length + 1, isWritten: false })
}

/** Returns the index of the first invalidated read, if any. `data` must contain the keys and exactly these ranges. */
export function firstInvalidRead({ checks, ranges }: Read, data: MachineData): number | undefined {
  for (let index = 0; index < checks.length; index++) {
    const { key, revision } = checks[index] as KvCheck
    if ((currentRevision(data.get(key)) ?? 0) !== revision) return index
  }
  return ranges.length === 0 ? undefined : firstInvalidRange(ranges, checks.length, data)
}

function firstInvalidRange(ranges: readonly KvRangeCheck[], firstIndex: number, data: MachineData): number | undefined {
  if (data.found.length !== ranges.length)
    assert(false, `expected ${ranges.length} fetched ranges, but got ${data.found.length}`)
  const broken = ranges.findIndex((range, position) => !isSame(range, present(data.found[position], 'a range')))
  return broken < 0 ? undefined : firstIndex + broken
}

function isSame({ found }: KvRangeCheck, now: MachineData['found'][number]): boolean {
  if (now.length !== found.length) return false
  return found.every(({ key, revision }, i) => now[i]?.key === key && currentRevision(now[i].head) === revision)
}
