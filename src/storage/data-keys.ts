/**
 * The kinds of rows in the data store, and the user key that each belongs to. Every row is addressed by its user key,
 * so splits, merges and moves need no special cases. `layout.ts` maps these keys to engine keys.
 *
 * | first code unit | rest of the `DataKey`                               | row                                  |
 * |-----------------|-----------------------------------------------------|--------------------------------------|
 * | up to U+00FF    | the whole key is the user key                       | record                               |
 * | U+0100          | escaped user key, 0x00, kind (1 to 254), id         | per-key metadata row ("side row")    |
 * | U+0101          | expiry time (u48), 0x00, user key                   | expiry index entry ("due row")       |
 * | U+0101          | expiry time (u48), 0x01, rest of a metadata row key | expiry index entry of a metadata row |
 *
 * Escaping replaces 0x00 with 0x00 0xFF. The metadata rows of the keys in [s, e) are therefore exactly those in
 * [escape(s), escape(e)), even if one key is a prefix of another.
 *
 * Expiry index entries have no value. They may be stale but are never missing, because `OverlayDataStore.put` and
 * snapshot installation write them together with their rows. A value that expires starts with the byte 2 and has its
 * expiry time in bytes 8 to 13; values are otherwise opaque.
 */
import { escapeKey, isMetadataRow, METADATA_ROWS, ownerOfRow, rangeContains } from '../base/index.ts'
import type { DataKey, KeyRange } from './data-store.ts'

const EXPIRY_ROWS = '\u0101'
const BEYOND = '\u0102'
/** The end of the user key space, which an unbounded range implies. */
export const USER_KEYS_END: DataKey = METADATA_ROWS
const SIDE_ROWS_UNIT = METADATA_ROWS.charCodeAt(0)
const EXPIRY_ROWS_UNIT = EXPIRY_ROWS.charCodeAt(0)
/** The whole expiry index. */
export const EXPIRY_INDEX: KeyRange = { start: EXPIRY_ROWS, end: BEYOND }

/** The length of an expiry index key before the user key. */
const EXPIRY_HEAD_CHARS = 8
/** The separator for a metadata row; a user key has 0x00 instead. */
const EXPIRY_OF_METADATA = '\u0001'
const U32 = 0x1_0000_0000

const EXPIRING_RECORD = 2
const RECORD_EXPIRY_AT = 8
const EXPIRING_RECORD_BYTES_MIN = 14

/** Returns the row's expiry time, or undefined if it has none. */
export function expiryOf(row: DataKey, value: Uint8Array): number | undefined {
  // Fast path, since this runs for every put.
  if (value[0] !== EXPIRING_RECORD) return undefined
  if (value.length < EXPIRING_RECORD_BYTES_MIN || row >= EXPIRY_ROWS) return undefined
  let dueMs = 0
  for (let at = RECORD_EXPIRY_AT; at < EXPIRING_RECORD_BYTES_MIN; at++) dueMs = dueMs * 256 + (value[at] as number)
  return dueMs
}

export interface ExpiryRow {
  readonly dueMs: number
  /** The key of the expiring record or metadata row. */
  readonly key: DataKey
}

export function expiryRowKey(dueMs: number, key: DataKey): DataKey {
  const high = Math.floor(dueMs / U32)
  const low = dueMs >>> 0
  const time = String.fromCharCode(
    high >>> 8,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  )
  return isMetadataRow(key) ? EXPIRY_ROWS + time + EXPIRY_OF_METADATA + key.slice(1) : `${EXPIRY_ROWS}${time}\0${key}`
}

/** The inverse of `expiryRowKey`. */
export function readExpiryRowKey(row: DataKey): ExpiryRow {
  let dueMs = 0
  for (let i = 1; i < EXPIRY_HEAD_CHARS - 1; i++) dueMs = dueMs * 256 + row.charCodeAt(i)
  return { dueMs, key: keyOfExpiryRow(row) }
}

function keyOfExpiryRow(row: DataKey): DataKey {
  const rest = row.slice(EXPIRY_HEAD_CHARS)
  return row[EXPIRY_HEAD_CHARS - 1] === EXPIRY_OF_METADATA ? METADATA_ROWS + rest : rest
}

/** Returns the part of the expiry index from `dueMs` onwards. */
export function expiryRowsFrom(dueMs: number): KeyRange {
  return { start: expiryRowKey(dueMs, ''), end: BEYOND }
}

/** `rest` is the key without its first code unit. */
export function metadataRowKey(rest: string): DataKey {
  return METADATA_ROWS + rest
}

/** Returns the range of the metadata rows of a user key range. */
export function metadataRowsOf({ start, end }: KeyRange): KeyRange {
  return {
    start: METADATA_ROWS + escapeKey(start),
    end: end === undefined ? EXPIRY_ROWS : METADATA_ROWS + escapeKey(end),
  }
}

/** Whether the range can contain a metadata row. */
export function reachesMetadataRows({ start, end = USER_KEYS_END }: KeyRange): boolean {
  return end > METADATA_ROWS && start < EXPIRY_ROWS
}

/** Returns the user keys that may own the metadata rows in [start, end). */
export function ownersOfMetadataRows(start: DataKey, end: DataKey): KeyRange {
  return {
    start: start <= METADATA_ROWS ? '' : ownerOfRow(start),
    // Include the owner of `end`: the bound may be truncated, or that key may have earlier rows.
    end: end >= EXPIRY_ROWS ? undefined : `${ownerOfRow(end)}\0`,
  }
}

export function inRange(key: DataKey, { start, end = USER_KEYS_END }: KeyRange): boolean {
  return rangeContains({ start, end }, key)
}

/** Whether a row of any kind belongs to a user key in the range. */
export function belongsTo(row: DataKey, range: KeyRange): boolean {
  switch (row.charCodeAt(0)) {
    case SIDE_ROWS_UNIT:
      return inRange(row, metadataRowsOf(range))
    case EXPIRY_ROWS_UNIT:
      return belongsTo(keyOfExpiryRow(row), range)
    default:
      return inRange(row, range)
  }
}
