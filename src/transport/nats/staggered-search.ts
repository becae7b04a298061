/**
 * Staggered, repeated attempts on several candidates until one succeeds. A slow attempt continues while the next
 * starts, and a failed candidate is retried after a delay. A candidate that drops packets therefore never blocks the
 * others.
 */
import type { Clock, Timer } from '../../base/index.ts'

export interface SearchOptions<Result> {
  readonly clock: Clock
  /** The delay before the next attempt starts in parallel. */
  readonly staggerMs: number
  /** The delay before a failed candidate is retried. */
  readonly retryMs: () => number
  /** Called with the failures, in candidate order, whenever every candidate has failed since the last call. */
  readonly onAllFailed: (failures: readonly unknown[]) => void
  readonly signal: AbortSignal
  /** Releases a result that arrives after the search has ended. */
  readonly discard: (result: Result) => void
}

/** A candidate, which has at most one attempt in progress. */
interface CandidateState<Candidate> {
  readonly candidate: Candidate
  running: AbortController | undefined
  dueMs: number
  /** The last failure, until it is reported. */
  failure: { readonly lastError: unknown } | undefined
}

/**
 * Resolves with the first result, or undefined if aborted. Never rejects. An attempt must end promptly when its signal
 * aborts.
 */
export function staggeredSearch<Candidate, Result>(
  candidates: readonly Candidate[],
  attempt: (candidate: Candidate, signal: AbortSignal) => Promise<Result>,
  { clock, staggerMs: timeoutMs, retryMs, onAllFailed, signal, discard }: SearchOptions<Result>,
): Promise<Result | undefined> {
  return new Promise((resolve) => {
    /** Ordered by next attempt. */
    const queue = candidates.map((candidate): CandidateState<Candidate> => {
      return { candidate, running: undefined, dueMs: Number.NEGATIVE_INFINITY, failure: undefined }
    })
    const all = [...queue]
    let isOver = false
    let timer: Timer | undefined
    const end = (result: Result | undefined): void => {
      isOver = true
      timer?.cancel()
      signal.removeEventListener('abort', abort)
      for (const each of all) each.running?.abort()
      resolve(result)
    }
    const abort = (): void => end(undefined)
    const tryNext = (): void => {
      timer?.cancel()
      const nowMs = clock.nowMs()
      const index = queue.findIndex(({ running, dueMs }) => running === undefined && dueMs <= nowMs)
      if (index >= 0) tryCandidate(...(queue.splice(index, 1) as [CandidateState<Candidate>]))
      const waits = queue.flatMap(({ running, dueMs }) => (running === undefined ? [dueMs - nowMs] : []))
      timer = clock.after(index >= 0 ? timeoutMs : Math.max(1, Math.min(timeoutMs, ...waits)), tryNext)
    }
    const tryCandidate = (state: CandidateState<Candidate>): void => {
      queue.push(state)
      const control = new AbortController()
      state.running = control
      attempt(state.candidate, control.signal).then(
        (result) => {
          state.running = undefined
          if (isOver) discard(result)
          else end(result)
        },
        (lastError: unknown) => {
          state.running = undefined
          state.failure = { lastError }
          state.dueMs = clock.nowMs() + retryMs()
          if (isOver) return
          if (all.every(({ failure }) => failure !== undefined)) reportAllFailed()
          if (!isOver) tryNext()
        },
      )
    }
    const reportAllFailed = (): void => {
      const failures = all.map(({ failure }) => failure?.lastError)
      for (const each of all) each.failure = undefined
      onAllFailed(failures)
    }
    signal.addEventListener('abort', abort)
    if (signal.aborted) abort()
    else tryNext()
  })
}
