/** Computes the records of a restore point by merging its base with the sorted changes of the log. */
import { RecordCursor, RecordPacker } from '../../../src/chunks/index.ts'
import { isUserKey } from '../../transfer/keys.ts'
import { type Change, combine } from '../log/changes.ts'
import { chunksOf, type Partition } from './partitions.ts'
import type { SortedChanges } from './sorted-changes.ts'

/** Yields packed records in key order, with the TTLs that remained at `pointMs`. */
export async function* replay(
  base: readonly Partition[],
  sorted: SortedChanges,
  { baseMs, pointMs }: { readonly baseMs: number; readonly pointMs: number },
): AsyncGenerator<Buffer> {
  const changes = sorted.read()
  let change = (await changes.next()).value
  let packer = new RecordPacker()
  /** Returns whether the chunk is full. */
  const add = (state: Change): boolean => {
    if (state.kind !== 'put' || !isUserKey(state.key)) return false
    const { key, value, expiresAtMs } = state
    packer.add(key, value, 0, expiresAtMs && Math.max(0, Math.ceil((expiresAtMs - pointMs) / 1000)))
    return packer.isFull
  }
  const finish = (): Buffer => {
    const records = packer.finish()
    packer = new RecordPacker()
    return records
  }
  for await (const records of chunksOf(base)) {
    for (const cursor = new RecordCursor(records); cursor.next(); ) {
      const { key, value, expiresIn } = cursor
      const expiresAtMs = expiresIn === undefined ? undefined : baseMs + expiresIn * 1000
      let state: Change = { kind: 'put', key, value, expiresAtMs }
      for (; change !== undefined && change.key <= key; change = (await changes.next()).value) {
        if (change.key === key) state = combine(state, change)
        else if (add(change)) yield finish()
      }
      if (add(state)) yield finish()
    }
  }
  for (; change !== undefined; change = (await changes.next()).value) if (add(change)) yield finish()
  if (packer.count > 0) yield finish()
}
