/** How a job fails. */
import { cutError } from '../../protocol/coordination/index.ts'

/**
 * Thrown by a handler of `work`, it makes the job a dead letter at once, whatever attempts remain.
 * @example
 * throw new PermanentError('550 no such mailbox')
 */
export class PermanentError extends Error {
  override readonly name: string = 'PermanentError'
}

/** The text that becomes a job's `lastError`. A handler can throw any value. */
export function errorText(error: unknown): string {
  const { message, name } = Object(error)
  const text = [error, message, name].find((each) => typeof each === 'string' && each !== '')
  return cutError(text ?? (Object(error) === error ? 'the error has no message' : String(error)))
}
