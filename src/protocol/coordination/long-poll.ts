/**
 * The caller's side of waiting for a lock or a job. A wait is a *request* that consists of numbered polls. Each poll
 * renounces the grants of all earlier ones, so it is always safe to poll again, whatever became of the last. The leader
 * responds with `retry` until it makes a grant, or until a poll with no wait finds nothing.
 */
import { CLOCK_RATE_RATIO_MAX } from '../../base/index.ts'
import { FlotillaError } from '../error-api/index.ts'

/** The longest time for which the leader holds a poll. */
export const POLL_MS = 4_000
/** Failing polls start at most this often. */
const RETRY_MS = 100

interface Wait {
  readonly waitMs: number
  /** How long a poll may take beyond its own wait. */
  readonly timeoutMs: number
  nowMs(): number
  pause(delayMs: number): Promise<void>
  /** Must reject with an error that is not transient once the caller has cancelled. */
  send(poll: { sequence: number; wait: number; waited: number }, timeoutMs: number): Promise<object>
}

/** Returns the result, and a time that precedes the start of its TTL. Transient errors are retried during the wait. */
export async function longPoll<Result extends { readonly waited: number }>({
  waitMs,
  timeoutMs,
  nowMs,
  pause,
  send,
}: Wait): Promise<{ readonly result: Result; readonly leaseStartMs: number }> {
  const startedMs = nowMs()
  let deadlineMs = Number.POSITIVE_INFINITY
  for (let sequence = 0; ; sequence++) {
    const sentMs = nowMs()
    const waited = Math.floor(sentMs - startedMs)
    const wait = Math.max(0, Math.min(POLL_MS, Math.ceil(waitMs - waited)))
    if (wait === 0) deadlineMs = Math.min(deadlineMs, sentMs + timeoutMs)
    if (sentMs >= deadlineMs) {
      const message = 'the leader did not complete the request in time'
      throw new FlotillaError({ code: 'TIMEOUT', message, outcome: 'unknown', retryable: true })
    }
    try {
      const limitMs = wait === 0 ? deadlineMs - sentMs : wait + Math.min(timeoutMs, POLL_MS)
      const result = (await send({ sequence, wait, waited }, Math.max(1, Math.floor(limitMs)))) as Result
      if (!('retry' in result)) return { result, leaseStartMs: sentMs + result.waited / CLOCK_RATE_RATIO_MAX ** 2 }
    } catch (error) {
      if (!isTransient(error) || nowMs() + RETRY_MS >= deadlineMs) throw error
      if (error.outcome === 'none' && nowMs() - startedMs >= waitMs) {
        // A poll that waits has only a part of the timeout. A leader that is not ready gets the rest.
        deadlineMs = Math.min(deadlineMs, startedMs + waitMs + timeoutMs)
        if (wait === 0 || error.code !== 'NOT_READY' || nowMs() + 2 * RETRY_MS >= deadlineMs) throw error
      }
      if (nowMs() - sentMs < RETRY_MS) await pause(RETRY_MS)
    }
  }
}

export function isTransient(error: unknown): error is FlotillaError {
  if (!(error instanceof FlotillaError) || error.reason === 'upgrade-required') return false
  const isFinal = ['ABORTED', 'CLOSED', 'PRECONDITION_FAILED', 'UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(
    error.code,
  )
  return !isFinal && (error.retryable || error.outcome === 'unknown')
}
