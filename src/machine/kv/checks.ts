/**
 * Whether what a transaction has read is still so. A key that was absent, or a range that was empty, may have been something else in between: what counts is that everything which was read is
 * true at the one moment at which the writes happen.
 */
import { assert, present } from '../../base/index.ts'
import type { MachineData, Needs } from '../machine.ts'
import { currentRevision } from './record.ts'
import type { KvCheck, KvRangeCheck, KvTransaction } from './types.ts'

type Read = Pick<KvTransaction, 'checks' | 'ranges'>

/** Names the ranges; the keys are named with those that the writes read. One key more than were found tells that there are more. */
export function needRanges({ ranges }: Read, needs: Needs): void {
  for (const { start, end, found } of ranges)
    needs.ranges.push({ start, end, itemsMax: found.length + 1, isWritten: false })
}

/** The first check that does not hold, as `index` in the result `conflict`; undefined when all do. Invariant: `data` knows the keys, and the ranges alone. */
export function brokenCheck({ checks, ranges }: Read, data: MachineData): number | undefined {
  for (let index = 0; index < checks.length; index++) {
    const { key, revision } = checks[index] as KvCheck
    if ((currentRevision(data.get(key)) ?? 0) !== revision) return index
  }
  return ranges.length === 0 ? undefined : brokenRange(ranges, checks.length, data)
}

function brokenRange(ranges: readonly KvRangeCheck[], firstIndex: number, data: MachineData): number | undefined {
  if (data.found.length !== ranges.length) assert(false, `${data.found.length} ranges were read`)
  const broken = ranges.findIndex((range, position) => !isSame(range, present(data.found[position], 'a range')))
  return broken < 0 ? undefined : firstIndex + broken
}

function isSame({ found }: KvRangeCheck, now: MachineData['found'][number]): boolean {
  if (now.length !== found.length) return false
  return found.every(({ key, revision }, i) => now[i]?.key === key && currentRevision(now[i].head) === revision)
}
