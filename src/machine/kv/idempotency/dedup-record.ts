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
import { present, SIDE_ROW_OUTCOME, sideRowOf } from '../../../base/index.ts'
import { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { decodeRecord, encodeExpiringRecord } from '../record.ts'
import type { KvOperationResult, KvResult } from '../types.ts'

/** The stored result. It omits values that were read; a retry reads them again. */
export type StoredResult = KvResult & { readonly kind: 'operations' | 'range-deleted' }

const KINDS = ['put', 'delete', 'touch', 'get'] as const
const OPERATIONS = 0
const RANGE = 1
const HEAD_BYTES = 3
const RESULT_BYTES = 10
const RANGE_BYTES = 8

export function dedupRow(key: string, position: number, idempotencyKey: string): string {
  const id = String.fromCharCode(position >>> 8, position & 0xff) + idempotencyKey
  return sideRowOf(key, SIDE_ROW_OUTCOME, id)
}

export function encodeDedupRecord(fingerprint: number, outcome: StoredResult, dueMs: number): Uint8Array {
  return encodeExpiringRecord(fingerprint, outcomeBytes(outcome), dueMs)
}

function outcomeBytes(outcome: StoredResult): Uint8Array {
  if (outcome.kind === 'range-deleted') {
    const { deleted, next } = outcome
    return new ByteWriter(RANGE_BYTES + (next?.length ?? 0))
      .u8(RANGE)
      .u32(deleted)
      .flag(next !== undefined)
      .u16(next?.length ?? 0)
      .latin1(next ?? '')
      .finish()
  }
  const { results } = outcome
  const writer = new ByteWriter(HEAD_BYTES + results.length * RESULT_BYTES).u8(OPERATIONS).u16(results.length)
  for (const result of results) writeResult(writer, result)
  return writer.finish()
}

function writeResult(writer: ByteWriter, result: KvOperationResult): void {
  switch (result.kind) {
    case 'put':
      writer.u8(0).flag(true).u53(result.revision)
      return
    case 'delete':
      writer.u8(1).flag(result.deleted).u53(result.revision)
      return
    case 'touch':
      writer.u8(2).flag(result.found).u53(result.revision)
      return
    case 'get':
      writer.u8(3).flag(false).u53(0)
      return
    case 'condition-failed':
      throw new Error('a condition that fails leaves nothing to remember')
  }
}

export interface DedupRecord {
  readonly fingerprint: number
  readonly outcome: StoredResult
}

/** Decodes a deduplication record. Asserts on undetected corruption, because continuing would make replicas diverge. */
export function decodeDedupRecord(row: Uint8Array): DedupRecord {
  const { revision, value } = present(decodeRecord(row), 'a deduplication record in a supported format')
  const reader = new ByteReader(value)
  const outcome = reader.u8() === RANGE ? readRange(reader) : readResults(reader)
  return present(
    reader.isComplete ? { fingerprint: revision, outcome } : undefined,
    'a deduplication record in a supported format',
  )
}

function readRange(reader: ByteReader): StoredResult {
  const deleted = reader.u32()
  const isOpen = reader.flag()
  const next = reader.latin1(reader.u16())
  return { kind: 'range-deleted', deleted, next: isOpen ? next : undefined }
}

function readResults(reader: ByteReader): StoredResult {
  const count = reader.u16()
  const results: KvOperationResult[] = []
  for (let i = 0; i < count && !reader.failed; i++) results.push(readResult(reader))
  return { kind: 'operations', results }
}

function readResult(reader: ByteReader): KvOperationResult {
  const kind = KINDS[reader.u8()]
  const found = reader.flag()
  const revision = reader.u53()
  switch (kind) {
    case 'put':
      return { kind, revision }
    case 'delete':
      return { kind, deleted: found, revision }
    case 'touch':
      return { kind, found, revision }
    case 'get':
      return { kind, found: false }
    default:
      reader.fail()
      return { kind: 'get', found: false }
  }
}
