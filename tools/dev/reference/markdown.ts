/** Markdown helpers for the generated reference pages. */
export const MADE = '<!-- Made by `npm run reference` from the sources. Do not edit. -->'

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.map(cell).join(' | ')} |`.replaceAll('  ', ' ')
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

/** Escapes a table cell. Outside code spans, text such as `<revision>` would be parsed as HTML and disappear. */
function cell(text: string): string {
  const parts = text.split('`').map((part, place) => (place % 2 === 0 ? part.replaceAll('<', '\\<') : part))
  return parts.join('`').replaceAll('|', '\\|').replaceAll('\n', ' ')
}

export function code(text: string): string {
  return `\`${text}\``
}
