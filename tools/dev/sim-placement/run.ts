/**
 * Runs one scenario with slightly drifting load until planning converges or the round limit is reached, and builds its
 * report.
 */
import type { IndexedStore, PlanSettings, SchedulerName } from '../../../shard-map/index.ts'
import { planRound } from '../../../shard-map/index.ts'
import { SeededRandom } from '../../../src/base/index.ts'
import { keepsFaultTolerance } from './fault-tolerance.ts'
import { lowerBound } from './lower-bound.ts'
import { type ModelCluster, ROUND_MS } from './model.ts'
import type { Checks, Scenario } from './scenario.ts'
import { SIM_SETTINGS, syntheticCluster } from './synthetic.ts'
import { type RoundTime, RoundTimer, type Stopwatches } from './timing.ts'

export interface RunOptions extends Stopwatches {
  readonly stores: number
  readonly shards: number
  readonly seed: number
  readonly roundsMax: number
  /** The limit on both concurrent operators and concurrent snapshots per store. */
  readonly operatorsPerStore?: number
}

export interface Spread {
  readonly min: number
  readonly mean: number
  readonly max: number
}

export interface RunReport {
  readonly scenario: string
  readonly rounds: number
  readonly isQuiet: boolean
  readonly moves: number
  readonly movesMin: number
  readonly transfers: number
  readonly splits: number
  readonly merges: number
  readonly byScheduler: Readonly<Partial<Record<SchedulerName | 'by-hand', number>>>
  readonly movedAgain: readonly string[]
  /** The first violation of each of the scenario's invariants. */
  readonly violations: readonly string[]
  readonly replicas: Spread
  readonly bytes: Spread
  readonly leaders: Spread
  readonly ops: Spread
  /** The number of stores with which each store shares a shard. */
  readonly peers: Spread
  /** The number of stores that end outside the tolerance around the mean. */
  readonly outside: Readonly<Record<'replicas' | 'bytes' | 'leaders', number>>
  /** The number of stores that end above a hot threshold. */
  readonly hot: number
  readonly buildMs: number
}

/** Idle rounds that count as convergence. This exceeds the move cooldown, so no move can still be waiting. */
const QUIET_ROUNDS = SIM_SETTINGS.balance.restMs / ROUND_MS + 20
/** In each round, the load of one in `DRIFTING_OF` shards changes by up to `DRIFT`. */
const DRIFTING_OF = 2000
const DRIFT = 0.05

export function runScenario(
  scenario: Scenario,
  options: RunOptions,
): { readonly cluster: ModelCluster; readonly report: RunReport; readonly times: readonly RoundTime[] } {
  const random = new SeededRandom(options.seed)
  const builtFrom = options.stopwatch()
  const shape = { stores: options.stores, shards: options.shards, sizes: scenario.sizes, ...scenario.shape }
  const cluster = syntheticCluster(shape, random, options.operatorsPerStore, scenario.settings)
  scenario.disturb(cluster, shape, random)
  const buildMs = options.stopwatch() - builtFrom
  const movesMin = lowerBound(cluster.index).moves
  const ids = [...cluster.shards.keys()]
  const base = new Map([...cluster.shards].map(([id, { statistics }]) => [id, statistics.readsPerSecond]))
  const timer = new RoundTimer(options)
  const byScheduler: Partial<Record<SchedulerName | 'by-hand', number>> = {}
  const holding = new Set([keepsFaultTolerance, ...(scenario.invariants ?? [])].map((invariant) => invariant(cluster)))
  const violations: string[] = []
  const check = (run: (checks: Checks) => string | undefined): void => {
    for (const checks of holding) {
      const violation = run(checks)
      if (violation === undefined) continue
      violations.push(`round ${cluster.round}: ${violation}`)
      holding.delete(checks)
    }
  }
  let quiet = 0
  while ((quiet < QUIET_ROUNDS || cluster.round <= (scenario.roundsMin ?? 0)) && cluster.round < options.roundsMax) {
    const { round, nowMs } = cluster
    const { operators } = timer.measure(round, (watch) => planRound(cluster.index, { nowMs, round, watch }))
    for (const operator of operators) {
      check(({ beforeOperator }) => beforeOperator?.(operator))
      cluster.start(operator)
      byScheduler[operator.scheduler] = (byScheduler[operator.scheduler] ?? 0) + 1
    }
    quiet = operators.length === 0 && cluster.running === 0 ? quiet + 1 : 0
    drift(cluster, ids, base, random)
    cluster.advance()
    check(({ afterRound }) => afterRound?.())
  }
  check(({ atEnd }) => atEnd?.())
  const stores = [...cluster.index.stores()].filter(
    ({ statistics: { state, liveness } }) => state === 'up' && liveness === 'up',
  )
  const { balance } = cluster.index.settings
  return {
    cluster,
    times: timer.times,
    report: {
      scenario: scenario.name,
      rounds: cluster.round,
      isQuiet: quiet >= QUIET_ROUNDS,
      moves: cluster.replicaMoves,
      movesMin,
      transfers: cluster.transfers,
      splits: cluster.splits,
      merges: cluster.merges,
      byScheduler,
      movedAgain: cluster.movedAgain,
      violations,
      replicas: spreadOf(stores, 'replicas'),
      bytes: spreadOf(stores, 'bytes'),
      leaders: spreadOf(stores, 'leaders'),
      ops: spreadOf(stores, 'ops'),
      peers: spreadOf(stores, 'peers'),
      hot: hot(stores, cluster.index.settings.hot),
      outside: {
        replicas: outside(stores, balance.toleranceRatio, 'replicas', balance.replicasToleranceMin),
        bytes: outside(stores, balance.toleranceRatio, 'bytes', balance.bytesToleranceMin),
        // Leader counts are integers, so allow an extra deviation of 0.5.
        leaders: outside(stores, balance.toleranceRatio, 'leaders', balance.leadersToleranceMin, 0.5),
      },
      buildMs,
    },
  }
}

/** Varies the read rate of random shards around its initial value. */
function drift(
  cluster: ModelCluster,
  ids: readonly number[],
  base: ReadonlyMap<number, number>,
  random: SeededRandom,
): void {
  for (let i = 0; i < ids.length / DRIFTING_OF; i++) {
    const id = ids[random.below(ids.length)] as number
    const known = cluster.shards.get(id)
    // The initial rate no longer applies after a split or merge.
    if (known === undefined || known.statistics.lastSplitMs !== undefined || known.statistics.lastMergeMs !== undefined)
      continue
    const readsPerSecond = (base.get(id) ?? 0) * (1 - DRIFT + 2 * DRIFT * random.unit())
    cluster.put(known.shard, { ...known.statistics, readsPerSecond })
  }
}

function spreadOf(stores: readonly IndexedStore[], dimension: keyof IndexedStore['planned'] | 'peers'): Spread {
  const amounts = stores.map(({ planned, peers }) => (dimension === 'peers' ? (peers?.size ?? 0) : planned[dimension]))
  const sum = amounts.reduce((a, b) => a + b, 0)
  return {
    min: amounts.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY),
    mean: sum / Math.max(1, amounts.length),
    max: amounts.reduce((a, b) => Math.max(a, b), 0),
  }
}

/** Counts the stores that deviate from the mean by more than the tolerance. */
function outside(
  stores: readonly IndexedStore[],
  toleranceRatio: number,
  dimension: keyof IndexedStore['planned'],
  toleranceMin: number,
  grain = 0,
): number {
  const { mean } = spreadOf(stores, dimension)
  const tolerance = Math.max(toleranceMin, mean * toleranceRatio) + grain
  return stores.filter(({ planned }) => Math.abs(planned[dimension] - mean) > tolerance).length
}

function hot(stores: readonly IndexedStore[], { ratio, opsPerSecondMin }: PlanSettings['hot']): number {
  const isHot = ({ planned }: IndexedStore, dimension: 'ops' | 'writes'): boolean =>
    planned[dimension] > Math.max(opsPerSecondMin, spreads[dimension].mean * (1 + ratio))
  const spreads = { ops: spreadOf(stores, 'ops'), writes: spreadOf(stores, 'writes') }
  return stores.filter((store) => isHot(store, 'ops') || isHot(store, 'writes')).length
}
