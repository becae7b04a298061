/**
 * Rollback of a failed or cancelled operator. The outcome of its last step may be unknown, so every rollback step is
 * idempotent. A joint configuration can only be completed, not reverted (Raft §6); afterwards, learners that the
 * operator added or demoted are removed. A merge that reached `prepare-merge` has finished its replica moves, and only
 * needs to unfreeze the shard.
 */
import type { StoreId } from '../../types.ts'
import type { OperatorStep, PlannedOperator } from './operator.ts'

/**
 * Returns the rollback steps for an operator whose first `startedCount` steps were started. During rollback,
 * `remove-learner` counts as complete if that replica is a voter.
 *
 * @example
 * const rollback = undoSteps(operator, failedStepIndex + 1)
 */
export function undoSteps(operator: PlannedOperator, startedCount: number): readonly OperatorStep[] {
  const done = operator.steps.slice(0, startedCount)
  const stopped = done.find((step) => step.what === 'prepare-merge')
  if (stopped?.what === 'prepare-merge') return [{ ...stopped, what: 'rollback-merge' }]
  const steps: OperatorStep[] = []
  // All membership steps affect one shard. In a merge, it is the shard that moves.
  const shard = done.find(({ what }) => what === 'add-learner' || what === 'enter-joint')?.shard ?? operator.shard
  const learners = new Set<StoreId>()
  let joint: 'not' | 'entered' | 'left' = 'not'
  for (const step of done) {
    if (step.shard !== shard) continue
    switch (step.what) {
      case 'add-learner':
        learners.add(step.store)
        break
      case 'enter-joint':
        joint = 'entered'
        for (const store of step.demote) learners.add(store)
        break
      case 'leave-joint':
        joint = 'left'
        break
      case 'remove-learner':
        learners.add(step.store)
        break
      case 'wait-caught-up':
      case 'transfer-leader':
      case 'split':
      case 'prepare-merge':
      case 'commit-merge':
      case 'rollback-merge':
        break
    }
  }
  if (joint !== 'not') steps.push({ what: 'leave-joint', shard })
  for (const store of learners) steps.push({ what: 'remove-learner', shard, store })
  return steps
}
