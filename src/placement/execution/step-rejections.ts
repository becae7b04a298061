import {
  type Epoch,
  isStoreOperator,
  type OperatorStep,
  type PlannedOperator,
  type Shard,
  type ShardId,
} from '../../../shard-map/index.ts'
import { assert, present } from '../../base/index.ts'
import type { OperatorRecord } from '../../machine/index.ts'
import type { ErrorValue } from '../../protocol/index.ts'
import { newerEpoch } from './step-requests.ts'

/**
 * Classifies a shard leader's rejection of a step as success, retry or failure, and chooses the epoch for each step.
 */
export type RejectionVerdict =
  | { readonly kind: 'done' }
  /** `shard` is the leader's current descriptor. */
  | { readonly kind: 'again'; readonly shard: Shard | undefined }
  | { readonly kind: 'fail'; readonly reason: string }

export function classifyRejection(operator: OperatorRecord, step: OperatorStep, error: ErrorValue): RejectionVerdict {
  const { plan } = operator
  assert(!isStoreOperator(plan), 'a store operator must not have shard steps')
  switch (error.code) {
    case 'STALE_EPOCH':
      return staleEpoch(operator, plan, step, error)
    case 'OPERATOR_CONFLICT':
      // The replica lags. A plain leadership transfer fails fast, while longer operators wait for it to catch up.
      return plan.kind === 'transfer-leader' ? { kind: 'fail', reason: error.message } : RETRY
    case 'INVALID_ARGUMENT':
      // During rollback, a learner that has become a voter must stay, so the step is complete.
      return operator.unwinding === undefined ? { kind: 'fail', reason: error.message } : { kind: 'done' }
    default:
      // This includes a NOT_LEADER that names the transfer target. The next attempt confirms it with that store.
      return RETRY
  }
}

const RETRY = { kind: 'again', shard: undefined } as const

/** An epoch mismatch is attributed to the operator itself if it has completed a step and the range is unchanged. */
function staleEpoch(
  operator: OperatorRecord,
  plan: PlannedOperator,
  step: OperatorStep,
  { shards }: ErrorValue,
): RejectionVerdict {
  const now = shards?.find(({ id }) => id === step.shard)
  if (now === undefined || operator.unwinding !== undefined) return { kind: 'again', shard: now }
  if (now.epoch.range !== plannedOf(plan, step.shard).range)
    return { kind: 'fail', reason: `the range of shard ${step.shard} has changed since this was planned` }
  // The learner may have been added and removed again. Replica ids must not be reused, so do not retry.
  if (step.what === 'add-learner' || reachedOf(operator, step.shard) === undefined)
    return { kind: 'fail', reason: `the replicas of shard ${step.shard} have changed since this was planned` }
  return { kind: 'again', shard: now }
}

/**
 * Returns the epoch to send with a step; `mapped` is the newest known one. Steps that consume ids are pinned, because
 * stores keep tombstones and never recreate a destroyed replica:
 *
 * - `add-learner` uses the epoch that this operator last produced. At a later epoch, its replica id may have been used
 *   and removed.
 * - `split` uses the planned range epoch. Otherwise, if its reply was lost and the halves were merged again, a retry
 *   would assign the keys to a shard for which every store has a tombstone.
 */
export function requestEpoch(operator: OperatorRecord, step: OperatorStep, mapped: Epoch): Epoch {
  const { plan } = operator
  assert(!isStoreOperator(plan), 'a store operator must not have shard steps')
  if (step.what === 'add-learner' && operator.unwinding === undefined) return expectedEpoch(operator, step.shard)
  const newest = newerEpoch(mapped, reachedOf(operator, step.shard))
  return step.what === 'split' ? { ...newest, range: plannedOf(plan, step.shard).range } : newest
}

/** The shard's epoch after this operator's last step on it, or else its epoch at planning time. */
export function expectedEpoch(operator: OperatorRecord, id: ShardId): Epoch {
  const { plan } = operator
  assert(!isStoreOperator(plan), 'a store operator must not have shard steps')
  return reachedOf(operator, id) ?? plannedOf(plan, id)
}

/** The shard's epoch after this operator's last step on it, if any. */
export function reachedOf({ reached }: OperatorRecord, id: ShardId): Epoch | undefined {
  return reached.find(({ shard }) => shard === id)?.epoch
}

/** The shard's epoch at planning time. */
function plannedOf({ shard, epoch, other }: PlannedOperator, id: ShardId): Epoch {
  return id === shard ? epoch : present(other, 'the second shard of an operator').epoch
}
