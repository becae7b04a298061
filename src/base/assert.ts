/**
 * Assertions that stay enabled in production. They check invariants, never user input. A failure indicates a bug and
 * must stop the process, so no code should catch an AssertionFailure.
 */
export class AssertionFailure extends Error {
  override readonly name = 'AssertionFailure'
}

/**
 * Throws AssertionFailure unless `condition` holds. Include the offending values in `message`. On hot paths, write `if
 * (broken) assert(false, ...)` to avoid building the message on every call.
 */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionFailure(message)
}

/** Asserts that `value` is neither undefined nor null, and returns it. */
export function present<T>(value: T | undefined | null, description: string): T {
  if (value === undefined || value === null) throw new AssertionFailure(`${description} is missing`)
  return value
}

/** Makes the compiler check that a `switch` is exhaustive. */
export function unreachable(value: never): never {
  throw new AssertionFailure(`unreachable case: ${JSON.stringify(value)}`)
}
