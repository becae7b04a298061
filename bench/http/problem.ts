/** Parses Flotilla's RFC 9457 error responses. */
import { utf8Decode } from '../../src/base/index.ts'
import type { WriteOutcome } from '../load/index.ts'

export interface Problem {
  readonly code: string
  readonly outcome: WriteOutcome
}

/** Without a readable problem the status is the code and the outcome is unknown. */
export function readProblem(status: number, body: Buffer): Problem {
  const fallback: Problem = { code: `HTTP_${status}`, outcome: 'unknown' }
  let parsed: unknown
  try {
    parsed = JSON.parse(utf8Decode(body) ?? '')
  } catch {
    // Not a problem document.
    return fallback
  }
  if (typeof parsed !== 'object' || parsed === null || !('code' in parsed) || typeof parsed.code !== 'string') {
    return fallback
  }
  const outcome = 'outcome' in parsed ? parsed.outcome : undefined
  const known = outcome === 'none' || outcome === 'applied' ? outcome : 'unknown'
  return { code: parsed.code, outcome: known }
}
