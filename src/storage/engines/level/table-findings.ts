/** Translates the flaws of a table into the key ranges that are lost. */
import type { Loss } from '../../integrity/scrubber.ts'
import { hasOwnKeys, userPart } from '../../layout.ts'
import { type LiveTable, nameOf } from './manifest.ts'
import { rangeBetween } from './stored-keys.ts'
import type { Flaw } from './table-check.ts'

/** A table with more flaws is discarded entirely. */
const FLAWS_MAX = 32

/** The corruption may now be anywhere in the table's key range. */
export const COMPACTED: Flaw = whole('was corrupt when it was compacted')

export function whole(reason: string): Flaw {
  return { kind: 'table', reason }
}

export function limited(flaws: readonly Flaw[]): readonly Flaw[] {
  return flaws.length > FLAWS_MAX ? [whole('is damaged')] : flaws
}

interface Finding {
  readonly reason: string
  /** The flaw affects the data store's own records and cannot be excised. */
  readonly isOwn: boolean
  readonly loss: Loss | undefined
}

export function describe(table: LiveTable, flaw: Flaw): Finding {
  const name = nameOf(table)
  const keys =
    flaw.kind === 'block'
      ? rangeBetween(flaw.after ?? table.firstKey, flaw.upTo)
      : rangeBetween(table.firstKey, table.lastKey)
  const what = { block: 'has a part that fails its checksum', filter: 'has a damaged filter', table: '' }[flaw.kind]
  const reason = `the file ${name} ${flaw.kind === 'table' ? flaw.reason : what}`
  const range = userPart(keys)
  // A corrupt filter may have hidden user keys. The data store's own records are read by scans, which ignore filters.
  const isOwn = hasOwnKeys(keys) && flaw.kind !== 'filter'
  return { reason, isOwn, loss: range === undefined ? undefined : { range, reason } }
}
