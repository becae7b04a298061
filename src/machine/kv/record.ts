/**
 * How a value and its revision lie in the data store. Machines write records; the servers of reads take them apart.
 *
 *   offset  size  meaning
 *   0       1     format: 1, or 2 for a record that goes by itself
 *   1       7     revision, big-endian
 *   8       6     format 2 only: when it is to go, in milliseconds of the cluster's clock; the data store reads this, too (`data-keys.ts` there)
 *   8, 14   ...   value
 */
import { assert, joinWords, present } from '../../base/index.ts'
import type { KvRecord } from './types.ts'

const FORMAT = 1
const FORMAT_LIMITED = 2
const HEADER_BYTES = 8
const LIMITED_HEADER_BYTES = 14
/** So many first bytes say all about a record but its value. */
export const RECORD_HEAD_BYTES = LIMITED_HEADER_BYTES
const U32 = 0x1_0000_0000
const MOMENT_MAX = 2 ** 48 - 1

/** What the data store keeps without a copy of its own. */
const PAGE_BYTES = 16 * 1024
const PAGED_BYTES_MAX = PAGE_BYTES / 4
let page = Buffer.allocUnsafeSlow(0)
let pageEnd = 0

/** Records live until they are flushed. On Node's own pages, beside what is gone in a moment, each would keep several times its size in memory, until all of it is collected. */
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

/** Copies the value, so that a record in memory does not hold on to the frame that brought it. */
export function encodeRecord(revision: number, value: Uint8Array): Uint8Array {
  const record = newRecord(HEADER_BYTES + value.length)
  record[0] = FORMAT
  writeRevision(record, revision)
  record.set(value, HEADER_BYTES)
  return record
}

/** The same for a record that is to go at `dueMs`. */
export function encodeLimitedRecord(revision: number, value: Uint8Array, dueMs: number): Uint8Array {
  const record = newRecord(LIMITED_HEADER_BYTES + value.length)
  record[0] = FORMAT_LIMITED
  writeRevision(record, revision)
  // What would be later than that, in nine thousand years, goes then.
  record.writeUIntBE(Math.min(dueMs, MOMENT_MAX), HEADER_BYTES, 6)
  record.set(value, LIMITED_HEADER_BYTES)
  return record
}

/** In place: only for a record that nobody else has yet. */
export function writeRevision(record: Uint8Array, revision: number): void {
  // The message is made only where it is needed: this runs for every write on every replica.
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

/** A copy with another revision. */
export function withRevision(record: Uint8Array, revision: number): Uint8Array {
  const copy = newRecord(record.length)
  copy.set(record)
  writeRevision(copy, revision)
  return copy
}

/** The revision alone; undefined when the bytes are no record. */
export function recordRevision(record: Uint8Array): number | undefined {
  if (record.length < HEADER_BYTES || (record[0] !== FORMAT && !isLimited(record))) return undefined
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

/** Of what lies under a key; undefined when nothing does. A record that cannot be read is damage which the engine's checksums let through: going on would make replicas differ. */
export function currentRevision(record: Uint8Array | undefined): number | undefined {
  return record === undefined ? undefined : present(recordRevision(record), 'a record in a format this version knows')
}

/** When the record is to go; undefined for one that stays, and for bytes that are none. */
export function recordDue(record: Uint8Array): number | undefined {
  if (!isLimited(record)) return undefined
  let dueMs = 0
  for (let at = HEADER_BYTES; at < LIMITED_HEADER_BYTES; at++) dueMs = dueMs * 256 + (record[at] as number)
  return dueMs
}

/** The record's parts, the value as a part of the input; undefined when the bytes are no record (damage, or a newer format). */
export function decodeRecord(record: Uint8Array): KvRecord | undefined {
  const revision = recordRevision(record)
  if (revision === undefined) return undefined
  const dueMs = recordDue(record)
  if (dueMs === undefined) return { revision, value: record.subarray(HEADER_BYTES) }
  return { revision, value: record.subarray(LIMITED_HEADER_BYTES), dueMs }
}

function isLimited(record: Uint8Array): boolean {
  return record[0] === FORMAT_LIMITED && record.length >= LIMITED_HEADER_BYTES
}
