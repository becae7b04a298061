/**
 * Runs all schedulers in priority order. A scheduler never worsens the goal of an earlier one: count balancing respects
 * hot thresholds, and balancing and merges preserve isolation. With constant statistics, planning therefore converges
 * without cycles. The caller executes or displays the resulting operators.
 */

import { balancingLimit } from './eligibility.ts'
import { type Decision, type PlannedOperator, SCHEDULERS, type SchedulerName } from './operators/operator.ts'
import type { PlacementIndex } from './placement-index.ts'
import { type PlanClock, Planning } from './planning.ts'
import { planLoadBalance } from './schedulers/balance-load.ts'
import { planReplicaBalance } from './schedulers/balance-replicas.ts'
import { planDrain } from './schedulers/drain.ts'
import { planIsolation } from './schedulers/isolate.ts'
import { planMerges } from './schedulers/merge.ts'
import { planDiskRelief } from './schedulers/relieve-disk.ts'
import { planRepair } from './schedulers/repair.ts'
import { planSplits } from './schedulers/split.ts'
import { planLeaderBalance } from './schedulers/spread-leaders.ts'

export interface PlanRound {
  readonly operators: readonly PlannedOperator[]
  /** All decisions to act, and a bounded number of decisions not to act. */
  readonly decisions: readonly Decision[]
}

export interface PlanOptions extends PlanClock {
  /** Schedulers to skip. */
  readonly paused?: ReadonlySet<SchedulerName>
  /** A profiling hook. */
  readonly watch?: PlanWatch
}

/** Called after each scheduler has run. */
export type PlanWatch = (scheduler: SchedulerName) => void

/**
 * Plans one round and leaves the index unchanged. The cost depends on the number of stores and on the pending work, not
 * on the number of shards.
 *
 * @example
 * const { operators, decisions } = planRound(indexOfMap(map, PLAN_SETTINGS_DEFAULT), { nowMs, round: 0 })
 */
export function planRound(index: PlacementIndex, options: PlanOptions): PlanRound {
  const planning = new Planning(index, options)
  for (const scheduler of SCHEDULERS) {
    if (options.paused?.has(scheduler)) {
      planning.decline(scheduler, {}, `scheduler ${scheduler} is paused`, {})
      continue
    }
    const before = planning.decisionCount
    PLANNERS[scheduler](planning)
    if (planning.decisionCount === before) planning.decline(scheduler, {}, idleReason(scheduler), {})
    options.watch?.(scheduler)
  }
  return planning.finish()
}

const PLANNERS: Readonly<Record<SchedulerName, (planning: Planning) => void>> = {
  repair: planRepair,
  isolation: planIsolation,
  drain: planDrain,
  split: planSplits,
  merge: planMerges,
  'balance-load': planLoadBalance,
  'balance-replicas': (planning) => {
    // Relief keeps changing the shares, so balancing beside it would move replicas twice.
    if (planDiskRelief(planning)) return
    const waiting = balancingLimit(planning.index)
    if (waiting === undefined) planReplicaBalance(planning)
    else planning.record('balance-replicas', {}, waiting)
  },
  'balance-leaders': planLeaderBalance,
}

/** The reason recorded when a scheduler has nothing to do. */
function idleReason(scheduler: SchedulerName): string {
  switch (scheduler) {
    case 'repair':
      return 'no examined shard needs repair'
    case 'isolation':
      return 'replica isolation cannot be improved'
    case 'drain':
      return 'no store is draining or decommissioning, or all required moves have started'
    case 'split':
      return 'no shard is too large or too busy'
    case 'merge':
      return 'no neighbours are small, cold and old enough'
    case 'balance-load':
      return 'no store is hot'
    case 'balance-replicas':
      return 'every store is within the tolerance of its share of replicas and bytes'
    case 'balance-leaders':
      return 'every store is within the tolerance of its share of leaders'
  }
}
