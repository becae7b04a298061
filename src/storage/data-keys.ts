/**
 * What can lie in the data store besides records, and which range of user keys each row belongs to. What belongs to a key lies at that key, so that splits, merges and moves of shards need
 * no rule for it. Pure; `layout.ts` says where all of it lies in the engine.
 *
 * | first code unit | rest of the `DataKey`                       | holds                                                                     |
 * |-----------------|---------------------------------------------|---------------------------------------------------------------------------|
 * | up to U+00FF    | the user key is all of it                   | a record                                                                  |
 * | U+0100          | escaped user key, 0x00, kind (1 to 254), id | a side row: what is kept beside the key's record                          |
 * | U+0101          | when it is due (u48), 0x00, user key        | a due row, without a value: the key had a record that was to go then      |
 * | U+0101          | when it is due (u48), 0x01, rest of the key of a side row | the same for a side row                                    |
 *
 * Escaping makes 0x00 0xFF of each 0x00 (`side-rows.ts` in `src/base/`). So the side rows of the keys from `s` to `e` are those from `escape(s)` to `escape(e)`, also where one key is the beginning of another.
 *
 * Due rows are an index by time. It may name what is gone, or has another lifetime by now, but never lacks a record or side row that has one: the writers of such rows, `OverlayDataStore.put` and the
 * installation of a snapshot, writes its due row with it.
 *
 * What goes by itself, a record or a side row, says when: its first byte is 2, and bytes 8 to 13 are that moment. The data store knows no more of what is in them.
 */
import { escapeKey, isSideRow, ownerOfRow, SIDE_ROWS } from '../base/index.ts'
import type { DataKey, KeyRange } from './data-store.ts'

const DUE_ROWS = '\u0101'
const BEYOND = '\u0102'
/** Where user keys end: what an open end of a range means. */
export const USER_KEYS_END: DataKey = SIDE_ROWS
const SIDE_ROWS_UNIT = SIDE_ROWS.charCodeAt(0)
const DUE_ROWS_UNIT = DUE_ROWS.charCodeAt(0)
/** Every due row, whenever it is due. */
export const ALL_DUE_ROWS: KeyRange = { start: DUE_ROWS, end: BEYOND }

/** What is in front of the user key in a due row's key. */
const DUE_HEAD_CHARS = 8
/** In front of the rest of a side row's key, where a user key has 0x00. */
const DUE_SIDE_ROW = '\u0001'
const U32 = 0x1_0000_0000

const LIMITED_RECORD = 2
const RECORD_DUE_AT = 8
const LIMITED_RECORD_BYTES_MIN = 14

/** When what is put there is to go; undefined for what stays. */
export function dueOf(row: DataKey, value: Uint8Array): number | undefined {
  // Nearly all end here, and this is asked for every put.
  if (value[0] !== LIMITED_RECORD) return undefined
  if (value.length < LIMITED_RECORD_BYTES_MIN || row >= DUE_ROWS) return undefined
  let dueMs = 0
  for (let at = RECORD_DUE_AT; at < LIMITED_RECORD_BYTES_MIN; at++) dueMs = dueMs * 256 + (value[at] as number)
  return dueMs
}

export interface DueRow {
  readonly dueMs: number
  /** Of the record or side row that is to go then. */
  readonly key: DataKey
}

export function dueRowKey(dueMs: number, key: DataKey): DataKey {
  const high = Math.floor(dueMs / U32)
  const low = dueMs >>> 0
  const moment = String.fromCharCode(
    high >>> 8,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  )
  return isSideRow(key) ? DUE_ROWS + moment + DUE_SIDE_ROW + key.slice(1) : `${DUE_ROWS}${moment}\0${key}`
}

/** Of a key that `dueRowKey` made. */
export function readDueRowKey(row: DataKey): DueRow {
  let dueMs = 0
  for (let i = 1; i < DUE_HEAD_CHARS - 1; i++) dueMs = dueMs * 256 + row.charCodeAt(i)
  return { dueMs, key: keyOfDueRow(row) }
}

function keyOfDueRow(row: DataKey): DataKey {
  const rest = row.slice(DUE_HEAD_CHARS)
  return row[DUE_HEAD_CHARS - 1] === DUE_SIDE_ROW ? SIDE_ROWS + rest : rest
}

/** The rows that are due then or later. */
export function dueRowsFrom(dueMs: number): KeyRange {
  return { start: dueRowKey(dueMs, ''), end: BEYOND }
}

/** `rest`: what follows the first code unit. */
export function sideRowKey(rest: string): DataKey {
  return SIDE_ROWS + rest
}

/** Everything that is kept beside the records of a range. */
export function sideRowsOf({ start, end }: KeyRange): KeyRange {
  return { start: SIDE_ROWS + escapeKey(start), end: end === undefined ? DUE_ROWS : SIDE_ROWS + escapeKey(end) }
}

/** Whether a side row can lie between these bounds. */
export function reachesSideRows({ start, end = USER_KEYS_END }: KeyRange): boolean {
  return end > SIDE_ROWS && start < DUE_ROWS
}

/** The keys that side rows from `start` on and before `end` may belong to. */
export function ownersOfSideRows(start: DataKey, end: DataKey): KeyRange {
  return {
    start: start <= SIDE_ROWS ? '' : ownerOfRow(start),
    // The row that ends the range may be cut short, or belong to a key that has rows before it.
    end: end >= DUE_ROWS ? undefined : `${ownerOfRow(end)}\0`,
  }
}

/** Whether the range has this record. */
export function inRange(key: DataKey, { start, end = USER_KEYS_END }: KeyRange): boolean {
  return key >= start && key < end
}

/** Whether the row, whatever it is, goes where the keys of the range go. */
export function belongsTo(row: DataKey, range: KeyRange): boolean {
  switch (row.charCodeAt(0)) {
    case SIDE_ROWS_UNIT:
      return inRange(row, sideRowsOf(range))
    case DUE_ROWS_UNIT:
      return belongsTo(keyOfDueRow(row), range)
    default:
      return inRange(row, range)
  }
}
