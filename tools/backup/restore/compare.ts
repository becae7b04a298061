/**
 * Compares a backup with the cluster in a merge join, which holds one file of the backup and one page of the cluster.
 * The preview of a restore, the deletions of `--replace`, and `backup-diff` all use it.
 */
import type { Key } from '../../../shard-map/index.ts'
import { RecordCursor } from '../../../src/chunks/index.ts'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import { keyOf } from '../../cli/index.ts'
import type { ScanPage } from '../../transfer/scan.ts'
import { chunksOf, type Partition } from './partitions.ts'

export interface BackupRecord {
  readonly key: Key
  readonly value: Buffer
  /** The TTL in seconds that remained at the time of the backup. */
  readonly expiresIn: number | undefined
}

/** A key in the backup (`before`) and in the cluster (`after`). At least one of them has it. */
export interface Pair {
  readonly key: Key
  readonly before: BackupRecord | undefined
  readonly after: EntryDocument | undefined
}

export type ChangeKind = 'added' | 'changed' | 'deleted' | 'equal'

/** Yields every key of either side, in order. If a side fails, the pairs that were yielded are still correct. */
export async function* pairsOf(partitions: readonly Partition[], pages: AsyncIterable<ScanPage>): AsyncGenerator<Pair> {
  const records = recordsIn(partitions)
  let next = (await records.next()).value
  for await (const { items } of pages) {
    for (const after of items) {
      const key = keyOf(after)
      for (; next !== undefined && next.key < key; next = (await records.next()).value)
        yield { key: next.key, before: next, after: undefined }
      const before = next?.key === key ? next : undefined
      yield { key, before, after }
      if (before !== undefined) next = (await records.next()).value
    }
  }
  for (; next !== undefined; next = (await records.next()).value)
    yield { key: next.key, before: next, after: undefined }
}

/**
 * What happened to a key since the backup. Gaining or losing a TTL is a change. The remaining times are not compared,
 * because they decrease by themselves, and a restore starts them again. The scan must have included values.
 */
export function changeOf({ before, after }: Pair): ChangeKind {
  if (before === undefined) return 'added'
  if (after === undefined) return 'deleted'
  const hasSameValue = before.value.equals(Buffer.from(after.value ?? '', after.encoding ?? 'utf8'))
  return isEquallyPermanent(before, after) && hasSameValue ? 'equal' : 'changed'
}

export function isEquallyPermanent(before: BackupRecord, after: EntryDocument): boolean {
  return (before.expiresIn === undefined) === (after.expiresIn === undefined)
}

export async function* recordsIn(partitions: readonly Partition[]): AsyncGenerator<BackupRecord, undefined> {
  for await (const records of chunksOf(partitions))
    for (const cursor = new RecordCursor(records); cursor.next();)
      yield { key: cursor.key, value: cursor.value, expiresIn: cursor.expiresIn }
}
