/** Waits for conditions with generous deadlines, so that tests need no fixed sleeps. */
import { AssertionError } from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'

const INTERVAL_MS = 25

/** The most time counted between two checks. A longer gap means that the machine was paused. */
const COUNTED_MS_MAX = 5_000

/** A deadline that excludes machine pauses. */
export class Deadline {
  #leftMs: number
  #lookedMs = performance.now()

  constructor(deadlineMs: number) {
    this.#leftMs = deadlineMs
  }

  isOver(): boolean {
    const nowMs = performance.now()
    this.#leftMs -= Math.min(COUNTED_MS_MAX, nowMs - this.#lookedMs)
    this.#lookedMs = nowMs
    return this.#leftMs < 0
  }
}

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
  const patience = new Deadline(deadlineMs)
  let last: unknown
  for (;;) {
    try {
      const answer = await probe()
      if (answer !== undefined && answer !== false) return answer
      last = answer
    } catch (error) {
      if (error instanceof FatalPollError) throw error
      last = error
    }
    if (patience.isOver()) {
      const reason = last instanceof Error ? `: ${last.message}` : ''
      throw new AssertionError({ message: `${what}: not within ${deadlineMs} ms${reason}` })
    }
    await delay(INTERVAL_MS)
  }
}

export { delay }
