/** The interface of a simulation scenario and its invariants. `scenarios.ts` lists the scenarios of every topic. */
import type { PlannedOperator, PlanSettings } from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../../src/base/index.ts'
import type { ModelCluster } from './model.ts'
import type { Shape } from './synthetic.ts'

export interface Scenario {
  readonly name: string
  readonly description: string
  readonly sizes: Shape['sizes']
  /** Overrides the size of the cluster. With 0 stores and 0 shards, `disturb` builds the whole cluster. */
  readonly shape?: Partial<Shape>
  readonly settings?: Partial<PlanSettings>
  /** Runs before the first round. It can schedule later events with `cluster.onRound`. */
  readonly disturb: (cluster: ModelCluster, shape: Shape, random: SeededRandom) => void
  /** The run continues at least until this round, even if the planners are idle. */
  readonly roundsMin?: number
  /** Whether a scheduler may move a replica or leader twice in a row, as it must if the cluster keeps changing. */
  readonly mayMoveAgain?: boolean
  readonly invariants?: readonly Invariant[]
}

/** Called once per run, after `disturb`, so that the checks can share state. */
export type Invariant = (cluster: ModelCluster) => Checks

/** Each check returns a description of the violation, if any. Only an invariant's first violation is reported. */
export interface Checks {
  readonly beforeOperator?: (operator: PlannedOperator) => string | undefined
  readonly afterRound?: () => string | undefined
  readonly atEnd?: () => string | undefined
}
