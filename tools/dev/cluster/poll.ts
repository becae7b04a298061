/** Waits for conditions with generous deadlines, so that tests need no fixed sleeps. */
import { AssertionError } from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { Deadline } from '../../../src/subprocess/index.ts'

const INTERVAL_MS = 25

/** Thrown by a probe to fail immediately. */
export class FatalPollError extends Error {}

/**
 * Calls `probe` until it returns a value other than undefined or false. Exceptions are retried, and the last one is
 * reported at the deadline.
 */
export async function poll<T>(
  what: string,
  deadlineMs: number,
  probe: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  const deadline = new Deadline(deadlineMs)
  let last: unknown
  for (;;) {
    try {
      const result = await probe()
      if (result !== undefined && result !== false) return result
      last = result
    } catch (error) {
      if (error instanceof FatalPollError) throw error
      last = error
    }
    if (deadline.isOver()) {
      const reason = last instanceof Error ? `: ${last.message}` : ''
      throw new AssertionError({ message: `${what}: not within ${deadlineMs} ms${reason}` })
    }
    await delay(INTERVAL_MS)
  }
}

export { Deadline, delay }
