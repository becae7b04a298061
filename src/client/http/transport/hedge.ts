/** Hedged requests. A hung server looks like a slow one, so the next is tried while the first is still pending. */
import { Cancellation, type Timer } from '../../../base/index.ts'
import type { Timers } from './timers.ts'

/**
 * Starts an attempt at each endpoint in turn, after `delayMs` or as soon as an earlier one fails. Resolves with the
 * results in order of completion, once one is accepted (it is then the last) or all have failed. Attempts that are
 * still pending are aborted through their controllers. `endpoints` must not be empty. `firstDelayMs` replaces the
 * delay after the first attempt.
 */
export function hedge<Result>(
  timers: Timers,
  endpoints: readonly string[],
  delayMs: number,
  attempt: (endpoint: string, controller: Cancellation) => Promise<Result>,
  isAccepted: (result: Result) => boolean,
  firstDelayMs = delayMs,
): Promise<Result[]> {
  const untried = [...endpoints]
  const pending = new Set<Cancellation>()
  const results: Result[] = []
  let timer: Timer | undefined
  const stop = (): void => {
    timer?.cancel()
    for (const controller of pending) controller.abort()
    pending.clear()
  }
  return new Promise((resolve, reject) => {
    const startNext = (): void => {
      timer?.cancel()
      const endpoint = untried.shift()
      if (endpoint === undefined) return
      const controller = new Cancellation()
      pending.add(controller)
      attempt(endpoint, controller)
        .then((result) => {
          if (!pending.delete(controller)) return
          results.push(result)
          if (isAccepted(result) || results.length === endpoints.length) {
            stop()
            resolve(results)
          } else startNext()
        })
        .catch((error: unknown) => {
          stop()
          reject(error)
        })
      if (untried.length > 0) timer = timers.after(endpoint === endpoints[0] ? firstDelayMs : delayMs, startNext)
    }
    startNext()
  })
}
