/**
 * Keys of per-key metadata rows (side rows). They sort by their user key, so they move with it in splits, merges and
 * snapshots. `data-keys.ts` in `src/storage/` describes the complete key layout.
 */
export const METADATA_ROWS = '\u0100'
const METADATA_ROWS_UNIT = METADATA_ROWS.charCodeAt(0)

/** Row kinds, from 1 to 254. They are stored on disk, so never reuse a number. */
export const METADATA_INTENT = 1
export const METADATA_DEDUP = 2
export const METADATA_TXN_RECORD = 4

/** Builds a row key. `id` is a Latin-1 byte string that distinguishes rows of the same kind. */
export function metadataRowOf(key: string, kind: number, id: string): string {
  return `${METADATA_ROWS}${escapeKey(key)}\0${String.fromCharCode(kind)}${id}`
}

export function isMetadataRow(row: string): boolean {
  return row.charCodeAt(0) === METADATA_ROWS_UNIT
}

/** Returns whether the row is a write intent. Intents are usually deleted within milliseconds. */
export function isIntentRow(row: string): boolean {
  return isMetadataRow(row) && metadataKindOf(row) === METADATA_INTENT
}

export function escapeKey(key: string): string {
  return key.includes('\0') ? key.replaceAll('\0', '\0\u00ff') : key
}

/** Returns the user key that owns a row or a row prefix. A user record owns itself. */
export function ownerOfRow(row: string): string {
  if (!isMetadataRow(row)) return row
  const end = ownerEnd(row)
  const owner = row.slice(1, end)
  return owner.includes('\0') ? owner.replaceAll('\0\u00ff', '\0') : owner
}

export function metadataKindOf(row: string): number {
  return row.charCodeAt(ownerEnd(row) + 1)
}

/** Returns the position of the first unescaped 0x00, which terminates the user key. */
function ownerEnd(row: string): number {
  let at = row.indexOf('\0', 1)
  while (at >= 0 && row[at + 1] === '\u00ff') at = row.indexOf('\0', at + 2)
  return at < 0 ? row.length : at
}
