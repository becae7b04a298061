/** `--if-absent`: creates the missing keys, and compares the kept ones with the backup. */
import type { Key } from '../../../shard-map/index.ts'
import type { Session } from '../../cli/index.ts'
import { mismatchesOf, type Put, writeAbsent } from '../../transfer/batches.ts'

export const LISTED_KEYS_MAX = 100

export interface KeptDifferences {
  /** The number of kept keys whose value differs from the backup. */
  keptDifferent: number
  /** The lowest of those keys, in order. */
  keptDifferentKeys: readonly Key[]
}

/** Adds its results to `totals`. */
export async function createAbsent(
  session: Session,
  batches: Iterable<readonly Put[]>,
  totals: KeptDifferences & { created: number },
  create = (puts: readonly Put[]) => writeAbsent(session, puts),
): Promise<void> {
  for (const puts of batches) {
    const kept = await create(puts)
    totals.created += puts.length - kept.length
    // A kept key that has been deleted since counts too, because the backup's value was not restored.
    addDifferences(totals, await mismatchesOf(session, kept))
  }
}

function addDifferences(totals: KeptDifferences, found: readonly { readonly key: Key }[]): void {
  totals.keptDifferent += found.length
  totals.keptDifferentKeys = [...totals.keptDifferentKeys, ...found.map(({ key }) => key)]
    .sort()
    .slice(0, LISTED_KEYS_MAX)
}
