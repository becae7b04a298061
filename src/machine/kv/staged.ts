/**
 * What a prepared part of a transaction will write, as rows beside the keys that it concerns. A row has a record as it will be, except for its revision: that is the next one when the transaction
 * is finished, because who watches the shard has passed the present ones by then.
 *
 *   id      16 attempt   2 part   7 number
 *   value   1  16 a record that takes the next revision   17 one that keeps its own: it only has another lifetime   18 none: the key's is deleted
 *           the record
 */
import { AssertionFailure, SIDE_ROW_STAGED, sideRowOf } from '../../base/index.ts'
import type { KvPartName } from './lock-types.ts'

/** Apart from all formats of records: what begins with 2 would be taken to have a lifetime itself. */
const NEXT_REVISION = 16
const SAME_REVISION = 17
const DELETED = 18

export type StagedWrite = { readonly kind: 'put' | 'touch'; readonly record: Uint8Array } | { readonly kind: 'delete' }

export function stagedRow(key: string, { id, part, number }: KvPartName): string {
  const high = Math.floor(number / 0x1_0000_0000)
  // biome-ignore format: a line for each field
  const name = String.fromCharCode(
    part >>> 8, part & 0xff,
    high >>> 16, (high >>> 8) & 0xff, high & 0xff,
    number >>> 24, (number >>> 16) & 0xff, (number >>> 8) & 0xff, number & 0xff,
  )
  return sideRowOf(key, SIDE_ROW_STAGED, id + name)
}

export function encodeStaged(write: StagedWrite): Uint8Array {
  if (write.kind === 'delete') return Uint8Array.of(DELETED)
  const row = Buffer.allocUnsafe(1 + write.record.length)
  row[0] = write.kind === 'put' ? NEXT_REVISION : SAME_REVISION
  row.set(write.record, 1)
  return row
}

/** Of a row that `encodeStaged` made. */
export function decodeStaged(row: Uint8Array): StagedWrite {
  switch (row[0]) {
    case NEXT_REVISION:
      return { kind: 'put', record: row.subarray(1) }
    case SAME_REVISION:
      return { kind: 'touch', record: row.subarray(1) }
    case DELETED:
      return { kind: 'delete' }
    default:
      throw new AssertionFailure(`a staged write of kind ${row[0]}`)
  }
}
