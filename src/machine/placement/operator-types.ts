import type {
  Epoch,
  OperatorStep,
  PlannedOperator,
  SchedulerName,
  ShardId,
  StoreId,
  StoreOperator,
  StoreStep,
} from '../../../shard-map/index.ts'

/**
 * Replicated operator records and their commands. The state machine has no clock, so times are wall-clock milliseconds
 * supplied by the proposing driver.
 */
export interface StepRecord {
  readonly step: OperatorStep | StoreStep
  readonly state: 'waiting' | 'running' | 'done' | 'failed'
  readonly startedMs: number | undefined
  readonly endedMs: number | undefined
}

export interface ReachedEpoch {
  readonly shard: ShardId
  readonly epoch: Epoch
}

export type OperatorEnd = 'finished' | 'failed' | 'cancelled'

export interface OperatorRecord {
  readonly id: number
  readonly plan: PlannedOperator | StoreOperator
  readonly state: 'running' | OperatorEnd
  /** Set during rollback to the state in which the operator will end. */
  readonly unwinding: 'failed' | 'cancelled' | undefined
  readonly steps: readonly StepRecord[]
  /** The shards' epochs after the completed steps. A leader must have applied them before the next step. */
  readonly reached: readonly ReachedEpoch[]
  /** Preallocated ids for the shards and replicas that a split creates. */
  readonly freshIds: readonly number[]
  readonly createdMs: number
  readonly endedMs: number | undefined
  /** The reason for a failure or cancellation. */
  readonly error: string | undefined
}

/** A manually added learner, which repair must not remove. */
export interface WantedLearner {
  readonly shard: ShardId
  readonly store: StoreId
}

/** The last split or merge of a shard by an operator. */
export interface RangeChange {
  readonly shard: ShardId
  readonly kind: 'split' | 'merge'
  readonly atMs: number
}

export type OperatorCommand =
  /** Each operator is accepted or rejected independently. */
  | {
      readonly kind: 'start-operators'
      readonly operators: readonly (PlannedOperator | StoreOperator)[]
      readonly atMs: number
    }
  /** Completes a step and starts the next, or finishes the operator. `reached` is the shard's resulting epoch. */
  | {
      readonly kind: 'advance-operator'
      readonly id: number
      readonly step: number
      readonly reached: Epoch | undefined
      readonly atMs: number
    }
  /**
   * Aborts an operator and appends the rollback `steps`. Without steps it ends immediately. The outcome `finished`
   * means that the rollback found the work already complete.
   */
  | {
      readonly kind: 'unwind-operator'
      readonly id: number
      readonly outcome: OperatorEnd
      readonly reason: string
      readonly steps: readonly OperatorStep[]
      readonly atMs: number
      /**
       * The number of started steps that the rollback covers. The command is rejected if more have started since.
       * A logged command may lack it.
       */
      readonly begun?: number | undefined
    }
  /** An undefined `untilMs` resumes the scheduler. */
  | { readonly kind: 'pause-scheduler'; readonly scheduler: SchedulerName; readonly untilMs: number | undefined }

export type OperatorRejection = 'operator-unknown' | 'operator-conflict' | 'operator-ended'

export type StartedOperator =
  { readonly ok: true; readonly operator: OperatorRecord } | { readonly ok: false; readonly message: string }

export type OperatorResult =
  | { readonly kind: 'operators-started'; readonly started: readonly StartedOperator[] }
  | { readonly kind: 'operator'; readonly operator: OperatorRecord }
  | { readonly kind: 'scheduler-paused' }
  | { readonly kind: 'refused'; readonly reason: OperatorRejection; readonly message: string }
