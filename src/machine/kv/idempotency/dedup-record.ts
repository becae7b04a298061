/**
 * The deduplication record: the stored result of an idempotent write that succeeded, even as a no-op.
 *
 * It is a metadata row of the written key. An atomic request has one row, at its first written key, and a range delete
 * has one at the start of each slice. The first write of every request has position 0, so reusing an idempotency key
 * for a different request with the same first key is detected.
 *
 *   id      2   position among the request's writes, followed by the idempotency key
 *   value   14  header of a record with a TTL: the request fingerprint as revision, and the expiry time
 *           1   type, followed by
 *               0 operations:    2 count, results in the stored form of `result-codec.ts`
 *               1 range delete:  4 deleted, 1 has more, 2 length of the resume key, resume key
 */
import { METADATA_DEDUP, metadataRowOf, present } from '../../../base/index.ts'
import { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { decodeRecord, encodeExpiringRecord } from '../record.ts'
import {
  rangeResultBytes,
  readRangeResult,
  readStoredResults,
  storedResultsBytes,
  writeRangeResult,
  writeStoredResults,
} from '../result-codec.ts'
import type { KvResult } from '../types.ts'

/** The stored result. It omits values that were read; a retry reads them again. */
export type StoredResult = KvResult & { readonly kind: 'operations' | 'range-deleted' }

const OPERATIONS = 0
const RANGE = 1

export function dedupRow(key: string, position: number, idempotencyKey: string): string {
  const id = String.fromCharCode(position >>> 8, position & 0xff) + idempotencyKey
  return metadataRowOf(key, METADATA_DEDUP, id)
}

export function encodeDedupRecord(fingerprint: number, outcome: StoredResult, dueMs: number): Uint8Array {
  return encodeExpiringRecord(fingerprint, outcomeBytes(outcome), dueMs)
}

function outcomeBytes(outcome: StoredResult): Uint8Array {
  const isRange = outcome.kind === 'range-deleted'
  const writer = new ByteWriter(1 + (isRange ? rangeResultBytes(outcome) : storedResultsBytes(outcome.results)))
  if (isRange) writeRangeResult(writer.u8(RANGE), outcome)
  else writeStoredResults(writer.u8(OPERATIONS), outcome.results)
  return writer.finish()
}

export interface DedupRecord {
  readonly fingerprint: number
  readonly outcome: StoredResult
}

/** Decodes a deduplication record. Asserts on undetected corruption, because continuing would make replicas diverge. */
export function decodeDedupRecord(row: Uint8Array): DedupRecord {
  const { revision, value } = present(decodeRecord(row), 'a deduplication record in a supported format')
  const reader = new ByteReader(value)
  const outcome: StoredResult =
    reader.u8() === RANGE ? readRangeResult(reader) : { kind: 'operations', results: readStoredResults(reader) }
  return present(
    reader.isComplete ? { fingerprint: revision, outcome } : undefined,
    'a deduplication record in a supported format',
  )
}
