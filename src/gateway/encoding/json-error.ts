/** Locates JSON syntax errors. V8's own messages are not passed on, because they quote the request body. */

/** Bounds the cost of bisection, which parses the text about log2(length) times. */
const BISECT_CHARS_MAX = 16 * 1024

/** Returns the zero-based character position at which `JSON.parse(text)` threw `error`, if it can be determined. */
export function jsonErrorPosition(text: string, error: unknown): number | undefined {
  const reported = reportedPosition(text, error)
  if (reported !== undefined || text.length > BISECT_CHARS_MAX) return reported
  // V8 reports no position for an unexpected token, so find the longest valid prefix.
  let valid = 0
  let invalid = text.length
  while (invalid - valid > 1) {
    const middle = (valid + invalid) >> 1
    if (isJsonPrefix(text.slice(0, middle))) valid = middle
    else invalid = middle
  }
  return valid
}

function reportedPosition(text: string, error: unknown): number | undefined {
  if (!(error instanceof SyntaxError)) return undefined
  if (error.message.startsWith('Unexpected end')) return text.length
  const match = / at position (\d+)(?: \(line \d+ column \d+\))?$/.exec(error.message)
  return match === null ? undefined : Number(match[1])
}

function isJsonPrefix(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch (error) {
    return reportedPosition(text, error) === text.length
  }
}
