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
interface Asked<Candidate> {
  readonly candidate: Candidate
  running: AbortController | undefined
  dueMs: number
  /** The last failure, until it is reported. */
  failure: { readonly why: unknown } | undefined
}

/**
 * Resolves with the first result, or undefined if aborted. Never rejects. An attempt must end promptly when its signal
 * aborts.
 */
export function staggeredSearch<Candidate, Result>(
  candidates: readonly Candidate[],
  attempt: (candidate: Candidate, signal: AbortSignal) => Promise<Result>,
  { clock, staggerMs: patienceMs, retryMs, onAllFailed: onVain, signal, discard }: SearchOptions<Result>,
): Promise<Result | undefined> {
  return new Promise((resolve) => {
    /** Ordered by next attempt. */
    const queue = candidates.map((candidate): Asked<Candidate> => {
      return { candidate, running: undefined, dueMs: Number.NEGATIVE_INFINITY, failure: undefined }
    })
    const all = [...queue]
    let isOver = false
    let timer: Timer | undefined
    const end = (result: Result | undefined): void => {
      isOver = true
      timer?.cancel()
      signal.removeEventListener('abort', giveUp)
      for (const each of all) each.running?.abort()
      resolve(result)
    }
    const giveUp = (): void => end(undefined)
    const askNext = (): void => {
      timer?.cancel()
      const nowMs = clock.nowMs()
      const place = queue.findIndex(({ running, dueMs }) => running === undefined && dueMs <= nowMs)
      if (place >= 0) ask(...(queue.splice(place, 1) as [Asked<Candidate>]))
      const waits = queue.flatMap(({ running, dueMs }) => (running === undefined ? [dueMs - nowMs] : []))
      timer = clock.after(place >= 0 ? patienceMs : Math.max(1, Math.min(patienceMs, ...waits)), askNext)
    }
    const ask = (asked: Asked<Candidate>): void => {
      queue.push(asked)
      const control = new AbortController()
      asked.running = control
      attempt(asked.candidate, control.signal).then(
        (result) => {
          asked.running = undefined
          if (isOver) discard(result)
          else end(result)
        },
        (why: unknown) => {
          asked.running = undefined
          asked.failure = { why }
          asked.dueMs = clock.nowMs() + retryMs()
          if (isOver) return
          if (all.every(({ failure }) => failure !== undefined)) tellVain()
          if (!isOver) askNext()
        },
      )
    }
    const tellVain = (): void => {
      const failures = all.map(({ failure }) => failure?.why)
      for (const each of all) each.failure = undefined
      onVain(failures)
    }
    signal.addEventListener('abort', giveUp)
    if (signal.aborted) giveUp()
    else askNext()
  })
}
