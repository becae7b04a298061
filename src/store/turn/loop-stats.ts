/** Counters of the loop and of maintenance, which the server exports as metrics. */
import { Histogram, SECONDS_BOUNDS } from '../../base/index.ts'

export interface LoopStats {
  turns: number
  /** Milliseconds spent inside turns. */
  busyMs: number
  writesProposed: number
  entriesApplied: number
  readsServed: number
  elections: number
  leadershipChanges: number
  messagesSent: number
  messagesReceived: number
  /** Time from starting a log write until it is reported durable. */
  readonly syncSeconds: Histogram
  readonly flushSeconds: Histogram
}

export function newLoopStats(): LoopStats {
  return {
    turns: 0,
    busyMs: 0,
    writesProposed: 0,
    entriesApplied: 0,
    readsServed: 0,
    elections: 0,
    leadershipChanges: 0,
    messagesSent: 0,
    messagesReceived: 0,
    syncSeconds: new Histogram(SECONDS_BOUNDS),
    flushSeconds: new Histogram(SECONDS_BOUNDS),
  }
}
