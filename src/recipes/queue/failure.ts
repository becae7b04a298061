/** How a job fails. */
import { cutError } from '../../protocol/coordination/index.ts'

const CAUSES_MAX = 4

/**
 * Thrown by a handler of `work`, it makes the job a dead letter at once, whatever attempts remain.
 * @example
 * throw new PermanentError('550 no such mailbox')
 */
export class PermanentError extends Error {
  override readonly name: string = 'PermanentError'
}

/** The text that becomes a job's `lastError`: the message, followed by those of the causes. A handler can throw any value. */
export function errorText(error: unknown): string {
  const { message, name } = Object(error)
  const own = [error, message, name].find(isText)
  let text = own ?? (Object(error) === error ? 'the error has no message' : String(error))
  let cause = error
  for (let depth = 0; depth < CAUSES_MAX; depth++) {
    cause = Object(cause).cause ?? Object(cause).errors?.[0]
    const reason = [cause, Object(cause).message].find(isText)
    if (reason !== undefined && !text.includes(reason)) text += `: ${reason}`
  }
  return cutError(text)
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== ''
}
