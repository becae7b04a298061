/**
 * Earliest-deadline-first order for transactions that contend for a key. All attempts of one `transact` call share a
 * deadline, so a call advances with every retry until it is first, instead of starving.
 */
interface Contender {
  readonly deadlineMs: number
}

/** Exceeds the waits at a leader, so callers that start an equal timeout with each attempt never outrank each other. */
const OUTRANK_MS = 500

/** Inserts `contender` behind all entries with an earlier or equal deadline. */
export function insertByDeadline<T extends Contender>(queue: T[], contender: T): void {
  queue.splice(queue.findLastIndex(({ deadlineMs }) => deadlineMs <= contender.deadlineMs) + 1, 0, contender)
}

/** Whether `first` is so much closer to its deadline that `second` must leave it time to retry. */
export function outranks(first: Contender, second: Contender): boolean {
  return first.deadlineMs + OUTRANK_MS < second.deadlineMs
}
