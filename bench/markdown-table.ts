/** Formats rows as a Markdown table that is also aligned in a terminal. The first row is the header. */
export function markdownTable(rows: readonly (readonly string[])[]): string[] {
  const [header = [], ...body] = rows
  const widths = header.map((_, i) => Math.max(3, ...rows.map((row) => row[i]?.length ?? 0)))
  const rule = widths.map((width, i) => (i === 0 ? '-' : ':').padStart(width, '-'))
  const pad = (cell: string, i: number): string =>
    i === 0 ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0)
  return [header, rule, ...body].map((row) => `| ${row.map(pad).join(' | ')} |`)
}
