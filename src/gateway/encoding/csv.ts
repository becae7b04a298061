/** Formats CSV (RFC 4180). Cells that look like formulas get a leading apostrophe, as OWASP recommends. */
export type CsvValue = string | number | boolean | null | undefined

export function csvText(columns: readonly string[], rows: readonly (readonly CsvValue[])[]): string {
  return [columns, ...rows].map((row) => `${row.map(csvField).join(',')}\r\n`).join('')
}

/** Formula prefixes, including leading whitespace and full-width forms. */
const FORMULA = /^\s*[=+\-@|%＝＋－＠]|^[\t\r\n]/

function csvField(value: CsvValue): string {
  if (value === null || value === undefined) return ''
  if (typeof value !== 'string') return String(value)
  const harmless = FORMULA.test(value) ? `'${value}` : value
  return /[",\r\n']/.test(harmless) ? `"${harmless.replaceAll('"', '""')}"` : harmless
}
