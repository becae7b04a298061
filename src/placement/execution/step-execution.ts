import type { Shard } from '../../../shard-map/index.ts'
import type { MergeAttempt } from './merge-steps.ts'

/** The executor's in-memory state for the current step of an operator. It is discarded on a leadership change. */
export interface StepExecution {
  readonly stepIndex: number
  readonly startedMs: number
  isBusy: boolean
  notBeforeMs: number
  /** The descriptor from the shard leader's last reply. */
  shard: Shard | undefined
  middle: string | undefined
  merge: MergeAttempt | undefined
  /** The number of merge requests that timed out, used for backoff. */
  unanswered: number
  /** The reason why the last attempt did not complete the step. */
  waitReason: string | undefined
}

/** `shard` is the descriptor after the previous step. */
export function beginExecution(index: number, startedMs: number, shard: Shard | undefined): StepExecution {
  return {
    stepIndex: index,
    startedMs,
    isBusy: false,
    notBeforeMs: 0,
    shard,
    middle: undefined,
    merge: undefined,
    unanswered: 0,
    waitReason: undefined,
  }
}
