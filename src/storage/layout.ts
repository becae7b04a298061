/**
 * The engine's key layout and the formats of the data store's internal records. Numbers are big endian.
 *
 * | first byte | rest of the key             | value                                                 |
 * |------------|-----------------------------|-------------------------------------------------------|
 * | 0x00       | `format`                    | format version, u16                                   |
 * | 0x00       | `engine`                    | format version, u16; the engine's first version, u16  |
 * | 0x01       | group id, u64               | state record, opaque                                  |
 * | 0x02       | group id, u64               | install marker: a snapshot is replacing the data      |
 * | 0x03       | group id, u64               | destroy marker: the data is being deleted             |
 * | 0x04       | group id, u64; number, u48  | batch sequence marker (see `BatchSequence`)           |
 * | 0x05       | first engine key of a range | its counts of garbage (see `RangeLedger`)             |
 * | 0x10       | user key                    | user value, opaque                                    |
 * | 0x11       | rest of a metadata row key  | opaque (see `data-keys.ts`)                           |
 * | 0x12       | rest of an expiry index key | empty (see `data-keys.ts`)                            |
 *
 * Every value except `format` has a checksum envelope. Format 1 had neither envelopes nor sequence markers. User keys
 * carry no shard id, so splits and merges move no data.
 *
 * A range record, which is also the whole destroy marker:
 *
 * | offset | size | meaning                           |
 * |--------|------|-----------------------------------|
 * | 0      | 1    | 1 if the range has an upper bound |
 * | 1      | 4    | length s of `start`               |
 * | 5      | 4    | length e of `end`                 |
 * | 9      | s    | `start`                           |
 * | 9 + s  | e    | `end`                             |
 *
 * An install marker is a u32 length and a range record, a u32 length and the staging file's latin-1 name, and then the
 * new state record.
 *
 * Keys are passed to LevelDB and RocksDB as UTF-8 strings, so bytes from 0x80 take two bytes on disk. This preserves
 * order, is free for ASCII keys, and measured 10 to 20% less CPU per read than a Buffer per key.
 */
import { assert, ownerOfRow } from '../base/index.ts'
import { EXPIRY_INDEX, metadataRowsOf, ownersOfMetadataRows, readExpiryRowKey } from './data-keys.ts'
import { type DataKey, DataStoreError, type KeyRange } from './data-store.ts'
import type { EngineKey, EngineRange } from './kv-store.ts'
import type { GroupId } from './log-store.ts'

export const FORMAT_VERSION = 2
export const FORMAT_KEY: EngineKey = '\x00format'
export const ENGINE_KEY: EngineKey = '\x00engine'

const STATE_PREFIX = '\x01'
const INSTALL_PREFIX = '\x02'
const DESTROY_PREFIX = '\x03'
const SEQUENCE_PREFIX = '\x04'
const LEDGER_PREFIX = '\x05'
const USER_PREFIX = '\x10'
const USER_END = '\x11'
const METADATA_END = '\x12'
const EXPIRY_END = '\x13'
const INTERNAL_FIRST = USER_END.charCodeAt(0)
/**
 * In memory, metadata and index keys start with a character above 0xff. Subtracting this gives their prefix on disk.
 */
const INTERNAL_OFFSET = 0x100 - INTERNAL_FIRST

export const WHOLE_ENGINE: EngineRange = { start: '\x00', end: '\xff' }
export const STATE_RANGE: EngineRange = { start: STATE_PREFIX, end: INSTALL_PREFIX }
export const INSTALL_RANGE: EngineRange = { start: INSTALL_PREFIX, end: DESTROY_PREFIX }
export const DESTROY_RANGE: EngineRange = { start: DESTROY_PREFIX, end: SEQUENCE_PREFIX }
export const SEQUENCE_RANGE: EngineRange = { start: SEQUENCE_PREFIX, end: LEDGER_PREFIX }
export const LEDGER_RANGE: EngineRange = { start: LEDGER_PREFIX, end: '\x06' }
/** All metadata rows. */
export const METADATA_RANGE: EngineRange = { start: USER_END, end: METADATA_END }
/** All records, metadata rows and expiry index entries. */
export const DATA_RANGE: EngineRange = { start: USER_PREFIX, end: EXPIRY_END }
/** The data store's own records, user records, metadata rows and the expiry index. */
export const SECTIONS: readonly EngineRange[] = [
  { start: WHOLE_ENGINE.start, end: USER_PREFIX },
  { start: USER_PREFIX, end: USER_END },
  METADATA_RANGE,
  { start: METADATA_END, end: EXPIRY_END },
]

export function engineKey(key: DataKey): EngineKey {
  const first = key.charCodeAt(0)
  // For the empty key, `first` is NaN and the comparison is false.
  return first > 0xff ? String.fromCharCode(first - INTERNAL_OFFSET) + key.slice(1) : USER_PREFIX + key
}

export function dataKeyOf(key: EngineKey): DataKey {
  const first = key.charCodeAt(0)
  return first < INTERNAL_FIRST ? key.slice(1) : String.fromCharCode(first + INTERNAL_OFFSET) + key.slice(1)
}

/** The range must contain rows of only one kind. */
export function engineRange(range: KeyRange): EngineRange {
  return { start: engineKey(range.start), end: range.end === undefined ? USER_END : engineKey(range.end) }
}

/** Returns the engine ranges with the records and metadata rows of these user keys. */
export function replicatedRangesOf(range: KeyRange): readonly EngineRange[] {
  return [range, metadataRowsOf(range)].map(engineRange)
}

/** Returns the engine ranges with rows of these user keys. The last is the expiry index of all keys. */
export function rangesOf(range: KeyRange): readonly EngineRange[] {
  return [...replicatedRangesOf(range), engineRange(EXPIRY_INDEX)]
}

/**
 * Returns the user keys that own rows in an engine range, if any. Several expiry index entries may belong to any keys.
 */
export function userPart({ start, end }: EngineRange): KeyRange | undefined {
  if (end <= USER_PREFIX || start >= EXPIRY_END) return undefined
  if (end <= USER_END)
    return { start: start <= USER_PREFIX ? '' : start.slice(1), end: end === USER_END ? undefined : end.slice(1) }
  if (start >= USER_END && end <= METADATA_END) return ownersOfMetadataRows(dataKeyOf(start), dataKeyOf(end))
  if (start < METADATA_END || end !== `${start}\0`) return { start: '', end: undefined }
  const key = ownerOfRow(readExpiryRowKey(dataKeyOf(start)).key)
  return { start: key, end: `${key}\0` }
}

/** Whether the range includes internal records that the data store cannot do without. */
export function hasOwnKeys({ start }: EngineRange): boolean {
  return start < SEQUENCE_RANGE.end
}

export function stateKey(group: GroupId): EngineKey {
  return STATE_PREFIX + groupBytes(group)
}

export function installKey(group: GroupId): EngineKey {
  return INSTALL_PREFIX + groupBytes(group)
}

export function destroyKey(group: GroupId): EngineKey {
  return DESTROY_PREFIX + groupBytes(group)
}

export function sequenceKey(group: GroupId, number: number): EngineKey {
  const bytes = Buffer.allocUnsafe(6)
  bytes.writeUIntBE(number, 0, 6)
  return SEQUENCE_PREFIX + groupBytes(group) + bytes.toString('latin1')
}

/** The inverse of `sequenceKey`. Returns undefined for a malformed key. */
export function sequenceOfKey(key: EngineKey): { readonly group: GroupId; readonly number: number } | undefined {
  const bytes = Buffer.from(key, 'latin1')
  if (bytes.length !== 15) return undefined
  return { group: Number(bytes.readBigUInt64BE(1)), number: bytes.readUIntBE(9, 6) }
}

/** Returns the group of a state or marker key, or undefined for a malformed key. */
export function groupOfKey(key: EngineKey): GroupId | undefined {
  return key.length === 9 ? Number(Buffer.from(key, 'latin1').readBigUInt64BE(1)) : undefined
}

function groupBytes(group: GroupId): string {
  assert(Number.isSafeInteger(group) && group >= 0, `group id ${group} must be a non-negative integer`)
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeBigUInt64BE(BigInt(group))
  return bytes.toString('latin1')
}

export function encodeFormatVersion(version: number): Uint8Array {
  const bytes = Buffer.alloc(2)
  bytes.writeUInt16BE(version)
  return bytes
}

export function decodeFormatVersion(bytes: Uint8Array): number {
  return bytes.length === 2 ? view(bytes).getUint16(0) : -1
}

/** The value of `ENGINE_KEY`. */
export interface EngineRecord {
  readonly version: number
  readonly firstVersion: number
}

export function encodeEngineRecord({ version, firstVersion }: EngineRecord): Uint8Array {
  return Buffer.concat([encodeFormatVersion(version), encodeFormatVersion(firstVersion)])
}

export function decodeEngineRecord(bytes: Uint8Array): EngineRecord {
  return { version: decodeFormatVersion(bytes.subarray(0, 2)), firstVersion: decodeFormatVersion(bytes.subarray(2)) }
}

const RANGE_HEAD_BYTES = 9

export function encodeRange(range: KeyRange): Uint8Array {
  const end = range.end ?? ''
  const bytes = Buffer.alloc(9 + range.start.length + end.length)
  bytes[0] = range.end === undefined ? 0 : 1
  bytes.writeUInt32BE(range.start.length, 1)
  bytes.writeUInt32BE(end.length, 5)
  bytes.write(range.start, 9, 'latin1')
  bytes.write(end, 9 + range.start.length, 'latin1')
  return bytes
}

/** Throws IO_ERROR for a malformed record. */
export function decodeRange(record: Uint8Array): KeyRange {
  const bytes = Buffer.from(record.buffer, record.byteOffset, record.length)
  if (bytes.length < RANGE_HEAD_BYTES) throw malformedRecord('a range record', bytes)
  const startEnd = RANGE_HEAD_BYTES + bytes.readUInt32BE(1)
  const end = startEnd + bytes.readUInt32BE(5)
  if (end !== bytes.length) throw malformedRecord('a range record', bytes)
  return {
    start: bytes.toString('latin1', RANGE_HEAD_BYTES, startEnd),
    end: bytes[0] === 0 ? undefined : bytes.toString('latin1', startEnd, end),
  }
}

export interface InstallMarker {
  readonly range: KeyRange
  /** The name of the staging file that holds the snapshot. */
  readonly file: string
  readonly state: Uint8Array
}

export function encodeInstallMarker(marker: InstallMarker): Uint8Array {
  const range = encodeRange(marker.range)
  const head = Buffer.alloc(8 + range.length + marker.file.length)
  head.writeUInt32BE(range.length, 0)
  head.set(range, 4)
  head.writeUInt32BE(marker.file.length, 4 + range.length)
  head.write(marker.file, 8 + range.length, 'latin1')
  return Buffer.concat([head, marker.state])
}

/** Throws IO_ERROR, as `decodeRange` does. */
export function decodeInstallMarker(record: Uint8Array): InstallMarker {
  const bytes = Buffer.from(record.buffer, record.byteOffset, record.length)
  const rangeEnd = 4 + lengthAt(bytes, 0)
  const fileEnd = rangeEnd + 4 + lengthAt(bytes, rangeEnd)
  if (fileEnd > bytes.length) throw malformedRecord('an install marker', bytes)
  return {
    range: decodeRange(bytes.subarray(4, rangeEnd)),
    file: bytes.toString('latin1', rangeEnd + 4, fileEnd),
    state: bytes.subarray(fileEnd),
  }
}

function lengthAt(bytes: Buffer, at: number): number {
  if (at + 4 > bytes.length) throw malformedRecord('an install marker', bytes)
  return bytes.readUInt32BE(at)
}

function malformedRecord(description: string, bytes: Uint8Array): DataStoreError {
  return new DataStoreError(
    'IO_ERROR',
    `${description} of ${bytes.length} bytes is damaged, although the engine reported no error`,
  )
}

function view(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** An unused key above all records: that of an expiry in 8,000 years. Higher ranks give lower keys. */
export function topKey(rank: number): EngineKey {
  return `${METADATA_END}\xff\xff${Number.MAX_SAFE_INTEGER - rank}`
}
