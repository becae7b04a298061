/**
 * The names of rows that are kept beside the record of a key. State machines make them, and the data store sorts by them, so that what belongs to a key goes wherever the key goes; how
 * they lie among all other rows is told in `data-keys.ts` in `src/storage/`.
 */
export const SIDE_ROWS = '\u0100'
const SIDE_ROWS_UNIT = SIDE_ROWS.charCodeAt(0)

/** What a side row holds. Numbers from 1 to 254, and each stands in data: none is ever used again for something else. */
export const SIDE_ROW_STAGED = 1
export const SIDE_ROW_OUTCOME = 2
export const SIDE_ROW_DECISION = 4

/** The row of one kind beside `key`; `id` has one code unit per byte, and tells rows of the same kind apart. */
export function sideRowOf(key: string, kind: number, id: string): string {
  return `${SIDE_ROWS}${escapeKey(key)}\0${String.fromCharCode(kind)}${id}`
}

export function isSideRow(row: string): boolean {
  return row.charCodeAt(0) === SIDE_ROWS_UNIT
}

/** What a prepared transaction will write: such a row is usually deleted milliseconds after it was put. */
export function isStagedRow(row: string): boolean {
  return isSideRow(row) && kindOfSideRow(row) === SIDE_ROW_STAGED
}

export function escapeKey(key: string): string {
  return key.includes('\0') ? key.replaceAll('\0', '\0\u00ff') : key
}

/** The key that a row is about: of a side row, or of the beginning of one, its owner's; of a record its own. */
export function ownerOfRow(row: string): string {
  if (!isSideRow(row)) return row
  const end = ownerEnd(row)
  const owner = row.slice(1, end)
  return owner.includes('\0') ? owner.replaceAll('\0\u00ff', '\0') : owner
}

/** What a side row holds. */
export function kindOfSideRow(row: string): number {
  return row.charCodeAt(ownerEnd(row) + 1)
}

/** Where the escaped key of a side row ends: at the first 0x00 that is not escaped. */
function ownerEnd(row: string): number {
  let at = row.indexOf('\0', 1)
  while (at >= 0 && row[at + 1] === '\u00ff') at = row.indexOf('\0', at + 2)
  return at < 0 ? row.length : at
}
