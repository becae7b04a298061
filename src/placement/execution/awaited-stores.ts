import type { OperatorStep, PlannedOperator, StoreId } from '../../../shard-map/index.ts'
import { SUSPECT_AFTER_MS } from '../liveness.ts'

/**
 * Defines the stores on which each step depends, and how long they may be unreachable. The executor checks this before
 * each attempt, so that an operator fails early instead of retrying against a dead store for minutes.
 */

/** Short, because choosing another transfer target is cheap. */
const LEADER_SILENT_MS_MAX = SUSPECT_AFTER_MS
/** Long enough for the receiver of a snapshot to restart, even on a busy machine. */
const RECEIVER_SILENT_MS_MAX = 15_000
/**
 * The limit for an unresponsive replica on a live store. Leaders check every few seconds and report after ten, so a
 * shorter limit could not distinguish a current failure from a stale report.
 */
export const REPLICA_SILENT_MS_MAX = 30_000

export interface Awaited {
  readonly stores: readonly StoreId[]
  readonly silentMsMax: number
}

/** Returns undefined if the step depends only on the shard's leader. */
export function awaitedBy(step: OperatorStep): Awaited | undefined {
  switch (step.what) {
    case 'transfer-leader':
      return { stores: [step.to], silentMsMax: LEADER_SILENT_MS_MAX }
    case 'wait-caught-up':
      return { stores: [step.store], silentMsMax: RECEIVER_SILENT_MS_MAX }
    case 'enter-joint':
      return { stores: step.promote, silentMsMax: RECEIVER_SILENT_MS_MAX }
    case 'add-learner':
    case 'leave-joint':
    case 'remove-learner':
    case 'split':
    case 'prepare-merge':
    case 'commit-merge':
    case 'rollback-merge':
      return undefined
  }
}

/** The stores on which any step of the operator depends. */
export function awaitedOf({ steps }: PlannedOperator): readonly StoreId[] {
  return steps.flatMap((step) => awaitedBy(step)?.stores ?? [])
}
