/**
 * The stored form of a value with its revision. The data store also reads the expiry time, for its expiry index.
 *
 *   offset  size  meaning
 *   0       1     format: 1, or 2 with a TTL
 *   1       7     revision, big-endian
 *   8       6     format 2 only: expiry time, in milliseconds of cluster time
 *   8, 14   ...   value
 */
import { assert, joinWords, present } from '../../base/index.ts'
import type { KvRecord } from './types.ts'

const FORMAT = 1
const FORMAT_EXPIRING = 2
const HEADER_BYTES = 8
const EXPIRING_HEADER_BYTES = 14
/** A prefix of this length contains the whole header in either format. */
export const RECORD_HEAD_BYTES = EXPIRING_HEADER_BYTES
const U32 = 0x1_0000_0000
const EXPIRY_MS_MAX = 2 ** 48 - 1

/** The data store retains buffers of up to this size without copying them. */
const PAGE_BYTES = 16 * 1024
const PAGED_BYTES_MAX = PAGE_BYTES / 4
let page = Buffer.allocUnsafeSlow(0)
let pageEnd = 0

/**
 * Allocates from dedicated pages. Records live until they are flushed; in Node's shared buffer pool, each would pin
 * several times its size in short-lived allocations.
 */
function newRecord(bytes: number): Buffer {
  if (bytes > PAGED_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes)
  if (page.length - pageEnd < bytes) {
    page = Buffer.allocUnsafeSlow(PAGE_BYTES)
    pageEnd = 0
  }
  const start = pageEnd
  pageEnd += bytes
  return page.subarray(start, pageEnd)
}

/** Copies the value, so that the record does not keep its network frame alive. */
export function encodeRecord(revision: number, value: Uint8Array): Uint8Array {
  const record = newRecord(HEADER_BYTES + value.length)
  record[0] = FORMAT
  writeRevision(record, revision)
  record.set(value, HEADER_BYTES)
  return record
}

/** Encodes a record that expires at `dueMs`. */
export function encodeExpiringRecord(revision: number, value: Uint8Array, dueMs: number): Buffer {
  const record = newRecord(EXPIRING_HEADER_BYTES + value.length)
  record[0] = FORMAT_EXPIRING
  writeRevision(record, revision)
  writeExpiry(record, dueMs)
  record.set(value, EXPIRING_HEADER_BYTES)
  return record
}

/** Overwrites the expiry time in place. The caller must own the record exclusively. */
export function writeExpiry(record: Buffer, dueMs: number): void {
  // Clamp to 48 bits, which is about nine thousand years.
  record.writeUIntBE(Math.min(dueMs, EXPIRY_MS_MAX), HEADER_BYTES, 6)
}

/** Overwrites the revision in place. The caller must own the record exclusively. */
export function writeRevision(record: Uint8Array, revision: number): void {
  // This runs for every write, so format the message only on failure.
  if (!Number.isSafeInteger(revision) || revision < 1)
    assert(false, `revision ${revision} is not a positive safe integer`)
  const high = Math.floor(revision / U32)
  const low = revision >>> 0
  record[1] = high >>> 16
  record[2] = high >>> 8
  record[3] = high
  record[4] = low >>> 24
  record[5] = low >>> 16
  record[6] = low >>> 8
  record[7] = low
}

/** Returns a copy of the record with another revision. */
export function withRevision(record: Uint8Array, revision: number): Uint8Array {
  const copy = newRecord(record.length)
  copy.set(record)
  writeRevision(copy, revision)
  return copy
}

/** Returns the revision, or undefined if the bytes are not a valid record. */
export function recordRevision(record: Uint8Array): number | undefined {
  if (record.length < HEADER_BYTES || (record[0] !== FORMAT && !hasExpiry(record))) return undefined
  const high = ((record[1] as number) << 16) | ((record[2] as number) << 8) | (record[3] as number)
  if (high > 0x1f_ffff) return undefined
  const low =
    (((record[4] as number) << 24) |
      ((record[5] as number) << 16) |
      ((record[6] as number) << 8) |
      (record[7] as number)) >>>
    0
  return joinWords(high, low)
}

/**
 * The revision of a stored key, or undefined if it is absent. Asserts on undetected corruption, because continuing
 * would make replicas diverge.
 */
export function currentRevision(record: Uint8Array | undefined): number | undefined {
  return record === undefined ? undefined : present(recordRevision(record), 'a record in a supported format')
}

/** The expiry time, or undefined if the record has no TTL or is invalid. */
export function recordExpiry(record: Uint8Array): number | undefined {
  if (!hasExpiry(record)) return undefined
  let dueMs = 0
  for (let at = HEADER_BYTES; at < EXPIRING_HEADER_BYTES; at++) dueMs = dueMs * 256 + (record[at] as number)
  return dueMs
}

/** Decodes a record without copying its value. Returns undefined for corrupt bytes or a newer format. */
export function decodeRecord(record: Uint8Array): KvRecord | undefined {
  const revision = recordRevision(record)
  if (revision === undefined) return undefined
  const dueMs = recordExpiry(record)
  if (dueMs === undefined) return { revision, value: record.subarray(HEADER_BYTES) }
  return { revision, value: record.subarray(EXPIRING_HEADER_BYTES), dueMs }
}

function hasExpiry(record: Uint8Array): boolean {
  return record[0] === FORMAT_EXPIRING && record.length >= EXPIRING_HEADER_BYTES
}
