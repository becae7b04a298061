/**
 * Operator types. As in TiKV's placement driver, an operator is a sequence of steps that changes a shard. It also
 * records the reason and the measurements behind it. Operators are plain data: a dry run prints them, and
 * `src/placement` executes them.
 */
import type { Epoch, Key, ReplicaId, ShardId, StoreId } from '../../types.ts'

export const SCHEDULERS = [
  'repair',
  'isolation',
  'drain',
  'split',
  'merge',
  'balance-load',
  'balance-replicas',
  'balance-leaders',
] as const

/** `SCHEDULERS` lists these names in priority order. */
export type SchedulerName = (typeof SCHEDULERS)[number]

export type OperatorKind =
  | 'move'
  | 'add-replica'
  | 'remove-replica'
  | 'remove-learner'
  | 'promote-learner'
  | 'leave-joint'
  | 'transfer-leader'
  | 'split'
  | 'merge'

/** Explicit split keys, or a policy by which the leader finds the midpoint. */
export type SplitPlace = { readonly keys: readonly Key[] } | { readonly policy: 'size' | 'load' }

/** Each step names its shard, because a merge operator affects two shards. */
export type OperatorStep =
  /** `replicaId` is set once the placement driver has allocated it. */
  | { readonly what: 'add-learner'; readonly shard: ShardId; readonly store: StoreId; readonly replicaId?: ReplicaId }
  | { readonly what: 'wait-caught-up'; readonly shard: ShardId; readonly store: StoreId }
  | {
      readonly what: 'enter-joint'
      readonly shard: ShardId
      readonly promote: readonly StoreId[]
      readonly demote: readonly StoreId[]
    }
  | { readonly what: 'leave-joint'; readonly shard: ShardId }
  | { readonly what: 'remove-learner'; readonly shard: ShardId; readonly store: StoreId }
  | { readonly what: 'transfer-leader'; readonly shard: ShardId; readonly to: StoreId }
  | { readonly what: 'split'; readonly shard: ShardId; readonly at: SplitPlace }
  /** Freezes `shard` so that its left neighbour `into` can absorb it. */
  | { readonly what: 'prepare-merge'; readonly shard: ShardId; readonly into: ShardId }
  | { readonly what: 'commit-merge'; readonly shard: ShardId; readonly into: ShardId }
  /** Unfreezes `shard` after a failed, cancelled or orphaned merge. Has no effect if the merge has committed. */
  | { readonly what: 'rollback-merge'; readonly shard: ShardId; readonly into: ShardId }

/** The placement of a shard after its operator completes. Schedulers assume it as soon as the operator starts. */
export interface Influence {
  readonly shard: ShardId
  readonly replicas: readonly StoreId[]
  readonly leader: StoreId | undefined
}

export interface PlannedOperator {
  readonly kind: OperatorKind
  readonly shard: ShardId
  /** The epoch for which the operator was planned. An unrelated epoch change invalidates the operator. */
  readonly epoch: Epoch
  /** The second shard of a merge and its expected epoch. */
  readonly other?: { readonly shard: ShardId; readonly epoch: Epoch }
  readonly scheduler: SchedulerName | 'by-hand'
  /** A human-readable explanation. */
  readonly reason: string
  readonly numbers: Numbers
  readonly steps: readonly OperatorStep[]
  /** The estimated snapshot size for each new replica. */
  readonly bytesToSend: number
  /** The shards that this operator reserves, and their resulting placement. */
  readonly influence: readonly Influence[]
}

export type Numbers = Readonly<Record<string, number>>

/** A scheduler's decision to act or not to act, with its reason. */
export interface Decision {
  readonly scheduler: SchedulerName
  readonly shard?: ShardId
  readonly store?: StoreId
  /** A summary of the operator, or null if none was planned. */
  readonly action: string | null
  /** The machine-readable reason why no operator was planned. */
  readonly refusal?: PlanRefusalCode
  readonly reason: string
  readonly numbers: Numbers
}

export type PlanRefusalCode =
  | 'shard-unknown'
  | 'shard-busy'
  | 'no-leader'
  | 'in-joint'
  | 'store-unknown'
  | 'store-not-up'
  | 'store-limit'
  | 'no-room'
  | 'already-there'
  | 'not-there'
  | 'not-a-voter'
  | 'replica-unfit'
  | 'below-replication-factor'
  | 'not-a-data-shard'
  | 'bad-split-key'
  | 'map-full'
  | 'single-hot-key'
  | 'no-samples'
  | 'no-neighbour'
  | 'too-big'
  | 'too-busy'
  | 'too-soon'
  | 'worse-isolation'
  | 'no-target'
  | 'nothing-to-do'

export interface PlanRefusal {
  readonly ok: false
  readonly code: PlanRefusalCode
  /** A human-readable explanation. */
  readonly message: string
  readonly numbers: Numbers
  /** The shard that caused the rejection, if any. For a merge it can be either shard. */
  readonly shard?: ShardId
}

export type Plan = { readonly ok: true; readonly operator: PlannedOperator } | PlanRefusal

export function refusePlan(
  code: PlanRefusalCode,
  message: string,
  numbers: Numbers = {},
  shard?: ShardId,
): PlanRefusal {
  return { ok: false, code, message, numbers, ...(shard === undefined ? {} : { shard }) }
}

/**
 * Describes a step, as printed by `--dry-run` and `operator show`.
 *
 * @example
 * const lines = operator.steps.map(stepToText)
 */
export function stepToText(step: OperatorStep): string {
  switch (step.what) {
    case 'add-learner':
      return `add a learner of shard ${step.shard} on ${step.store}`
    case 'wait-caught-up':
      return `wait until the replica of shard ${step.shard} on ${step.store} has caught up`
    case 'enter-joint': {
      const parts = [
        ...(step.promote.length > 0 ? [`promote ${step.promote.join(', ')}`] : []),
        ...(step.demote.length > 0 ? [`demote ${step.demote.join(', ')}`] : []),
      ]
      return `enter the joint membership of shard ${step.shard}: ${parts.join(', ')}`
    }
    case 'leave-joint':
      return `leave the joint membership of shard ${step.shard}`
    case 'remove-learner':
      return `remove the learner of shard ${step.shard} on ${step.store}`
    case 'transfer-leader':
      return `transfer leadership of shard ${step.shard} to ${step.to}`
    case 'split':
      return 'keys' in step.at
        ? `split shard ${step.shard} at ${step.at.keys.length} ${step.at.keys.length === 1 ? 'key' : 'keys'}`
        : `split shard ${step.shard} at its midpoint by ${step.at.policy}`
    case 'prepare-merge':
      return `freeze shard ${step.shard} for its merge into ${step.into}`
    case 'commit-merge':
      return `merge shard ${step.shard} into ${step.into}`
    case 'rollback-merge':
      return `unfreeze shard ${step.shard}, unless it was already merged into ${step.into}`
  }
}
