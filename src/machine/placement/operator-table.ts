/** The replicated state of operators and scheduler pauses. It records progress; `src/placement` decides and executes. */
import {
  type Epoch,
  isStoreOperator,
  type OperatorStep,
  type PlannedOperator,
  type SchedulerName,
  type ShardId,
  type ShardMap,
  type StoreOperator,
  type StoreStep,
  shardById,
} from '../../../shard-map/index.ts'
import { assert, present, unreachable } from '../../base/index.ts'
import type {
  OperatorCommand,
  OperatorEnd,
  OperatorRecord,
  OperatorRejection,
  OperatorResult,
  RangeChange,
  ReachedEpoch,
  StartedOperator,
  StepRecord,
  WantedLearner,
} from './operator-types.ts'

/** The history is short because it is part of every saved state. */
const FINISHED_MAX = 100
/** The cluster-wide limit on concurrent operators. */
const RUNNING_MAX = 1_000

/** The longest configurable cooldown. */
const RETENTION_MS = 30 * 24 * 3_600_000
/** Roughly the number of shards in a map of maximum size. The oldest entries are evicted first. */
const SHARDS_MAX = 250_000

export interface SavedOperators {
  readonly nextId: number
  readonly operators: readonly OperatorRecord[]
  readonly pauses: readonly (readonly [SchedulerName, number])[]
  readonly wantedLearners: readonly WantedLearner[]
  /** A saved state may lack it. */
  readonly rangeChanges: readonly RangeChange[] | undefined
}

export class OperatorTable {
  /** In id order. */
  readonly #running = new Map<number, OperatorRecord>()
  readonly #finished = new Map<number, OperatorRecord>()
  readonly #pauses = new Map<SchedulerName, number>()
  #wantedLearners: readonly WantedLearner[] = []
  readonly #rangeChanges = new RangeChanges()
  #nextId = 1

  restore(saved: SavedOperators): void {
    this.#nextId = saved.nextId
    for (const operator of saved.operators) {
      ;(operator.state === 'running' ? this.#running : this.#finished).set(operator.id, operator)
    }
    for (const [scheduler, untilMs] of saved.pauses) this.#pauses.set(scheduler, untilMs)
    this.#wantedLearners = saved.wantedLearners
    this.#rangeChanges.restore(saved.rangeChanges, this.#finished.values())
  }

  save(): SavedOperators {
    return {
      nextId: this.#nextId,
      operators: [...this.#finished.values(), ...this.#running.values()],
      pauses: [...this.#pauses].sort(([a], [b]) => (a < b ? -1 : 1)),
      wantedLearners: this.#wantedLearners,
      rangeChanges: [...this.#rangeChanges.all.values()],
    }
  }

  get running(): ReadonlyMap<number, OperatorRecord> {
    return this.#running
  }

  /** In order of completion. */
  get finished(): ReadonlyMap<number, OperatorRecord> {
    return this.#finished
  }

  /** The wall-clock end of each scheduler's pause, which may be in the past. */
  get pauses(): ReadonlyMap<SchedulerName, number> {
    return this.#pauses
  }

  get wantedLearners(): readonly WantedLearner[] {
    return this.#wantedLearners
  }

  /** The most recent split or merge of each shard, for the merge cooldown. */
  get rangeChanges(): ReadonlyMap<ShardId, RangeChange> {
    return this.#rangeChanges.all
  }

  /** `takeIds` allocates unused shard and replica ids. */
  apply(command: OperatorCommand, map: ShardMap, takeIds: (count: number) => number): OperatorResult {
    switch (command.kind) {
      case 'start-operators': {
        const started = command.operators.map((plan) => this.#start(plan, command.atMs, map, takeIds))
        return { kind: 'operators-started', started }
      }
      case 'advance-operator':
        return this.#advance(command)
      case 'unwind-operator':
        return this.#unwind(command)
      case 'pause-scheduler':
        if (command.untilMs === undefined) this.#pauses.delete(command.scheduler)
        else this.#pauses.set(command.scheduler, command.untilMs)
        return { kind: 'scheduler-paused' }
      default:
        return unreachable(command)
    }
  }

  #start(
    plan: PlannedOperator | StoreOperator,
    atMs: number,
    map: ShardMap,
    takeIds: (count: number) => number,
  ): StartedOperator {
    if (this.#running.size >= RUNNING_MAX) return { ok: false, message: `${RUNNING_MAX} operators are already running` }
    if (plan.steps.length === 0) return { ok: false, message: 'an operator must have at least one step' }
    const problem = isStoreOperator(plan) ? this.#storeConflict(plan) : this.#shardConflict(plan, map)
    if (problem !== undefined) return { ok: false, message: problem }
    const id = this.#nextId++
    const steps = plan.steps.map((step, index): StepRecord => {
      const given = step.what === 'add-learner' ? { ...step, replicaId: takeIds(1) } : step
      return index === 0 ? runningStep(given, atMs) : waitingStep(given)
    })
    const operator: OperatorRecord = {
      id,
      plan,
      state: 'running',
      unwinding: undefined,
      steps,
      reached: [],
      freshIds: isStoreOperator(plan) ? [] : freshIds(plan, map, takeIds),
      createdMs: atMs,
      endedMs: undefined,
      error: undefined,
    }
    this.#running.set(id, operator)
    return { ok: true, operator }
  }

  #storeConflict(plan: StoreOperator): string | undefined {
    for (const { id, plan: other } of this.#running.values()) {
      if (!isStoreOperator(other)) continue
      if ('store' in plan && 'store' in other && other.store === plan.store) {
        return `operator ${id} (${other.kind}) is already running for store ${plan.store}`
      }
      if ('group' in plan && 'group' in other && other.kind === plan.kind && other.group === plan.group) {
        return `operator ${id} is already performing this task`
      }
    }
    return undefined
  }

  #shardConflict(plan: PlannedOperator, map: ShardMap): string | undefined {
    for (const shard of shardsOf(plan)) {
      if (shard !== map.placement?.id && shardById(map, shard) === undefined) return `there is no shard ${shard}`
      for (const { id, plan: other } of this.#running.values()) {
        if (isStoreOperator(other) || !shardsOf(other).includes(shard)) continue
        return `operator ${id} (${other.kind}) is changing shard ${shard}`
      }
    }
    return undefined
  }

  #advance({ id, step, reached, atMs }: OperatorCommand & { kind: 'advance-operator' }): OperatorResult {
    const operator = this.#running.get(id)
    if (operator === undefined) return this.#notRunning(id)
    if (operator.steps[step]?.state !== 'running') {
      return refused('operator-conflict', `step ${step} of operator ${id} is not the running step`)
    }
    const steps = operator.steps.map((record, index): StepRecord => {
      if (index === step) return { ...record, state: 'done', endedMs: atMs }
      return index === step + 1 ? { ...record, state: 'running', startedMs: atMs } : record
    })
    const next: OperatorRecord = { ...operator, steps, reached: reachedAfter(operator, step, reached) }
    if (step + 1 < steps.length) return this.#replace(next)
    return this.#end(next, operator.unwinding ?? 'finished', atMs)
  }

  #unwind(command: OperatorCommand & { kind: 'unwind-operator' }): OperatorResult {
    const { id, outcome, reason, steps, atMs, begun } = command
    const operator = this.#running.get(id)
    if (operator === undefined) return this.#notRunning(id)
    if (outcome === 'finished') return this.#finishAfterAll(operator, atMs)
    if (operator.unwinding !== undefined && steps.length > 0) {
      return refused('operator-conflict', `operator ${id} is already rolling back`)
    }
    if (begun !== undefined && begun !== startedStepCount(operator))
      return refused('operator-conflict', `operator ${id} has advanced to another step`)
    // Drop the steps that will now never run.
    const done = operator.steps
      .filter(({ state }) => state !== 'waiting')
      .map(
        (record): StepRecord => (record.state === 'running' ? { ...record, state: 'failed', endedMs: atMs } : record),
      )
    const back = steps.map((step, index) => (index === 0 ? runningStep(step, atMs) : waitingStep(step)))
    const next: OperatorRecord = {
      ...operator,
      steps: [...done, ...back],
      unwinding: operator.unwinding ?? outcome,
      error: operator.error ?? reason,
    }
    return back.length === 0 ? this.#end(next, operator.unwinding ?? outcome, atMs) : this.#replace(next)
  }

  /** Finishes an operator whose rollback found that it had already succeeded. */
  #finishAfterAll(operator: OperatorRecord, atMs: number): OperatorResult {
    const steps = operator.steps
      .filter(({ state }) => state !== 'waiting')
      .map((record): StepRecord => ({ ...record, state: 'done', endedMs: record.endedMs ?? atMs }))
    return this.#end({ ...operator, steps, unwinding: undefined, error: undefined }, 'finished', atMs)
  }

  #replace(operator: OperatorRecord): OperatorResult {
    this.#running.set(operator.id, operator)
    return { kind: 'operator', operator }
  }

  #end(operator: OperatorRecord, state: OperatorEnd, atMs: number): OperatorResult {
    const finished: OperatorRecord = { ...operator, state, endedMs: atMs }
    this.#running.delete(finished.id)
    this.#finished.set(finished.id, finished)
    const [oldest] = this.#finished.keys()
    if (this.#finished.size > FINISHED_MAX) this.#finished.delete(present(oldest, 'the oldest operator'))
    this.#trackLearners(finished)
    this.#rangeChanges.record(finished)
    return { kind: 'operator', operator: finished }
  }

  /** Tracks learners that were added on purpose, so that repair keeps them until they are promoted or removed. */
  #trackLearners({ plan, state, steps }: OperatorRecord): void {
    if (isStoreOperator(plan)) return
    const { shard } = plan
    let wanted = this.#wantedLearners
    const forget = (store: string): void => {
      wanted = wanted.filter((each) => each.shard !== shard || each.store !== store)
    }
    for (const { step, state: stepState } of steps) {
      if (stepState !== 'done') continue
      if (step.what === 'remove-learner') forget(step.store)
      else if (step.what === 'enter-joint') for (const store of [...step.promote, ...step.demote]) forget(store)
    }
    const [arrival] = plan.steps
    const isLearnerOnly = plan.kind === 'add-replica' && !plan.steps.some(({ what }) => what === 'enter-joint')
    if (state === 'finished' && isLearnerOnly && arrival?.what === 'add-learner') {
      forget(arrival.store)
      wanted = [...wanted, { shard, store: arrival.store }]
    }
    this.#wantedLearners = wanted
  }

  #notRunning(id: number): OperatorResult {
    const finished = this.#finished.get(id)
    return finished === undefined
      ? refused('operator-unknown', `there is no operator ${id}`)
      : refused(
          'operator-ended',
          `operator ${id} has already ${finished.state === 'cancelled' ? 'been ' : ''}${finished.state}`,
        )
  }
}

/** Every shard that the operator changes. */
export function shardsOf({ shard, other }: PlannedOperator): readonly ShardId[] {
  return other === undefined ? [shard] : [shard, other.shard]
}

function freshIds(plan: PlannedOperator, map: ShardMap, takeIds: (count: number) => number): number[] {
  const ids: number[] = []
  for (const step of plan.steps) {
    if (step.what !== 'split') continue
    const cuts = 'keys' in step.at ? step.at.keys.length : 1
    const replicas = shardById(map, step.shard)?.replicas.length ?? 0
    const count = cuts * (1 + replicas)
    assert(count > 0, 'a split must create at least one shard')
    const first = takeIds(count)
    for (let i = 0; i < count; i++) ids.push(first + i)
  }
  return ids
}

function reachedAfter(
  { reached, steps }: OperatorRecord,
  index: number,
  epoch: Epoch | undefined,
): readonly ReachedEpoch[] {
  const step = present(steps[index], 'the completed step').step
  if (epoch === undefined || !('shard' in step)) return reached
  return [...reached.filter(({ shard }) => shard !== step.shard), { shard: step.shard, epoch }]
}

/** Counts both forward and rollback steps. */
export function startedStepCount({ steps }: OperatorRecord): number {
  return steps.filter(({ state }) => state !== 'waiting').length
}

function runningStep(step: OperatorStep | StoreStep, atMs: number): StepRecord {
  return { step, state: 'running', startedMs: atMs, endedMs: undefined }
}

function waitingStep(step: OperatorStep | StoreStep): StepRecord {
  return { step, state: 'waiting', startedMs: undefined, endedMs: undefined }
}

function refused(reason: OperatorRejection, message: string): OperatorResult {
  return { kind: 'refused', reason, message }
}

/**
 * Replicates the time of each shard's last split or merge, so that the merge cooldown survives a failover. The operator
 * history is too short for this in a large cluster. Entries are kept in insertion order.
 */
class RangeChanges {
  readonly #changes = new Map<ShardId, RangeChange>()

  /** If a saved state has no such entries, they are derived from its `finished` operators. */
  restore(saved: readonly RangeChange[] | undefined, finished: Iterable<OperatorRecord>): void {
    for (const change of saved ?? []) this.#changes.set(change.shard, change)
    if (saved === undefined) for (const operator of finished) this.record(operator)
  }

  get all(): ReadonlyMap<ShardId, RangeChange> {
    return this.#changes
  }

  /** Records an ended operator if it was a successful split or merge. */
  record(operator: OperatorRecord): void {
    const { plan, state, endedMs } = operator
    if (isStoreOperator(plan) || state !== 'finished' || endedMs === undefined) return
    const { kind, other } = plan
    if (kind !== 'split' && kind !== 'merge') return
    if (other !== undefined) this.#changes.delete(other.shard)
    for (const shard of shardsChangedBy(operator)) {
      this.#changes.delete(shard)
      this.#changes.set(shard, { shard, kind, atMs: endedMs })
    }
    this.#forgetOld(endedMs)
  }

  #forgetOld(nowMs: number): void {
    for (const [shard, { atMs }] of this.#changes) {
      if (this.#changes.size <= SHARDS_MAX && nowMs - atMs <= RETENTION_MS) return
      this.#changes.delete(shard)
    }
  }
}

/** The shards whose range an operator creates or changes. */
export function shardsChangedBy({ plan, freshIds }: OperatorRecord): readonly ShardId[] {
  if (isStoreOperator(plan)) return []
  const [step] = plan.steps
  if (plan.kind === 'merge') return [plan.shard]
  if (plan.kind !== 'split' || step?.what !== 'split') return []
  // Each split key has a block of ids, which starts with the id of the new shard.
  const width = freshIds.length / ('keys' in step.at ? step.at.keys.length : 1)
  return [plan.shard, ...freshIds.filter((_, index) => index % width === 0)]
}
