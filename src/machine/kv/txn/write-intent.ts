/**
 * Write intents: a participant's provisional writes, stored as metadata rows of their keys. The final revision is
 * assigned by `finish`, because watchers may have advanced past the prepare revision by then.
 *
 *   id      16 attempt id, 2 participant, 7 prepare revision
 *   value   1 kind (16 put with the next revision, 17 touch with the same revision, 18 delete), record
 *           For kind 19, see `receipts-intent.ts`.
 */
import { AssertionFailure, METADATA_INTENT, metadataRowOf } from '../../../base/index.ts'
import type { ParticipantId } from './lock-types.ts'

/** These must differ from the record formats. The data store treats any value that starts with 2 as having a TTL. */
const NEXT_REVISION = 16
const SAME_REVISION = 17
const DELETED = 18

export type WriteIntent = { readonly kind: 'put' | 'touch'; readonly record: Uint8Array } | { readonly kind: 'delete' }

export function intentRow(key: string, { id, part, number }: ParticipantId): string {
  const high = Math.floor(number / 0x1_0000_0000)
  // biome-ignore format: a line for each field
  const name = String.fromCharCode(
    part >>> 8, part & 0xff,
    high >>> 16, (high >>> 8) & 0xff, high & 0xff,
    number >>> 24, (number >>> 16) & 0xff, (number >>> 8) & 0xff, number & 0xff,
  )
  return metadataRowOf(key, METADATA_INTENT, id + name)
}

export function encodeIntent(write: WriteIntent): Uint8Array {
  if (write.kind === 'delete') return Uint8Array.of(DELETED)
  const row = Buffer.allocUnsafe(1 + write.record.length)
  row[0] = write.kind === 'put' ? NEXT_REVISION : SAME_REVISION
  row.set(write.record, 1)
  return row
}

export function decodeIntent(row: Uint8Array): WriteIntent {
  switch (row[0]) {
    case NEXT_REVISION:
      return { kind: 'put', record: row.subarray(1) }
    case SAME_REVISION:
      return { kind: 'touch', record: row.subarray(1) }
    case DELETED:
      return { kind: 'delete' }
    default:
      throw new AssertionFailure(`unknown write intent kind ${row[0]}`)
  }
}
