import {
  type Decision,
  explainShard,
  explainStore,
  HotSpells,
  type PlacementIndex,
  type PlannedOperator,
  type PlanOptions,
  planRound,
  SCHEDULERS,
  type SchedulerName,
  type ShardId,
  type StoreId,
} from '../../shard-map/index.ts'

/**
 * Runs the planners of `shard-map` and keeps their recent decisions for `flotilla explain`. Decisions are not
 * replicated: after a failover, only the operator history remains from the previous leader.
 */

/** History limits. A decision not to act also replaces the previous one for the same scheduler and subject. */
const ACTIONS_MAX = 500
const REFUSALS_MAX = 1_000

export interface DatedDecision extends Decision {
  readonly atMs: number
}

/** Whether a plan must wait for a comparison of the shard's replicas. */
type Defers = (plan: PlannedOperator, index: PlacementIndex) => boolean

export class Scheduling {
  readonly #actions: DatedDecision[] = []
  /** The last decision not to act, by scheduler and subject. */
  readonly #rejections = new Map<string, DatedDecision>()
  readonly #lastRunMs = new Map<SchedulerName, number>()
  readonly #hotSpells = new HotSpells()
  readonly #decided: (decisions: readonly Decision[]) => void
  readonly #defers: Defers
  /** The plans that the last round did not start. */
  #deferred: readonly PlannedOperator[] = []
  #round = 0

  /** `decided` is called with the decisions of each round. */
  constructor(decided: (decisions: readonly Decision[]) => void, defers: Defers) {
    this.#defers = defers
    this.#decided = decided
  }

  reset(): void {
    this.#actions.length = 0
    this.#deferred = []
    this.#rejections.clear()
    this.#lastRunMs.clear()
    this.#hotSpells.forgetAll()
  }

  /** The plans of the last round that wait for a shard's first comparison. */
  get deferred(): readonly PlannedOperator[] {
    return this.#deferred
  }

  lastRunMs(scheduler: SchedulerName): number | undefined {
    return this.#lastRunMs.get(scheduler)
  }

  /** Runs one round of the unpaused schedulers. Uses wall-clock time, as the operator records do. */
  run(index: PlacementIndex, wallMs: number, paused: ReadonlySet<SchedulerName>): readonly PlannedOperator[] {
    this.#hotSpells.sample(index, wallMs)
    const { operators, decisions: planned } = planRound(index, this.#options(++this.#round, wallMs, paused))
    this.#deferred = operators.filter((plan) => this.#defers(plan, index))
    const decisions = planned.map((decision) => this.#unlessDeferred(decision))
    this.#decided(decisions)
    for (const scheduler of SCHEDULERS) if (!paused.has(scheduler)) this.#lastRunMs.set(scheduler, wallMs)
    for (const decision of decisions) this.#record({ ...decision, atMs: wallMs })
    return operators.filter((plan) => !this.#deferred.includes(plan))
  }

  /** A dry run of the next round. */
  preview(index: PlacementIndex, wallMs: number, paused: ReadonlySet<SchedulerName>): readonly PlannedOperator[] {
    return planRound(index, this.#options(this.#round + 1, wallMs, paused)).operators
  }

  /** Returns current and past decisions, newest first, or undefined if the shard does not exist. */
  explainShard(
    index: PlacementIndex,
    shard: ShardId,
    wallMs: number,
    paused: ReadonlySet<SchedulerName>,
  ): readonly DatedDecision[] | undefined {
    const now = explainShard(index, shard, this.#options(this.#round, wallMs, paused))
    return now === undefined ? undefined : this.#explained((decision) => decision.shard === shard, now, wallMs)
  }

  explainStore(
    index: PlacementIndex,
    store: StoreId,
    wallMs: number,
    paused: ReadonlySet<SchedulerName>,
  ): readonly DatedDecision[] | undefined {
    const now = explainStore(index, store, this.#options(this.#round, wallMs, paused))
    return now === undefined ? undefined : this.#explained((decision) => decision.store === store, now, wallMs)
  }

  #options(round: number, wallMs: number, paused: ReadonlySet<SchedulerName>): PlanOptions {
    return { nowMs: wallMs, round, paused, hotSpells: this.#hotSpells }
  }

  #unlessDeferred(decision: Decision): Decision {
    const { scheduler, shard, action, reason } = decision
    const isDeferred = this.#deferred.some((plan) => plan.shard === shard && plan.scheduler === scheduler)
    if (action === null || !isDeferred) return decision
    return { ...decision, action: null, reason: `waiting for the first comparison of the replicas: ${reason}` }
  }

  #explained(
    isAbout: (decision: Decision) => boolean,
    planned: readonly Decision[],
    wallMs: number,
  ): readonly DatedDecision[] {
    const now = planned.map((decision) => this.#unlessDeferred(decision))
    const isSame = (a: Decision, b: Decision): boolean =>
      a.scheduler === b.scheduler && a.reason === b.reason && a.action === b.action
    // A repeated decision not to act is shown with its current numbers. Past actions keep their original numbers.
    const history = [...this.#actions, ...this.#rejections.values()]
      .filter(isAbout)
      .filter((decision) => decision.action !== null || !now.some((other) => isSame(decision, other)))
    const fresh = now.filter((decision) => !history.some((other) => isSame(decision, other)))
    return [...history, ...fresh.map((decision) => ({ ...decision, atMs: wallMs }))].sort((a, b) => b.atMs - a.atMs)
  }

  #record(decision: DatedDecision): void {
    if (decision.action !== null) {
      this.#actions.push(decision)
      if (this.#actions.length > ACTIONS_MAX) this.#actions.shift()
      return
    }
    const subject = `${decision.scheduler} ${decision.shard ?? ''} ${decision.store ?? ''}`
    this.#rejections.delete(subject)
    this.#rejections.set(subject, decision)
    const [oldest] = this.#rejections.keys()
    if (this.#rejections.size > REFUSALS_MAX && oldest !== undefined) this.#rejections.delete(oldest)
  }
}
