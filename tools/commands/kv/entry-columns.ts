/** Output columns for key-value entries. */
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import { type Column, displayJsonKey, printable } from '../../cli/index.ts'

const SHOWN_CHARS_MAX = 80

const KEY_COLUMNS: readonly Column<EntryDocument>[] = [
  { name: 'key', value: (entry) => entry.key, show: displayJsonKey },
  { name: 'keyEncoding', value: (entry) => entry.keyEncoding ?? 'utf8' },
]
const VALUE_COLUMNS: readonly Column<EntryDocument>[] = [
  {
    name: 'value',
    value: (entry) => entry.value,
    show: (entry) => shortened(printable(entry.value ?? '', entry.encoding)),
  },
  { name: 'encoding', value: (entry) => entry.encoding },
]
const REVISION: Column<EntryDocument> = { name: 'revision', value: (entry) => entry.revision, align: 'right' }

/** All columns, for CSV output. */
export function entryColumns(keysOnly: boolean): readonly Column<EntryDocument>[] {
  return [...KEY_COLUMNS, ...(keysOnly ? [] : VALUE_COLUMNS), REVISION]
}

/** The columns for tables, which omit the encodings. */
export function entryTableColumns(keysOnly: boolean): readonly Column<EntryDocument>[] {
  return entryColumns(keysOnly).filter((column) => !column.name.toLowerCase().endsWith('encoding'))
}

function shortened(text: string): string {
  return text.length <= SHOWN_CHARS_MAX ? text : `${text.slice(0, SHOWN_CHARS_MAX)}...`
}
