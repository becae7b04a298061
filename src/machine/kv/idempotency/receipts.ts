/**
 * Receipts: the deduplication records of application commands. A group of commands takes effect only if none of its
 * receipts exists, and then stores all of them at its instance key. If that is the primary key, `decide` does both.
 * Otherwise `prepare` checks them and stages them in the key's write intent, and `finish` stores them.
 *
 *   in the command   2 count, each: 6 time of the first attempt, 8 fingerprint, 2 length of the idempotency key,
 *                    4 length of the outcome, idempotency key, outcome
 *   stored           a deduplication row with position 65535, which no write has. Its value is a record with a TTL:
 *                    the fingerprint as revision, and the outcome, which is opaque here
 */
import type { Key } from '../../../../shard-map/index.ts'
import { LIMITS, present } from '../../../base/index.ts'
import type { ByteReader } from '../../byte-reader.ts'
import type { ByteWriter } from '../../byte-writer.ts'
import type { MachineData } from '../../machine.ts'
import { decodeRecord, encodeExpiringRecord } from '../record.ts'
import type { KvOperationResult, KvReceipt, KvResult } from '../types.ts'
import { isInRetryWindow, RETENTION_MS } from './apply.ts'
import { dedupRow } from './dedup-record.ts'

const POSITION = 0xffff
const HEADER_BYTES = 20
const NOT_REPORTED: KvOperationResult = { kind: 'get', found: false }

/** Why a receipt blocked its group: it exists, or its request is too old to rule that out. */
export type ReceiptConflict =
  | { readonly kind: 'stored'; readonly fingerprint: number; readonly outcome: Uint8Array }
  | { readonly kind: 'late'; readonly clockMs: number }

export function receiptRow(instance: Key, { key }: KvReceipt): string {
  return dedupRow(instance, POSITION, key)
}

/**
 * Returns undefined if all receipts can be stored. Otherwise returns one result per receipt, for `receiptConflictOf`.
 * Stored outcomes that exceed the response limit are left for the next attempt.
 */
export function checkReceipts(
  instance: Key,
  receipts: readonly KvReceipt[],
  clockMs: number,
  data: MachineData,
): KvResult | undefined {
  let bytes = 0
  const results = receipts.map((receipt): KvOperationResult => {
    if (!isInRetryWindow(receipt.askedMs, clockMs)) return { kind: 'condition-failed', revision: clockMs }
    const row = data.get(receiptRow(instance, receipt))
    if (row === undefined || bytes > LIMITS.batchBytesMax) return NOT_REPORTED
    const { revision, value } = present(decodeRecord(row), 'a receipt in a supported format')
    bytes += value.length
    return { kind: 'get', found: true, revision, value }
  })
  return results.every((result) => result === NOT_REPORTED) ? undefined : { kind: 'operations', results }
}

export function receiptConflictOf(result: KvOperationResult): ReceiptConflict | undefined {
  if (result.kind === 'condition-failed') return { kind: 'late', clockMs: result.revision ?? 0 }
  if (result.kind !== 'get' || !result.found) return undefined
  return { kind: 'stored', fingerprint: result.revision, outcome: result.value }
}

export function storeReceipts(instance: Key, receipts: readonly KvReceipt[], clockMs: number, data: MachineData): void {
  for (const receipt of receipts) {
    const record = encodeExpiringRecord(receipt.fingerprint, receipt.outcome, clockMs + RETENTION_MS)
    data.putMetadata(receiptRow(instance, receipt), record)
  }
}

export function receiptsBytes(receipts: readonly KvReceipt[]): number {
  return receipts.reduce((bytes, { key, outcome }) => bytes + HEADER_BYTES + key.length + outcome.length, 2)
}

export function writeReceipts(writer: ByteWriter, receipts: readonly KvReceipt[]): void {
  writer.u16(receipts.length)
  for (const { askedMs, fingerprint, key, outcome } of receipts)
    writer.u48(askedMs).u53(fingerprint).u16(key.length).u32(outcome.length).latin1(key).bytes(outcome)
}

export function readReceipts(reader: ByteReader): KvReceipt[] {
  const receipts = new Map<string, KvReceipt>()
  for (let left = reader.u16(); left > 0 && !reader.failed; left--) {
    const askedMs = reader.u48()
    const fingerprint = reader.u53()
    const keyChars = reader.u16()
    const outcomeBytes = reader.u32()
    const key = reader.latin1(keyChars)
    const isValidKey = keyChars >= 1 && keyChars <= LIMITS.idempotencyKeyCharsMax && !receipts.has(key)
    if (!isValidKey || fingerprint === 0 || outcomeBytes > LIMITS.valueBytesMax) reader.fail()
    receipts.set(key, { askedMs, fingerprint, key, outcome: reader.bytes(outcomeBytes) })
  }
  return [...receipts.values()]
}
