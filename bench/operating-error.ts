/** Environmental failures, such as a server that does not start. They are printed without a stack trace. */
import { AssertionFailure } from '../src/base/index.ts'
import { LaunchError } from '../src/subprocess/index.ts'

export class OperatingError extends Error {
  override readonly name = 'OperatingError'
}

/** A call succeeded, but its result contradicts the acknowledged writes. */
export class WrongResult extends OperatingError {}

/** An OperatingError, or a system, NATS or Flotilla error with a code. */
export function isOperatingError(error: unknown): error is Error {
  if (!(error instanceof Error)) return false
  const isProgrammerError = error instanceof AssertionFailure || error instanceof TypeError
  return error instanceof OperatingError || error instanceof LaunchError || ('code' in error && !isProgrammerError)
}
