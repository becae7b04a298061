/** Word-wraps text to the width of the terminal. */
import type { Context } from './context.ts'

const COLUMNS_MIN = 20
const HANGING_CHARS = 2

/** Continuation lines get a hanging indent. Text is unchanged if the stream is not a terminal. */
export function wrapFor(stream: Context['stdout'], text: string): string {
  const { isTTY, columns } = stream
  if (isTTY !== true || columns === undefined) return text
  return text
    .split('\n')
    .map((line) => wrapLine(line, Math.max(COLUMNS_MIN, columns)))
    .join('\n')
}

function wrapLine(line: string, columns: number): string {
  if (line.length <= columns) return line
  const indent = /^ */.exec(line)?.[0] ?? ''
  const deeper = indent.length + HANGING_CHARS < columns / 2 ? `${indent}${' '.repeat(HANGING_CHARS)}` : ''
  const lines: string[] = []
  let rest = line
  while (rest.length > columns) {
    const from = rest.search(/[^ ]/)
    const before = rest.lastIndexOf(' ', columns)
    // A word wider than the terminal is not broken.
    const at = before > from ? before : rest.indexOf(' ', columns)
    if (at < 0) break
    lines.push(rest.slice(0, at).trimEnd())
    rest = `${deeper}${rest.slice(at).trimStart()}`
  }
  return [...lines, rest].join('\n')
}
