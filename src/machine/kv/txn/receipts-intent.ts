/**
 * The write intent of an instance key whose receipts are staged.
 *
 *   value   1 kind (19), receipts (`receipts.ts`), and an ordinary intent if the key is also written
 */
import { assert } from '../../../base/index.ts'
import { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { readReceipts, receiptsBytes, writeReceipts } from '../idempotency/receipts.ts'
import type { KvReceipt } from '../types.ts'
import { decodeIntent, encodeIntent, type WriteIntent } from './write-intent.ts'

const WITH_RECEIPTS = 19

export function encodeReceiptsIntent(receipts: readonly KvReceipt[], write: WriteIntent | undefined): Uint8Array {
  const rest = write === undefined ? new Uint8Array() : encodeIntent(write)
  const writer = new ByteWriter(1 + receiptsBytes(receipts) + rest.length).u8(WITH_RECEIPTS)
  writeReceipts(writer, receipts)
  return writer.bytes(rest).finish()
}

export function decodeStaged(row: Uint8Array): { receipts?: readonly KvReceipt[]; write: WriteIntent | undefined } {
  if (row[0] !== WITH_RECEIPTS) return { write: decodeIntent(row) }
  const reader = new ByteReader(row, 1)
  const receipts = readReceipts(reader)
  assert(!reader.failed, 'the receipts of a write intent are malformed')
  return { receipts, write: reader.isComplete ? undefined : decodeIntent(row.subarray(1 + receiptsBytes(receipts))) }
}
