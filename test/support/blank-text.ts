/**
 * Blanks comments and literals, so that rules can match code only. The scanner recognises comments, strings, templates
 * with nested code, and regular expressions in expression position.
 */

export interface Blanked {
  /** Comments, strings, templates and regular expressions are replaced with spaces. Line numbers are preserved. */
  readonly code: string
  /** The same, but strings are kept. */
  readonly withStrings: string
  /** The regular expression literals. */
  readonly expressions: readonly RegExp[]
}

/** Tokens that can precede a regular expression. After any other, a slash is division. */
const BEFORE_EXPRESSION = /(?:^|[=(,:;!&|?{}[+\-*%<>~^]|\b(?:return|typeof|case|in|of|void|yield|await|else|do))\s*$/

export function blankText(text: string): Blanked {
  const code = [...text.replaceAll(/[^\n]/gu, (unit) => ' '.repeat(unit.length))]
  const withStrings = code.slice()
  /** The brace depth at which each open template substitution started. */
  const templates: number[] = []
  const expressions: RegExp[] = []
  let depth = 0
  let at = 0
  let recent = ''
  const keep = (from: number, to: number, target: string[]): void => {
    for (let i = from; i < to; i++) target[i] = text[i] ?? ''
  }
  const skipTemplate = (from: number): number => {
    for (let i = from; i < text.length; i++) {
      if (text[i] === '\\') i++
      else if (text[i] === '`') return i + 1
      else if (text.startsWith('${', i)) {
        templates.push(depth)
        return i + 2
      }
    }
    return text.length
  }
  while (at < text.length) {
    const unit = text[at] ?? ''
    if (text.startsWith('//', at) || (at === 0 && text.startsWith('#!'))) {
      at = endOf(text, '\n', at, 0)
    } else if (text.startsWith('/*', at)) {
      at = endOf(text, '*/', at + 2, 2)
    } else if (unit === "'" || unit === '"') {
      const end = endOfQuoted(text, at + 1, unit)
      keep(at, end, withStrings)
      recent = unit
      at = end
    } else if (unit === '`') {
      at = skipTemplate(at + 1)
      recent = text.charAt(at - 1)
    } else if (unit === '/' && BEFORE_EXPRESSION.test(recent)) {
      recent = unit
      const end = endOfExpression(text, at + 1)
      expressions.push(new RegExp(text.slice(at + 1, end - 1), /^[a-z]*/.exec(text.slice(end))?.[0]))
      at = end
    } else if (unit === '}' && templates.length > 0 && templates.at(-1) === depth) {
      templates.pop()
      at = skipTemplate(at + 1)
      recent = text.charAt(at - 1)
    } else {
      if (unit === '{') depth++
      if (unit === '}') depth--
      keep(at, at + 1, code)
      keep(at, at + 1, withStrings)
      recent = (recent + unit).slice(-RECENT_CHARS)
      at++
    }
  }
  return { code: code.join(''), withStrings: withStrings.join(''), expressions }
}

/** Enough lookbehind for the longest keyword and the following spaces. */
const RECENT_CHARS = 24

function endOf(text: string, what: string, from: number, length: number): number {
  const found = text.indexOf(what, from)
  return found < 0 ? text.length : found + length
}

function endOfQuoted(text: string, from: number, quote: string): number {
  for (let i = from; i < text.length; i++) {
    if (text[i] === '\\') i++
    else if (text[i] === quote || text[i] === '\n') return i + 1
  }
  return text.length
}

function endOfExpression(text: string, from: number): number {
  let inClass = false
  for (let i = from; i < text.length; i++) {
    const unit = text[i]
    if (unit === '\\') i++
    else if (unit === '[') inClass = true
    else if (unit === ']') inClass = false
    else if ((unit === '/' && !inClass) || unit === '\n') return i + 1
  }
  return text.length
}
