/**
 * Finds the collections that a restore can leave inconsistent. A collection is consistent afterwards only if all of its
 * keys come from the backup: it is restored whole, and into an empty range or with `--replace`. Even then, its definition
 * goes back in time, and may no longer have the indexes that the application relies on. Its totals stay ready only if it
 * had no definition in the cluster (`totals-guard.ts`). A partition is judged like a collection, and reported as its master.
 *
 * Import this file dynamically, because it loads the recipes.
 */
import type { Key } from '../../../shard-map/index.ts'
import { DEFINITION, type Index, RECORDS, splitPartitionName } from '../../../src/recipes/collection/index.ts'
import { type Context, displayKey, keyOf, type Session, UsageError } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { putsOfRecords } from '../../transfer/bulk/ingest.ts'
import { CollectionFinder } from '../../transfer/collections/finder.ts'
import { compareIndexes, definitionsIn, indexesOf } from '../../transfer/collections/index-changes.ts'
import { KnownTotals } from '../../transfer/collections/known-totals.ts'
import { collectionOf, enclosingNames, mastersAround } from '../../transfer/collections/names.ts'
import type { IndexChange } from '../../transfer/collections/rebuild-warning.ts'
import { scanPages } from '../../transfer/scan.ts'
import { readRecordFile } from '../record-file.ts'
import { recordsIn } from './compare.ts'
import { selectedPartitions } from './contents.ts'
import { chunksOf } from './partitions.ts'
import { Selection } from './selection.ts'
import { SortedChanges } from './sorted-changes.ts'
import type { Plan } from './write-records.ts'

type Outline = Pick<Plan, 'source' | 'selection' | 'mode' | 'partitions' | 'keys' | 'lost'>

interface Findings {
  readonly toRebuild: Key[]
  readonly changes: IndexChange[]
  /** Whether all keys of a collection or partition will be those of the backup, if no other client writes to it. */
  readonly isIntact: (name: Key) => boolean
}

export function isWhole({ into }: Selection, name: Key): boolean {
  return `${name}/`.startsWith(into)
}

/**
 * Call it before the first write, and again with `isPartial` if the result differs from the backup. Unless every collection
 * is certain to be consistent, it reads the backup once. For `--replace`, it also scans the keys of the target. A new
 * directory has no `session`.
 */
export async function inconsistentCollections(
  context: Context,
  session: Session | undefined,
  plan: Outline,
  totals = new KnownTotals(),
  isPartial = plan.lost > 0,
): Promise<Findings> {
  const { selection, partitions, mode } = plan
  rejectOtherPartition(selection)
  const enclosing = enclosingNames(selection.into)
  const isMerge = mode === 'overwrite' || mode === 'if-absent'
  const replaced = new Set(mode === 'replace' && session !== undefined ? await definedIn(session, selection) : [])
  const toRebuild = new Set<Key>()
  const occupied = new Set<Key>()
  const isIntact = (name: Key): boolean => !isPartial && isWhole(selection, name) && !occupied.has(name)
  const changes: IndexChange[] = []
  const isCut = enclosing.length > 0 || mastersAround(selection.into).length > 0
  if (!isMerge && !isPartial && !isCut && replaced.size === 0) return { toRebuild: [], changes, isIntact }
  const finder = new CollectionFinder(session, totals)
  // `--replace` can delete keys of a collection without writing any.
  const touched = await finder.find([], mode === 'replace' ? [...enclosing, ...replaced] : [])
  const restored = new Map<Key, readonly Index[] | undefined>()
  const withRecords = new Set<Key>()
  const progress = new ProgressLine(context, 'inspected')
  let keys = 0
  let bytes = 0
  try {
    for await (const records of chunksOf(partitions)) {
      const puts = putsOfRecords(records)
      touched.push(...(await finder.find(puts)))
      for (const [name, indexes] of definitionsIn(puts)) restored.set(name, indexes)
      for (const name of enclosing) if (puts.some(({ key }) => key.startsWith(name + RECORDS))) withRecords.add(name)
      keys += puts.length
      bytes += records.length
      await progress.show({ keys, bytes, fraction: keys / plan.keys })
    }
  } finally {
    await progress.clear()
  }
  const isDeleted = (name: Key): boolean => replaced.has(name) && !restored.has(name)
  for (const { name, isOccupied, definition } of touched) {
    withRecords.delete(name)
    const collection = collectionOf(name)
    if (isMerge ? isOccupied : replaced.has(name)) occupied.add(name)
    const isInconsistent = isPartial || enclosing.includes(name) || (isMerge && isOccupied)
    // A rebuild needs the definition.
    if (!isDeleted(collection) && (isInconsistent || (totals.has(name) && !isIntact(name)))) toRebuild.add(collection)
    if (collection !== name) {
      const master = restored.has(collection) || isDeleted(collection) ? undefined : finder.masters.get(collection)
      if (compareIndexes(name, master, restored.get(name)).length > 0) toRebuild.add(collection)
      continue
    }
    const after = isDeleted(name) ? [] : restored.get(name)
    if (mode !== 'if-absent') changes.push(...compareIndexes(name, definition, after))
  }
  for (const name of withRecords)
    if (finder.masters.get(collectionOf(name)) !== undefined) toRebuild.add(collectionOf(name))
    else changes.push(...(await omittedDefinition(plan, name)))
  return { toRebuild: [...toRebuild], changes, isIntact }
}

/** A record names its partition, so one tenant would read the records of another, and could not change them. */
function rejectOtherPartition({ prefix, into }: Selection): void {
  const pathIn = (text: Key): Key => text.match(/\/p\/[\da-f]{4}\/[^/]+/g)?.at(-1) ?? ''
  const [from, to] = [pathIn(prefix), pathIn(into)]
  if (to === '' || to === from || ![from, to].some((path) => splitPartitionName(`-${path}`))) return
  throw new UsageError(
    `--into ${displayKey(into)} does not name the partition of --prefix, and a record cannot change its partition; keep the end of the prefix, from /p/ on`,
  )
}

/** The names of the possible collections whose definitions lie in the target. */
async function definedIn(session: Session, { target }: Selection): Promise<Key[]> {
  const names: Key[] = []
  for await (const { items } of scanPages(session, { span: target, keysOnly: true }))
    for (const key of items.map(keyOf)) if (key.endsWith(DEFINITION)) names.push(key.slice(0, -DEFINITION.length))
  return names
}

/** Looks in the backup, outside the prefix, for the definition of records that would be restored without one. */
async function omittedDefinition({ source, selection }: Outline, name: Key): Promise<IndexChange[]> {
  const part = selection.into.slice(name.length)
  if (!selection.prefix.endsWith(part)) return []
  const original = selection.prefix.slice(0, -part.length)
  const sorted = new SortedChanges()
  try {
    const partitions = await selectedPartitions(source, new Selection(original + DEFINITION), sorted, readRecordFile)
    for await (const { key, value } of recordsIn(partitions)) {
      if (key !== original + DEFINITION) break
      const toBuild = indexesOf(value)?.map((index) => index.name) ?? []
      return toBuild.length === 0 ? [] : [{ name, toBuild, toDrop: [], wholePrefix: `${original}/` }]
    }
    return []
  } finally {
    await sorted.close()
  }
}
