/** Formats CSV (RFC 4180). Text that a spreadsheet would evaluate gets a leading apostrophe, as OWASP recommends. */
export type CsvValue = string | number | boolean | null | undefined

/** Formula prefixes, including leading whitespace and full-width forms. */
const FORMULA = /^\s*[=+\-@|%＝＋－＠]|^[\t\r\n]/

/** Returns one record, without a line ending. */
export function csvRow(values: readonly CsvValue[]): string {
  return values.map(csvField).join(',')
}

export function csvText(columns: readonly string[], rows: readonly (readonly CsvValue[])[]): string {
  return [columns, ...rows].map((row) => `${csvRow(row)}\r\n`).join('')
}

function csvField(value: CsvValue): string {
  if (typeof value !== 'string') return String(value ?? '')
  const text = FORMULA.test(value) ? `'${value}` : value
  return /[",\r\n']/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}
