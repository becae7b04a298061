/**
 * Subject validation and matching. Subjects are latin1 strings, one code unit per byte, so arbitrary bytes pass through
 * unchanged.
 */

/** Requires non-empty, dot-separated tokens. `>` may only be the last token. */
export function isValidSubscriptionSubject(subject: string): boolean {
  if (subject.length === 0) return false
  const tokens = subject.split('.')
  const last = tokens.length - 1
  return tokens.every((token, i) => token !== '' && (token !== '>' || i === last))
}

/** Also forbids wildcards. Only pedantic clients receive an error. */
export function isValidPublishSubject(subject: string): boolean {
  return isValidSubscriptionSubject(subject) && !hasWildcard(subject)
}

/** Whether a token of the subject is `*` or `>`. Inside a longer token those are ordinary characters. */
export function hasWildcard(subject: string): boolean {
  if (!subject.includes('*') && !subject.includes('>')) return false
  return subject.split('.').some((token) => token === '*' || token === '>')
}

/** Whether `pattern` covers `subject`: `*` stands for exactly one token, a last `>` for one or more. */
export function subjectMatches(pattern: string, subject: string): boolean {
  const patternTokens = pattern.split('.')
  const tokens = subject.split('.')
  for (const [i, patternToken] of patternTokens.entries()) {
    const token = tokens[i]
    if (token === undefined) return false
    if (patternToken === '>' && i === patternTokens.length - 1) return true
    if (patternToken !== '*' && patternToken !== token) return false
  }
  return patternTokens.length === tokens.length
}
