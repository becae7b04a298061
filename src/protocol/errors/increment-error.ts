/** The error of a failed increment. It does not use the error table, which keeps that out of client bundles. */
import type { IncrementFailure } from '../../base/index.ts'
import type { ErrorValue } from './errors.ts'

const EXPLANATIONS = {
  'not-an-integer': {
    message: 'the value to increment must be a decimal safe integer; nothing was changed',
    hint: 'delete the key, or put an integer without spaces or a trailing newline',
  },
  'out-of-range': {
    message: 'the result of an increment must be a safe integer within min and max; nothing was changed',
    hint: 'use a smaller delta, or retry after the value has changed or expired',
  },
}

/** `revision` is the key's current revision, or null if it does not exist. */
export function incrementFailed(reason: IncrementFailure, revision?: number | null): ErrorValue {
  return {
    code: 'PRECONDITION_FAILED',
    ...EXPLANATIONS[reason],
    outcome: 'none',
    retryable: false,
    reason,
    ...(revision === undefined ? {} : { revision }),
  }
}
