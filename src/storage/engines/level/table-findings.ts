/** Translates the flaws of a table into the key ranges that are lost. */
import { rangesOverlap } from '../../../base/index.ts'
import type { Loss } from '../../integrity/scrubber.ts'
import type { EngineRange } from '../../kv-store.ts'
import { hasOwnKeys, userPart } from '../../layout.ts'
import { type LiveTable, nameOf } from './manifest.ts'
import { rangeBetween } from './stored-keys.ts'
import type { Defect } from './table-check.ts'

/** A table with more flaws is discarded entirely. */
const DEFECTS_MAX = 32

/** The corruption may now be anywhere in the table's key range. */
export const COMPACTED: Defect = whole('was corrupt when it was compacted')

export function whole(reason: string): Defect {
  return { kind: 'table', reason }
}

export function limited(defects: readonly Defect[]): readonly Defect[] {
  return defects.length > DEFECTS_MAX ? [whole('is damaged')] : defects
}

interface Finding {
  readonly reason: string
  /** The flaw affects the data store's own records and cannot be excised. */
  readonly isOwn: boolean
  readonly keys: EngineRange
  readonly loss: Loss | undefined
}

export function describe(table: LiveTable, defect: Defect): Finding {
  const name = nameOf(table)
  const keys =
    defect.kind === 'block'
      ? rangeBetween(defect.after ?? table.firstKey, defect.upTo)
      : rangeBetween(table.firstKey, table.lastKey)
  const description = { block: 'has a part that fails its checksum', filter: 'has a damaged filter', table: '' }[
    defect.kind
  ]
  const reason = `the file ${name} ${defect.kind === 'table' ? defect.reason : description}`
  const range = userPart(keys)
  // A corrupt filter may have hidden user keys. The data store's own records are read by scans, which ignore filters.
  const isOwn = hasOwnKeys(keys) && defect.kind !== 'filter'
  return { reason, isOwn, keys, loss: range === undefined ? undefined : { range, reason } }
}

export function overlaps({ firstKey, lastKey }: LiveTable, ranges: readonly EngineRange[]): boolean {
  const keys = rangeBetween(firstKey, lastKey)
  return ranges.some((range) => rangesOverlap(range, keys))
}

/** The tables of `suspects` come first, and then the upper levels, which are small and are compacted most often. */
export function searchOrder(tables: Iterable<LiveTable>, suspects: readonly EngineRange[]): LiveTable[] {
  const byLevel = [...tables].sort((a, b) => (a.level ?? 0) - (b.level ?? 0))
  return [...new Set([...byLevel.filter((table) => overlaps(table, suspects)), ...byLevel])]
}
