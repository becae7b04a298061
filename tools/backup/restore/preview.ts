/** Counts what a restore would do, for `--dry-run` and for the confirmation on a terminal. */
import type { Key } from '../../../shard-map/index.ts'
import type { Session } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { BATCH_BYTES_MAX, BATCH_OPS_MAX, mismatchesOf, type Put } from '../../transfer/batches.ts'
import { isUserKey } from '../../transfer/keys.ts'
import { hasRunOut } from '../../transfer/remaining-ttl.ts'
import { scanPages } from '../../transfer/scan.ts'
import { isEquallyPermanent, pairsOf } from './compare.ts'
import { type KeptDifferences, LISTED_KEYS_MAX } from './kept-keys.ts'
import type { Plan } from './write-records.ts'

const KEYS_PER_PROGRESS_UPDATE = 1_000

/** Numbers of keys. */
export interface Effect {
  readonly created: number
  /** Keys of the backup that exist, and that are written again, whether or not they differ. */
  readonly overwritten: number
  /** Keys of the backup that exist, and that `--if-absent` leaves alone. */
  readonly kept: number
  readonly deleted: number
  /** The overwritten keys that differ from the backup. */
  readonly changed: number
  /** The overwritten or kept keys that do not differ. */
  readonly equal: number
  /** Keys that the backup lacks, and that stay. */
  readonly newer: number
  /** Keys whose TTL has run out during the restore. The other numbers treat them as absent from the backup. */
  readonly expired: number
}

export async function previewRestore(
  session: Session,
  { selection, partitions, skipped, keys, mode, resumed }: Plan,
): Promise<Effect & Partial<KeptDifferences>> {
  const counts = { added: 0, changed: 0, deleted: 0, equal: 0 }
  const keptDifferentKeys: string[] = []
  let keptDifferent = 0
  let expired = 0
  const progress = new ProgressLine(session.context, 'compared')
  // Values are fetched separately, because those of newer keys are not needed.
  const pages = scanPages(session, { span: selection.target, keysOnly: true })
  const pending = { puts: [] as Put[], bytes: 0, withOtherTtl: new Set<Key>() }
  const compareValues = async (): Promise<void> => {
    const different = (await mismatchesOf(session, pending.puts)).map(({ key }) => key)
    const changed = new Set([...different, ...pending.withOtherTtl]).size
    counts.changed += changed
    counts.equal += pending.puts.length - changed
    keptDifferent += different.length
    keptDifferentKeys.push(...different.slice(0, LISTED_KEYS_MAX - keptDifferentKeys.length))
    Object.assign(pending, { puts: [], bytes: 0, withOtherTtl: new Set() })
  }
  let compared = 0
  let bytes = 0
  try {
    for await (const { key, before, after } of pairsOf(partitions, pages)) {
      if (skipped.has(key) || (before === undefined && !isUserKey(key))) continue
      if (before === undefined) counts.added++
      else if (hasRunOut(before.expiresIn, resumed?.startedMs, session.context.clock.wallMs())) {
        expired++
        if (after !== undefined) counts.added++
      } else if (after === undefined) counts.deleted++
      else {
        if (!isEquallyPermanent(before, after)) pending.withOtherTtl.add(key)
        pending.puts.push({ kind: 'put', key, value: before.value, condition: { kind: 'none' } })
        pending.bytes += before.value.length
        if (pending.puts.length === BATCH_OPS_MAX || pending.bytes >= BATCH_BYTES_MAX) await compareValues()
      }
      bytes += key.length + (before?.value.length ?? 0)
      if (++compared % KEYS_PER_PROGRESS_UPDATE === 0)
        await progress.show({ keys: compared, bytes, fraction: (compared - counts.added) / Math.max(1, keys) })
    }
    await compareValues()
  } finally {
    await progress.clear()
  }
  const { added, changed, deleted: created, equal } = counts
  const shared = changed + equal
  const [deleted, newer] = mode === 'replace' ? [added, 0] : [0, added]
  return mode === 'if-absent'
    ? {
        created,
        overwritten: 0,
        kept: shared,
        deleted,
        changed: 0,
        equal,
        newer,
        expired,
        keptDifferent,
        keptDifferentKeys,
      }
    : { created, overwritten: shared, kept: 0, deleted, changed, equal, newer, expired }
}
