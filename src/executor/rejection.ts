/** Converts what a machine throws into a verdict. A *fault* is a rejection that indicates a bug in the machine. */

import { isError } from '../base/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { Verdict } from './machine-host.ts'

const MESSAGE_CHARS_MAX = 4096
const CODE_CHARS_MAX = 256
const DETAILS_CHARS_MAX = 64 * 1024
const FAULTS = [TypeError, RangeError, ReferenceError, SyntaxError, URIError]

export function rejectionOf(thrown: unknown): Verdict {
  try {
    const { code, message, details }: Record<string, unknown> = Object(thrown)
    const hasCode = typeof code === 'string' || typeof code === 'number'
    const fallback = typeof thrown === 'object' ? 'the machine rejected the command' : thrown
    const detailsJson: string | undefined = JSON.stringify(details)
    if (detailsJson !== undefined && detailsJson.length > DETAILS_CHARS_MAX)
      return fault(`the details of an error must have at most ${DETAILS_CHARS_MAX} characters of JSON`)
    const isFault =
      thrown instanceof FlotillaError ? code !== 'PRECONDITION_FAILED' : FAULTS.some((type) => thrown instanceof type)
    return {
      kind: 'failure',
      code: 'COMMAND_REJECTED',
      message: truncate(message ?? (hasCode ? code : fallback), MESSAGE_CHARS_MAX),
      applicationCode: hasCode ? truncate(code, CODE_CHARS_MAX) : undefined,
      detailsJson,
      isFault,
      stack: isFault ? stackOf(thrown) : undefined,
    }
  } catch {
    return { ...fault('the machine threw a value that cannot be serialised'), stack: stackOf(thrown) }
  }
}

export function fault(message: string): Verdict {
  return { kind: 'failure', code: 'COMMAND_REJECTED', message: truncate(message, MESSAGE_CHARS_MAX), isFault: true }
}

export function overdue(limitMs: number): Verdict {
  return fault(`the command did not finish within ${Math.round(limitMs)} ms`)
}

export function stackOf(thrown: unknown): string {
  try {
    return truncate(isError(thrown) ? (thrown.stack ?? thrown) : thrown, 2 * MESSAGE_CHARS_MAX)
  } catch {
    return 'a value without a string form'
  }
}

function truncate(value: unknown, charsMax: number): string {
  return String(value).slice(0, charsMax).toWellFormed()
}
